"""`dynafs key import-minio`: MinIO's users and service accounts as access keys. `server` has `dynafs minio server`.

The archive is translated here into a spec, which a node validates as a whole and applies idempotently, so nodes know
nothing of MinIO. Where no exact translation exists, an Allow shrinks and a Deny grows, and the report says so.

`tools/dev stress minio` compares the result with a real MinIO.
"""
