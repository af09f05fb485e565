# Buckets in host names, a host name with a dot, a region, and another port and directory. It runs as the user who owns
# its bind mount, and has no health check: the init step repeats its first command.
services:
  minio:
    image: ${IMAGE}
    command: [minio, server, /export, --address, ":9010", --quiet]
    user: "1000:1000"
    environment:
      - MINIO_ROOT_USER=warehouse
      - MINIO_ROOT_PASSWORD=warehouse1
      - MINIO_DOMAIN=minio
      - MINIO_REGION=eu-west-1
    volumes: ["./storage:/export"]
    networks:
      default: {aliases: [uploads.minio, minio-service.default]}

  init:
    image: ${CLIENT_IMAGE}
    depends_on: [minio]
    entrypoint:
      - sh
      - -ec
      - |
        until mc alias set store http://minio-service.default:9010 warehouse warehouse1; do sleep 1; done
        mc mb --ignore-existing --region eu-west-1 store/uploads

  app:
    image: ${CLIENT_IMAGE}
    profiles: [app]
    entrypoint: [python, /application.py]
    environment:
      AWS_ENDPOINT_URL: http://minio:9010
      AWS_ACCESS_KEY_ID: warehouse
      AWS_SECRET_ACCESS_KEY: warehouse1
      AWS_DEFAULT_REGION: eu-west-1
      ADDRESSING: virtual

networks:
  default: {internal: true}
