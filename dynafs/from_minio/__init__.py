"""What has MinIO stored, and what does it become here?

    importing   the import of a volume into a new store, and the later removal of MinIO's files
    users       MinIO's users, groups and policies as access keys, from a volume or from an export
    volume      the reader of MinIO's layouts. It imports nothing else of dynafs, and never writes

The meaning of MinIO's policies is in `core.access.minio`, and its command line in `cli.minio`.
"""
