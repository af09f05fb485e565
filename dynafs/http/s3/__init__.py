"""The S3 API, on a listener of its own: files and buckets for clients of Amazon S3.

Problem: clients check more than the S3 documentation says: digests in ETags, the order of listings, error codes, and
the framing of bodies, which depends on the client and on whether it uses TLS.

Rule: `parsing` reads a request once, and signature, routing, rights, handlers and audit log all use that result.
`authentication` finds the access key that signed it (`signature`, pure). `router` has one table of operations with the
right that each needs; what is missing there is refused with a code that says so, as are fields that an operation must
not ignore (`unsupported`). The handlers (`files`, `listing`, `buckets`, and `subresources` for what clients set beside
the contents) use the same services as the native API. Only forms of web pages go another way (`forms`), since their
signature is in the body. `bodies` removes the framing of a body (`chunked`, pure) and checks its checksums. `documents`
and `errors` have the XML of responses, `etags` their ETags, `versions` their version ids. `probes` and `minio` take
requests that only look like S3, and `minio_admin` answers those for MinIO's admin API.

Alternatives: no maintained library verifies signatures of all kinds that clients use. A gateway process in front of the
native API would parse and hash every body twice.

Tested with boto3 against real nodes, over HTTP and HTTPS; `tools/dev stress clients` runs other clients.
"""

from dynafs.http.s3.server import S3Server, S3Surroundings

__all__ = ["S3Server", "S3Surroundings"]
