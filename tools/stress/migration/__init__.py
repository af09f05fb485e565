"""`tools/dev stress minio`: moves a real MinIO to dynafs and compares the two."""
