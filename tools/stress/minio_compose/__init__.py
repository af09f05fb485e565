"""Compose files that were written for MinIO, on the Dockerfile's target minio: `tools/dev stress containers`.

Each file but Bitnami's also runs on the real MinIO, with only the image changed, which shows that it is fair. It has
three services: `minio`, `init`, which runs the real mc, and `app`, which runs `application`.

`engine` drives Docker and Compose, and `checks` says what has to hold. `inputs` and `switch` have further checks, which
run single containers in a `group`.

MinIO's program replaces ours in a copy of the image, so the entry point and the default command are ours on both sides.
The files cover:

- `usual`: `server /data` with a console, a short password, `mc ready local`, a public bucket, and uploads from a page
  of another origin
- `folders`: buckets made by `mkdir` in `sh -c`, a bind mount that Docker makes, the older variables, `mc config host
  add` of an older mc, curl, and the region `auto`
- `domain`: `MINIO_DOMAIN`, `MINIO_REGION`, a host name with a dot, another port and directory, `user:`, and the image's
  own health check
- `tls`: a TLS key and `_FILE` secrets with mode 644, four directories, and the entry point by its path
- `bare`: the default command, as root on a bind mount of another user
- `bitnami`: no command, `MINIO_DEFAULT_BUCKETS`, and a volume at `/bitnami/minio/data`; on dynafs only
- `swap`, `swap-user`, `swap-bitnami`: the image changes on a filled volume, and back; as root, with `user:`, and at
  Bitnami's path. The start script uses the `mc` of the same image
- `move`: a volume of the real MinIO, which is copied by `configs/compose.from-minio.yaml`
"""
