"""`tools/dev test-minio`: moves a real MinIO to dynafs and compares the two."""
