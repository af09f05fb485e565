"""MinIO's admin API, so that `mc admin`, Terraform and start scripts keep working.

Rule: it only translates. What a user, a group or a service account may be, and who may change one, is decided in
`objects.teams`, as for the native API. `endpoint` has the table of routes. It authenticates and authorizes a call
before it opens a sealed body, because that costs a key derivation, for which calls wait in `derivations`.

Alternatives: a store of MinIO's own records beside the keys would need a second evaluator.

Tested with minio-py and mc against real nodes, and compared with the real MinIO by `tools/dev stress minio`.
"""

from dynafs.http.s3.minio_admin.endpoint import AdminEndpoint
from dynafs.http.s3.minio_admin.errors import MINIO_ADMIN, error_response

__all__ = ["MINIO_ADMIN", "AdminEndpoint", "error_response"]
