"""Refuses query fields and headers that an operation does not implement and must not ignore. Pure.

A PUT that was meant to append would replace the whole file, and a DELETE of something attached to a file would delete
the file. So a write takes only query fields that are known to be harmless. Headers cannot be treated that way, because
proxies and browsers add their own; for them there is a list of those that change the meaning of a request.
"""

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import NamedTuple

from dynafs.errors import NotSupported
from dynafs.http.headers.fields import WRITE_METHODS, Headers
from dynafs.http.s3.checksums import check_algorithm
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.header_names import CACHED_MAX, CUSTOMER, ENCRYPTION
from dynafs.http.s3.parsing import S3Request

LOCK_HEADERS = ("x-amz-object-lock-mode", "x-amz-object-lock-retain-until-date", "x-amz-object-lock-legal-hold")
#: A bucket key concerns only KMS, so that header has no effect.
_ACCEPTED = frozenset({*LOCK_HEADERS, ENCRYPTION, *CUSTOMER, f"{ENCRYPTION}-bucket-key-enabled"})
_CHECKSUM = re.compile("x-amz-checksum-(?!(?:algorithm|mode|type)$)(.*)")
#: {beginning of header names that change what a write means: what to do instead}
_REFUSED = {
    ENCRYPTION: "use AES256 alone, or a customer key",
    "x-amz-object-lock-": f"use {', '.join(LOCK_HEADERS)}",
    "x-amz-write-offset-bytes": "use a multipart upload",
}
#: Query fields that never change what is done. `parsing` has taken out those that an upload stores.
_IGNORED = re.compile(
    r"""
    x-.*  # free for clients' own use, as on Amazon
    | (.*[-_.])?(trac(e|ing).*|(span|request|req|correlation)[-_.]?id) | baggage | b3 | utm_.*  # tracing
    | _.* | t | ts | timestamp | nonce | no-?cache | cache[-_]?bust(er)?  # cache busters
    | response-.* | cache-control | content-(disposition|encoding|language|length)  # left in URLs by presigners
    """,
    re.DOTALL | re.IGNORECASE | re.VERBOSE,
)
_AMENDMENTS = ("PutObjectTagging", "DeleteObjectTagging", "PutObjectRetention", "PutObjectLegalHold")
#: {query field: the writes that read it}
_WRITE_PARAMETERS: Mapping[str, tuple[str, ...]] = {
    "partNumber": ("UploadPart", "UploadPartCopy"),
    "versionId": ("DeleteObject", "PutObjectAcl", *_AMENDMENTS),
}


class _Rule(NamedTuple):
    """Headers that some operations refuse.

    headers: a regular expression for their lower-case names.
    operations: the operations that refuse them. If this is empty, all do.
    """

    headers: str
    operations: tuple[str, ...]
    instead: str


_STORES = ("PutObject", "CopyObject", "CompleteMultipartUpload")
_UNCONDITIONAL = ("DeleteObjects", "DeleteBucket", *_AMENDMENTS)
_RULES = (
    _Rule("x-amz-(copy-source-)?server-side-encryption-customer-(?!(algorithm|key|key-md5)$).*", (), "check its name"),
    # Version 2 signs this header but not the subresource, without which a link would yield the contents.
    _Rule("x-amz-object-attributes", ("GetObject",), "add ?attributes"),
    _Rule("x-amz-rename-source", (), "use CopyObject, then DeleteObject"),
    _Rule("x-(http-method|(http-)?method-override)", (*_STORES, "DeleteObject", "DeleteBucket"), "send the method"),
    _Rule("x-copy-from|x-[a-z]+-copy-source.*", ("PutObject", "UploadPart"), "name the source in x-amz-copy-source"),
    _Rule("x-amz-copy-source-range", ("CopyObject",), "use UploadPartCopy"),
    _Rule("(content-)?range", ("PutObject", "CopyObject", "DeleteObject"), "objects are written and deleted whole"),
    _Rule("if-unmodified-since", (*_STORES, "DeleteObject"), "use If-Match"),
    _Rule("x-amz-if-match-.*", _STORES, "use If-Match"),
    _Rule("if-(match|none-match|unmodified-since)", _UNCONDITIONAL, "it takes no conditions in headers"),
    _Rule("x-amz-bucket-namespace", ("CreateBucket",), "all buckets share the global namespace"),
    _Rule("x-amz-meta-snowball-auto-extract", ("PutObject",), "upload the objects one by one"),
    _Rule("x-minio-extract", (), "download the archive"),
    _Rule("x-minio-force-delete", ("DeleteObject", "DeleteObjects"), "list the objects and delete them"),
    _Rule("x-minio-(?!force-(create|delete)$).*", (), "it is an extension of MinIO"),
)
#: Spares ordinary headers a match against each rule.
_ANY_RULE = re.compile("|".join(rule.headers for rule in _RULES))


