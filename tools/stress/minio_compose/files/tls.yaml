# HTTPS with a key that everyone can read, credentials in such files, four directories, and the entry point by its path.
services:
  minio:
    image: ${IMAGE}
    entrypoint: [/bin/bash, -ec, "exec /usr/bin/docker-entrypoint.sh minio server /data{1...4}"]
    environment:
      MINIO_ROOT_USER_FILE: user
      MINIO_ROOT_PASSWORD_FILE: /run/secrets/password
    secrets: [user, password]
    volumes: ["./certs:/root/.minio/certs", "data1:/data1", "data2:/data2", "data3:/data3", "data4:/data4"]
    healthcheck: {test: "curl -fk https://localhost:9000/minio/health/cluster", interval: 1s, retries: 60}

  init:
    image: ${CLIENT_IMAGE}
    depends_on: {minio: {condition: service_healthy}}
    volumes: ["./certs/public.crt:/root/.mc/certs/CAs/minio.crt:ro"]
    entrypoint:
      - sh
      - -ec
      - |
        mc alias set store https://minio:9000 backup twelve-chars
        mc mb --ignore-existing store/uploads

  app:
    image: ${CLIENT_IMAGE}
    profiles: [app]
    entrypoint: [python, /application.py]
    volumes: ["./certs/public.crt:/minio.crt:ro"]
    environment:
      AWS_ENDPOINT_URL: https://minio:9000
      AWS_CA_BUNDLE: /minio.crt
      AWS_ACCESS_KEY_ID: backup
      AWS_SECRET_ACCESS_KEY: twelve-chars
      AWS_DEFAULT_REGION: us-east-1

secrets:
  user: {file: ./user}
  password: {file: ./password}

volumes: {data1: {}, data2: {}, data3: {}, data4: {}}

networks:
  default: {internal: true}
