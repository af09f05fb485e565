# No command, as for a service of a CI job. It runs as root on a bind mount of another user.
services:
  minio:
    image: ${IMAGE}
    environment:
      MINIO_ROOT_USER: minioadmin
      MINIO_ROOT_PASSWORD: minioadmin
    volumes: ["./storage:/data"]

  init:
    image: ${CLIENT_IMAGE}
    depends_on: [minio]
    environment:
      MC_HOST_store: http://minioadmin:minioadmin@minio:9000
    entrypoint: sh -ec 'mc ready store; mc mb --ignore-existing store/uploads'

  app:
    image: ${CLIENT_IMAGE}
    profiles: [app]
    entrypoint: [python, /application.py]
    environment:
      AWS_ENDPOINT_URL: http://minio:9000
      AWS_ACCESS_KEY_ID: minioadmin
      AWS_SECRET_ACCESS_KEY: minioadmin
      AWS_DEFAULT_REGION: eu-west-1

networks:
  default: {internal: true}