def is_ignored(name: str) -> bool:
    """Return whether any request may have this query field."""
    return _IGNORED.fullmatch(name) is not None


def check_supported(request: S3Request, operation: str, subresource: str) -> None:
    """Raise S3Error or NotSupported if a request asks for more, or for something else, than its operation does."""
    if request.query and request.method in WRITE_METHODS:
        _check_write_query(request.query, operation, subresource)
    if request.names.options and request.method in ("PUT", "POST"):
        check_checksum_names(request.names.options)
    for name, instead in _refused(request.names.options, operation):
        if not _is_redundant(name, request):
            raise NotSupported(f"{name} is not supported by {operation}; {instead}", field=name)


@lru_cache(maxsize=CACHED_MAX)
def _refused(names: tuple[str, ...], operation: str) -> tuple[tuple[str, str], ...]:
    """Return those of some headers that an operation refuses, each with what to do instead."""
    return tuple(
        (name, instead)
        for name in filter(_ANY_RULE.fullmatch, names)
        for pattern, operations, instead in _RULES
        if (not operations or operation in operations) and re.fullmatch(pattern, name)
    )


def check_checksum_names(names: Iterable[str]) -> None:
    """Refuse a checksum with an unknown algorithm, since its sender would assume that it was verified.

    names: the names of the request's headers in lower case.
    """
    for found in filter(None, map(_CHECKSUM.match, names)):
        check_algorithm(found[1])


def _check_write_query(query: Mapping[str, str], operation: str, subresource: str) -> None:
    # SDKs name the operation. If a plain write has another name, what made the difference was lost on the way.
    if not subresource and operation != "CopyObject" and query.get("x-id", operation) != operation:
        raise S3Error("InvalidRequest", f"x-id names {query['x-id'][:50]!r}, but the request is a {operation}")
    for name, value in query.items():
        is_read = name == subresource or operation in _WRITE_PARAMETERS.get(name, ())
        is_current_version = name == "versionId" and value in ("", "null")
        if not (is_read or is_current_version or is_ignored(name)):
            raise S3Error(
                "InvalidArgument",
                f"{operation} does not take the query field {name[:50]!r}; fields of your own must begin with x-",
            )


def _is_redundant(name: str, request: S3Request) -> bool:
    """Return whether the request means the same without this header."""
    headers = request.headers
    if name == "content-range":
        size = headers.get("X-Amz-Decoded-Content-Length", headers.get("Content-Length", ""))
        return bool(re.fullmatch("[0-9]{1,18}", size)) and headers[name] == f"bytes 0-{int(size) - 1}/{size}"
    if name == "if-unmodified-since":
        return "If-Match" in headers  # which takes precedence (RFC 9110 section 13.1.4)
    if name == "x-amz-bucket-namespace":
        return headers[name] == "global"
    if name.startswith(("x-minio-", "x-amz-meta-snowball-")):
        return headers[name].lower() == "false"
    return "method" in name and headers[name] == request.method


def check_write(headers: Headers) -> None:
    """Raise NotSupported for header fields that change what a write means."""
    for name in headers:
        lower = name.lower()
        for beginning, instead in _REFUSED.items():
            if lower.startswith(beginning) and lower not in _ACCEPTED:
                raise NotSupported(f"{lower} is not supported; {instead}", field=lower)
