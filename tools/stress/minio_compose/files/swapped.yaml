# A project whose image changes while its volume stays. The start script runs in that image, too.
services:
  minio:
    image: ${IMAGE}
    command: server /data
    user: "${USER_ID}:${USER_ID}"
    environment: {MINIO_ROOT_USER: app, MINIO_ROOT_PASSWORD: password}
    volumes: ["data:${MOUNT}"]
    healthcheck: {test: [CMD, curl, -f, "http://localhost:9000/minio/health/cluster"], interval: 1s, retries: 30}

  init:
    image: ${IMAGE}
    depends_on: {minio: {condition: service_healthy}}
    entrypoint:
      - sh
      - -ec
      - |
        mc alias set store http://minio:9000 app password
        mc mb --ignore-existing store/uploads
        mc anonymous set download store/uploads
        mc ls store

  app:
    image: ${CLIENT_IMAGE}
    profiles: [app]
    entrypoint: [python, /application.py]
    environment:
      AWS_ENDPOINT_URL: http://minio:9000
      AWS_ACCESS_KEY_ID: app
      AWS_SECRET_ACCESS_KEY: password
      AWS_DEFAULT_REGION: us-east-1
      IS_PUBLIC: "yes"

volumes:
  data: {external: true, name: "${VOLUME}"}

networks:
  default: {internal: true}
