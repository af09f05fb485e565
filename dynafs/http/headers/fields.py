"""Header fields: single values, lists, and fields that must not be ignored.

Problem: a field may come in several lines, and a field that changes what a request means must not be dropped in
silence: its sender takes the answer for a yes.

Rule: fields of one value that come twice are refused for every request in one place, so that `headers.get` is right for
them; lists are read with `joined`. What changes the meaning of a body or of a write and is not offered is refused.
"""

import re
from typing import NoReturn

from aiohttp import HttpVersion, HttpVersion11
from multidict import CIMultiDict, CIMultiDictProxy

from dynafs.core.files.conditions import Conditions, unmarked
from dynafs.core.files.write_condition import WriteCondition
from dynafs.errors import BodyIncomplete, NotSupported, RequestInvalid

Headers = CIMultiDictProxy[str] | CIMultiDict[str]

#: Names of header fields, and of content codings (RFC 9110 section 5.6.2).
TOKEN = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
WRITE_METHODS = ("PUT", "POST", "DELETE", "PATCH")
#: Digests of a body that are checked.
DIGEST_FIELDS = ("content-digest", "repr-digest", "digest", "content-md5", "x-content-blake3")
#: Digests of a body as S3 has them; they are not checked.
_FOREIGN_DIGESTS = (
    "x-amz-content-sha256",
    "x-amz-checksum-crc32",
    "x-amz-checksum-crc32c",
    "x-amz-checksum-crc64nvme",
    "x-amz-checksum-sha1",
    "x-amz-checksum-sha256",
)
#: Digests that trailers may announce; trailers are not read.
_ALL_DIGESTS = frozenset({*DIGEST_FIELDS, *_FOREIGN_DIGESTS})

#: Fields of one value. Dates of conditions are not among them: a list of dates is no date, and is ignored.
SINGLE_FIELDS = frozenset({
    "authorization", "content-disposition", "content-length", "content-md5", "content-range", "content-type", "expires",
    "host", "idempotency-key", "if-range", "origin", "range", "transfer-encoding", "x-content-blake3",
    "x-dynafs-context", "x-dynafs-session",
})  # fmt: skip
_METHOD_OVERRIDES = frozenset({"x-http-method-override", "x-http-method", "x-method-override"})
_TAG_CONDITIONS = frozenset({"if-match", "if-none-match"})
_WRITE_CONDITIONS = _TAG_CONDITIONS | {"if-unmodified-since"}
CONDITION_FIELDS = _WRITE_CONDITIONS | {"if-modified-since", "if-range", "range"}
#: A body in S3's own framing (which X-Amz-Content-Sha256 may be the only one to name), and a copy whose body is empty:
#: stored as they are they would be other files.
_FOREIGN = frozenset({"x-amz-decoded-content-length", "x-amz-copy-source", "x-amz-trailer", *_FOREIGN_DIGESTS})
_REFUSED_ON_WRITES = _WRITE_CONDITIONS | _FOREIGN | {"content-range"}
#: All that `check_fields` looks at in a read, and in a write. The fast parser takes no request that it refuses.
CHECKED_FIELDS = _METHOD_OVERRIDES | {"transfer-encoding"}
CHECKED_WRITE_FIELDS = CHECKED_FIELDS | _REFUSED_ON_WRITES | {"trailer"}


def joined(headers: Headers, name: str) -> str | None:
    """Return a list field joined over all its lines (RFC 9110 section 5.3), None when it is absent."""
    lines = headers.getall(name, None)
    return None if lines is None else lines[0] if len(lines) == 1 else ", ".join(lines)


def items_of(headers: Headers, name: str) -> list[str]:
    """Return the elements of a list field without the empty ones (RFC 9110 section 5.6.1)."""
    return [item for part in (joined(headers, name) or "").split(",") if (item := part.strip(" \t"))]


def conditions_of(headers: Headers) -> Conditions | None:
    """Return the conditions and ranges of a request, None when it has none."""
    if not any(map(headers.__contains__, CONDITION_FIELDS)):
        return None
    return Conditions(
        unmarked(joined(headers, "If-Match")),
        joined(headers, "If-Unmodified-Since"),
        unmarked(joined(headers, "If-None-Match")),
        joined(headers, "If-Modified-Since"),
        unmarked(headers.get("If-Range")),
        headers.get("Range"),
    )


