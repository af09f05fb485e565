"""Real S3 clients against a cluster: `tools/dev stress clients`.

pgBackRest runs only over HTTPS, Terraform's AWS provider only over HTTP, and the examples for versions without
restarts. To have all clients, install micromamba, Terraform and these Debian packages: awscli, curl, docker-registry,
fuse3, nginx, npm, pgbackrest, postgresql, restic and s3fs.
"""
