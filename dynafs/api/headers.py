"""Header fields of requests and responses that only dynafs has."""

#: In answers to reads of buckets that keep concurrent versions, and in the write that replaces what was read: a token
#: that names these versions.
CONTEXT = "X-Dynafs-Context"
#: In responses to writes in available buckets, and in later reads that must include these writes: a token for them.
SESSION = "X-Dynafs-Session"
#: In writes of a client that repeats them after a 503: when this attempt was sent, in milliseconds since 1970.
SENT = "X-Dynafs-Sent"
#: In requests whose path a proxy might normalize: that path. The request is refused if it arrives with another.
SENT_PATH = "X-Dynafs-Path"
#: Stamp of the version that was read or written.
VERSION = "X-Dynafs-Version"
#: Id of the version or delete marker that was read, written or removed; only in versioned buckets.
VERSION_ID = "X-Dynafs-Version-Id"
#: Size of the file's chunks in bytes. With it a client can compute the ETag.
CHUNK_SIZE = "X-Dynafs-Chunk-Size"
#: How a file is encrypted; absent if it is plain. A write may ask for SSE-S3.
ENCRYPTION = "X-Dynafs-Encryption"
#: In errors of a node that lacks the master key, so that a client can turn to another one: `unavailable`.
MASTER_KEY = "X-Dynafs-Master-Key"
#: Live owners of the file, in order of preference, when the node that answers is none of them.
OWNERS = "X-Dynafs-Owners"
#: In errors of the S3 API for paths of the native one: the port of the native API.
NATIVE_PORT = "X-Dynafs-Native-Port"
#: In the response to plain HTTP at an HTTPS port, which has not read the request: `https`.
SCHEME = "X-Dynafs-Scheme"
#: Identifies a request in the node's log.
REQUEST_ID = "X-Request-Id"
#: Prefix of a file's own metadata.
METADATA_PREFIX = "X-Meta-"
#: In S3 reads that ask for it, and in their responses: the values that other headers misrepresent, as JSON in base64.
EXACT_VALUES = "X-Dynafs-Exact-Values"
#: In a CreateMultipartUpload whose attributes are in its body, and in the response. Signatures must cover X-Amz-*.
ATTRIBUTES_IN_BODY = "X-Amz-Dynafs-Attributes"
#: In the response to GetBucketVersioning, if the bucket follows the ACLs of its files: the mode in effect. In
#: PutBucketAcl, `private-only` makes a bucket whose mode nobody has chosen follow them, as a public ACL does.
FILE_ACLS = "X-Dynafs-File-Acls"
#: In the responses to GetBucketPolicy and GetBucketVersioning, if the bucket comes from MinIO and is marked: `minio`
#: or `both`. A policy then does not mean what it would under Amazon's rules.
POLICY_RULES = "X-Dynafs-Policy-Rules"
#: In the response to GetBucketAcl, if everyone has a grant in the bucket. An ACL cannot show `get`, or a folder.
PUBLIC_GRANTS = "X-Dynafs-Public-Grants"
#: Beside it: whether everyone has `read` in the whole bucket. An ACL shows READ for `list` too.
PUBLIC_READS = "X-Dynafs-Public-Reads"
#: Beside it, unless it would be too long: those grants as a query string, such as `photos=get&photos/new/=get,list`.
PUBLIC_SCOPES = "X-Dynafs-Public-Scopes"
#: In a listing of objects: `true` asks which of them are lost.
FIND_LOST = "X-Dynafs-Find-Lost"
#: In a change of a key, a group or a named policy: `true` refuses it if it would take `operate` from its sender.
KEEP_OPERATE = "X-Dynafs-Keep-Operate"
#: In a write that the client may repeat.
IDEMPOTENCY_KEY = "Idempotency-Key"
#: Beside it, "true" if nobody has chosen that mode: the bucket has it because of a public ACL.
DEFAULT_FILE_ACLS = "X-Dynafs-Default-File-Acls"
