"""The names of native routes in traces and the audit log: those of S3, so that one search finds both APIs."""

_FILE = "{bucket}/{path}"
_BUCKET = "/v1/buckets/{bucket}"
_UPLOAD = "/v1/uploads/{upload}"
#: {path: what follows the method in the name, as in GetObject}
NOUNS = {
    f"/v1/files/{_FILE}": "Object",
    f"/v1/acls/{_FILE}": "ObjectAcl",
    f"/v1/legal-holds/{_FILE}": "ObjectLegalHold",
    f"/v1/metadata/{_FILE}": "ObjectAttributes",
    f"/v1/retention/{_FILE}": "ObjectRetention",
    f"/v1/tags/{_FILE}": "ObjectTagging",
    "/v1/archives/{bucket}": "Archive",
    "/share/{link}/files/{path}": "Object",
    "/share/{link}/archive": "Archive",
    "/v1/chunks/{id}": "Chunk",
    _BUCKET: "Bucket",
    f"{_BUCKET}/cors": "BucketCors",
    f"{_BUCKET}/encryption": "BucketEncryption",
    f"{_BUCKET}/lifecycle": "BucketLifecycleConfiguration",
    f"{_BUCKET}/notifications": "BucketNotificationConfiguration",
    f"{_BUCKET}/object-lock": "ObjectLockConfiguration",
    f"{_BUCKET}/policy": "BucketPolicy",
    f"{_BUCKET}/tags": "BucketTagging",
    f"{_BUCKET}/trash": "BucketTrash",
    f"{_BUCKET}/versioning": "BucketVersioning",
    f"{_BUCKET}/website": "BucketWebsite",
}
NAMES = {
    ("GET", "/v1/buckets"): "ListBuckets",
    ("GET", "/v1/files"): "ListBuckets",
    ("PUT", _BUCKET): "CreateBucket",
    ("GET", "/v1/files/{bucket}"): "ListObjects",
    ("POST", "/v1/files/{bucket}"): "PostObject",
    ("POST", "/v1/find"): "FindObjects",
    ("POST", "/v1/find/{bucket}"): "FindObjects",
    ("GET", "/share/{link}/list"): "ListObjects",
    ("POST", "/share/{link}/visit"): "OpenLink",
    ("POST", "/v1/links"): "CreateLink",
    ("DELETE", "/v1/links/{link}"): "RevokeLink",
    ("POST", "/v1/copies"): "CopyObject",
    ("POST", "/v1/deletes/{bucket}"): "DeleteObjects",
    ("GET", "/v1/versions/{bucket}"): "ListObjectVersions",
    ("GET", f"/v1/versions/{_FILE}"): "ListObjectVersions",
    ("GET", "/v1/watch/{bucket}"): "ListenBucketNotification",
    ("GET", f"{_BUCKET}/uploads"): "ListMultipartUploads",
    ("POST", f"{_BUCKET}/trash/empty"): "EmptyBucketTrash",
    ("POST", "/v1/uploads"): "CreateMultipartUpload",
    ("GET", _UPLOAD): "ListParts",
    ("PUT", f"{_UPLOAD}/parts/{{number}}"): "UploadPart",
    ("POST", f"{_UPLOAD}/complete"): "CompleteMultipartUpload",
    ("DELETE", _UPLOAD): "AbortMultipartUpload",
}


def operation_name(method: str, path: str) -> str:
    """Return the operation name of the route with this method and path template."""
    return NAMES.get((method, path)) or (method.title() + NOUNS[path] if path in NOUNS else f"{method} {path}")
