"""Header fields that routes of files and chunks read, for the OpenAPI document."""

from dynafs.api.headers import FIND_LOST, IDEMPOTENCY_KEY
from dynafs.core.files.ranges import RANGE_COUNT_MAX
from dynafs.core.files.version import HEADER_FIELDS
from dynafs.http.headers.upload_headers import METADATA_SIZE_BYTES_MAX
from dynafs.http.native.request_keys import KEY_LENGTH_MAX
from dynafs.http.routing.route import HeaderField

_TEXT = {"type": "string"}
_TAGS = {"type": "string", "pattern": r'^(\*|"[!#-~]*")$'}
_PRINTABLE = {"type": "string", "pattern": "^[ -~]*$"}
_CODING = {"type": "string", "pattern": "^(?!aws-chunked$)[A-Za-z0-9!#$%&'*+.^_`|~-]*$", "examples": ["gzip"]}
_MD5 = "[A-Za-z0-9+/]{22}=="
_SHA256 = "[A-Za-z0-9+/]{43}="
_EMPTY_SHA256 = "47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU="

CONDITIONS = (
    HeaderField("If-Match", "412 unless one of the tags is the ETag", _TEXT),
    HeaderField("If-Unmodified-Since", "412 when changed after that second", _TEXT),
    HeaderField("If-None-Match", "304 when one of the tags is the ETag", _TEXT),
    HeaderField("If-Modified-Since", "304 when not changed after that second", _TEXT),
)
#: Of writes.
WRITE_CONDITIONS = (
    HeaderField("If-Match", "412 unless one of the tags is the object's ETag; `*` for any object", _TAGS),
    HeaderField("If-None-Match", "412 when one of the tags is the object's ETag; `*` for any object", _TAGS),
)
RULES_CONDITION = (HeaderField("If-Match", "412 unless the setting still has the ETag that a GET returned", _TAGS),)
NAMED_CONDITIONS = (*RULES_CONDITION, HeaderField("If-None-Match", "`*`: 412 if another one has this name", _TAGS))
QUOTA_CONDITION = (HeaderField("If-Match", '412 unless the limits are "FILES/BYTES", such as "1000/null"', _TAGS),)
NEW_BUCKET_CONDITION = (HeaderField("If-None-Match", "`*`: 409 if the bucket exists", _TAGS),)
#: Of writes that may be repeated.
REPEATABLE = (
    HeaderField(
        IDEMPOTENCY_KEY,
        "with the same value within a day, the same request takes effect once and gets the same result",
        {"type": "string", "pattern": rf"^[!#-\[\]-~]{{1,{KEY_LENGTH_MAX}}}$"},
    ),
)
LOSSES = (HeaderField(FIND_LOST, "`true`: without `delimiter` and `at`, name the lost objects in `lost`", _TEXT),)
RANGE = (
    HeaderField("Range", f"bytes; at most {RANGE_COUNT_MAX} ranges", _TEXT),
    HeaderField("If-Range", "the whole unless it is the ETag", _TEXT),
)
_STORED = f"stored, and sent with the object; at most {METADATA_SIZE_BYTES_MAX} bytes with all other metadata"
#: Stored with a file and sent with it.
STORED = tuple(
    HeaderField(name, _STORED, _CODING if name == "Content-Encoding" else _PRINTABLE) for name in sorted(HEADER_FIELDS)
)
#: The examples are of an empty body. An empty list is as good as no field (RFC 9110 section 5.6.1).
DIGESTS = tuple(
    HeaderField(
        name,
        "digest of the body; 422 when it does not match",
        {"type": "string", "format": "digest", "pattern": f"^{pattern}$", "examples": [example]},
    )
    for name, pattern, example in (
        ("Content-Digest", f"(sha-256=:{_SHA256}:)?", f"sha-256=:{_EMPTY_SHA256}:"),
        ("Content-MD5", _MD5, "1B2M2Y8AsgTpgAmY7PhCfg=="),
        ("Digest", f"(sha-256={_SHA256})?", f"sha-256={_EMPTY_SHA256}"),
        ("Repr-Digest", f"(sha-256=:{_SHA256}:)?", f"sha-256=:{_EMPTY_SHA256}:"),
        ("X-Content-Blake3", "[0-9a-fA-F]{64}", "af1349b9f5f9a1a6a0404dea36dcc9499bcb25c9adc112b7cc9a93cae41f3262"),
    )
)
