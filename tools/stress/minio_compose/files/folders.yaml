# Buckets made by mkdir in a shell, on a bind mount that Docker makes as root. The older names of the variables, curl as
# the health check, an older mc, and the region `auto`.
services:
  minio:
    image: ${IMAGE}
    entrypoint: sh
    command: -c 'mkdir -p /data/{exports,uploads} && /usr/bin/minio server --address ":9000" /data'
    environment:
      MINIO_ACCESS_KEY: storage
      MINIO_SECRET_KEY: ten-letter
    volumes: ["./missing/storage:/data"]
    healthcheck: {test: [CMD, curl, -f, "http://localhost:9000/minio/health/live"], interval: 1s, retries: 30}

  init:
    image: ${CLIENT_IMAGE}
    depends_on: {minio: {condition: service_healthy}}
    entrypoint:
      - sh
      - -ec
      - |
        older-mc config host add store http://minio:9000 storage ten-letter
        echo report | older-mc pipe store/exports/report

  app:
    image: ${CLIENT_IMAGE}
    profiles: [app]
    entrypoint: [python, /application.py]
    environment:
      AWS_ENDPOINT_URL: http://minio:9000
      AWS_ACCESS_KEY_ID: storage
      AWS_SECRET_ACCESS_KEY: ten-letter
      AWS_DEFAULT_REGION: auto
      BUCKETS: exports,uploads

networks:
  default: {internal: true}
