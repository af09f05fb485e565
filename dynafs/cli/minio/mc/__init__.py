"""What the `mc` of the Dockerfile's target minio does before it becomes MinIO's client, which is a separate program.

Problem: start scripts were written for many releases of that client. The one in the image refuses some of their
spellings, silently ignores `policy set`, and gives up on an import that takes longer than five minutes.

Rule: add only what the client lacks, and pass every other command line on unchanged. A message repeats no argument that
may be a secret.

`configs/minio-image/mc` starts it, chooses the folder for aliases, and answers the health check without Python.
"""
