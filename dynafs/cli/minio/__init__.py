"""The commands for those who come from MinIO: `key import-minio`, `minio` (see `server`), and the image's `mc`."""
