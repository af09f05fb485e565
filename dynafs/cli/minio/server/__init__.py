"""`dynafs minio server`: MinIO's command line and variables, translated to those of `dynafs serve`.

Problem: people meet MinIO as a service in somebody's Compose file, and take the replacement that needs no other change.

Rule: the translation only sets DYNAFS_ variables, and then the process is an ordinary `dynafs serve`, also after a
restart. What has no equivalent is listed and ignored, unless it protects data or access: then the start is refused.

Alternatives: `dynafs server` would be one mistyped letter away from `serve`, whose defaults do not open plain HTTP.

`tools/dev stress containers` runs the same command lines with the real MinIO.
"""
