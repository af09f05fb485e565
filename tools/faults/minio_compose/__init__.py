"""Compose files that were written for MinIO, on the Dockerfile's target minio: `tools/dev stress containers`.

Each file but Bitnami's also runs on the real MinIO, with only the image changed, which shows that it is fair. It has
three services: `minio`, `init`, which runs the real mc, and `app`, which runs `application`.

`engine` drives Docker and Compose, and `checks` says what has to hold.
"""
