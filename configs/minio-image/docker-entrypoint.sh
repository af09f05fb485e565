#!/bin/sh
# The entry point of that image. Compose files say `server /data` as well as `minio server /data`.
if [ "${1:-}" = minio ]; then shift; fi
exec minio "$@"