def write_condition_of(headers: Headers) -> WriteCondition | None:
    """Return the condition of a write, None if there is none. Raises RequestInvalid for one that is malformed."""
    if "If-Match" not in headers and "If-None-Match" not in headers:
        return None
    condition = WriteCondition(unmarked(joined(headers, "If-Match")), unmarked(joined(headers, "If-None-Match")))
    condition.check()
    return condition


def check_fields(method: str, version: HttpVersion, headers: Headers, *, takes_conditions: bool = False) -> None:
    """Raise RequestInvalid for malformed fields, NotSupported for fields that change the meaning of the request.

    takes_conditions: whether the write honours If-Match and If-None-Match. Content-Range on a write: RFC 9110 section
    14.5. Transfer codings but chunked, or any in HTTP/1.0, raise BodyIncomplete or NotSupported: RFC 9112 section 6.1.
    """
    names = {name.lower() for name in headers}
    if len(names) != len(headers):
        check_single(headers)
    names &= CHECKED_WRITE_FIELDS if method in WRITE_METHODS else CHECKED_FIELDS
    if not names.isdisjoint(_METHOD_OVERRIDES):
        _refuse(names & _METHOD_OVERRIDES, "send the method itself; it is not overridden")
    if "transfer-encoding" in names:
        check_transfer_coding(headers["Transfer-Encoding"], version)
    if method in WRITE_METHODS:
        if not names.isdisjoint(_REFUSED_ON_WRITES):
            check_write_fields(headers, takes_conditions=takes_conditions)
        if "trailer" in names and (late := [n for n in items_of(headers, "Trailer") if n.lower() in _ALL_DIGESTS]):
            raise NotSupported(
                f"{late[0]} is not checked as a trailer; send Repr-Digest in the header", field="Trailer"
            )


def check_single(headers: Headers) -> None:
    """Raise RequestInvalid when a field of one value comes twice. For the headers of a request or a form's part."""
    for name in headers:
        if name.lower() in SINGLE_FIELDS and len(headers.getall(name)) > 1:
            raise RequestInvalid(_title(name), "given twice; it has one value")


def check_write_fields(headers: Headers, *, takes_conditions: bool) -> None:
    """Raise RequestInvalid or NotSupported for unsupported headers that would change the meaning of a write.

    headers: those of a request, or of a part of a form.
    """
    names = {name.lower() for name in headers}
    if "content-range" in names:
        raise RequestInvalid("Content-Range", "a part of an object cannot be written; send the whole object without it")
    if refused := names & (_WRITE_CONDITIONS - _TAG_CONDITIONS if takes_conditions else _WRITE_CONDITIONS):
        _refuse(refused, "not supported here; the writes of single objects take If-Match and If-None-Match")
    if not names.isdisjoint(_FOREIGN):
        _refuse(
            names & _FOREIGN,
            "S3 clients use the address in the setting s3.listen; here, send the plain contents of the object",
        )


def check_plain_body(headers: Headers) -> None:
    """Raise NotSupported for a JSON body with a content coding or a digest: neither is supported."""
    if any(coding.lower() != "identity" for coding in items_of(headers, "Content-Encoding")):
        raise NotSupported("Content-Encoding: no coding is undone; send the body as it is", field="Content-Encoding")
    names = {name.lower() for name in headers}
    if not names.isdisjoint(_ALL_DIGESTS):
        _refuse(names & _ALL_DIGESTS, "it is checked for objects only; leave it out")


def check_transfer_coding(value: str, version: HttpVersion) -> None:
    """Raise NotSupported or BodyIncomplete unless the end of a body with this Transfer-Encoding is certain."""
    if value.lower() != "chunked":
        raise NotSupported("Transfer-Encoding: only chunked is understood", field="Transfer-Encoding")
    if version < HttpVersion11:
        # The end of the body is uncertain: a proxy in between may use other rules to find it.
        raise BodyIncomplete("HTTP/1.0 has no Transfer-Encoding", field="Transfer-Encoding")


def _refuse(names: set[str], why: str) -> NoReturn:
    field = _title(min(names))
    raise NotSupported(f"{field}: {why}", field=field)


def _title(name: str) -> str:
    """Return a field's name as it is usually written."""
    return name.title().replace("Md5", "MD5").replace("Http-", "HTTP-")
