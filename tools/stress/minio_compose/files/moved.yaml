# A project before and after configs/compose.from-minio.yaml. With INIT=fill its init step makes a public bucket and one
# with versions; otherwise it only looks for them.
services:
  minio:
    image: ${IMAGE}
    command: server /data
    environment: [MINIO_ROOT_USER, MINIO_ROOT_PASSWORD]
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, curl, -f, "http://localhost:9000/minio/health/cluster"], interval: 1s, retries: 30}

  init:
    image: ${CLIENT_IMAGE}
    depends_on: {minio: {condition: service_healthy}}
    environment:
      MC_HOST_store: http://${MINIO_ROOT_USER}:${MINIO_ROOT_PASSWORD}@minio:9000
    entrypoint:
      - sh
      - -ec
      - |
        if [ ${INIT} = fill ]; then
          mc mb store/uploads
          mc anonymous set download store/uploads
          mc mb --with-versioning store/history
          echo first | mc pipe store/history/file
          seq 3000000 > /tmp/file
          mc cp /tmp/file store/history/file
        fi
        test "$$(mc ls --versions store/history | wc -l)" = 2
        test "$$(mc cat store/history/file | sha256sum)" = "$$(seq 3000000 | sha256sum)"

  app:
    image: ${CLIENT_IMAGE}
    profiles: [app]
    entrypoint: [python, /application.py]
    environment:
      AWS_ENDPOINT_URL: http://minio:9000
      AWS_ACCESS_KEY_ID: ${MINIO_ROOT_USER}
      AWS_SECRET_ACCESS_KEY: ${MINIO_ROOT_PASSWORD}
      AWS_DEFAULT_REGION: us-east-1
      BUCKETS: history,uploads
      IS_PUBLIC: "yes"

volumes:
  data: {external: true, name: "${VOLUME}"}

networks:
  default: {internal: true}
