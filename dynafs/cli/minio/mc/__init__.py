"""The `mc` of the Dockerfile's target minio: the few commands that start scripts use. It needs the extra `mirror`.

Problem: many Compose files make their buckets with a script that calls MinIO's client, which the image cannot include.

Rule: a command either has the effect and the success or failure that such a script expects, or is refused
and names the `dynafs` command to use. It speaks only S3, so it works with any store. A message repeats no argument
that has not been understood, since any of them may be a secret.

Alternatives: `mc admin` could be added, but MinIO's own client already runs it against the nodes' admin API.

`configs/minio-image/mc` starts it, and answers the health check without Python. Exit codes: 0 done, 1 failed, 2 not
supported or wrong usage.
"""
