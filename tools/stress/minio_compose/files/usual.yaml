# The commonest form: a short password, `server DIR` with a console, `mc ready local`, a volume, and an init step.
# The application's pages upload from another origin.
services:
  minio:
    image: ${IMAGE}
    command: server /data --console-address ":9001"
    environment:
      MINIO_ROOT_USER: app
      MINIO_ROOT_PASSWORD: password
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, mc, ready, local], interval: 1s, timeout: 10s, retries: 20}

  init:
    image: ${CLIENT_IMAGE}
    depends_on: {minio: {condition: service_healthy}}
    entrypoint:
      - sh
      - -ec
      - |
        mc alias set store http://minio:9000 app password
        mc mb --ignore-existing store/uploads
        mc anonymous set download store/uploads
        mc mb store/scratch
        echo scratch | mc pipe store/scratch/file
        mc rb --force store/scratch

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
      PAGE_ORIGIN: http://localhost:3000
      CONSOLE_URL: http://minio:9001/

volumes:
  data: {}

networks:
  default: {internal: true}
