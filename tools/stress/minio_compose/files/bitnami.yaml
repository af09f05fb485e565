# As for Bitnami's image: no command, buckets from a variable, and the volume at that image's path.
services:
  minio:
    image: ${IMAGE}
    environment:
      MINIO_ROOT_USER: minioadmin
      MINIO_ROOT_PASSWORD: minioadmin
      MINIO_DEFAULT_BUCKETS: uploads
    volumes: ["storage:/bitnami/minio/data"]

  init:
    image: ${CLIENT_IMAGE}
    depends_on: [minio]
    environment:
      MC_HOST_store: http://minioadmin:minioadmin@minio:9000
    entrypoint: sh -ec 'mc ready store; mc ls store/uploads'

  app:
    image: ${CLIENT_IMAGE}
    profiles: [app]
    entrypoint: [python, /application.py]
    environment:
      AWS_ENDPOINT_URL: http://minio:9000
      AWS_ACCESS_KEY_ID: minioadmin
      AWS_SECRET_ACCESS_KEY: minioadmin
      AWS_DEFAULT_REGION: eu-west-1

volumes:
  storage:

networks:
  default: {internal: true}
