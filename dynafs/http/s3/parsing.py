"""Parses an S3 request, once. Pure.

S3 lets a client say one thing in several places: the bucket in the path or in a host name, a header in the query, a
value on several lines. If the signature check read one place and a handler another, the holder of a presigned URL could
change what it does. So every such choice is made here, and later stages see only the result.
"""

import re
from collections.abc import Mapping, Sequence
from enum import IntEnum, auto
from functools import lru_cache
from urllib.parse import unquote_to_bytes

import msgspec
from multidict import CIMultiDict

from dynafs.core.access.signature_v4 import QUERY_FIELDS_CACHED_MAX
from dynafs.core.files.version import HEADER_FIELDS
from dynafs.errors import NameInvalid
from dynafs.http.access.origins import origin_form
from dynafs.http.headers.fields import TOKEN, Headers, check_single
from dynafs.http.headers.forwarded import forwarded_part
from dynafs.http.routing.parameters import decoded
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.header_names import HeaderNames, sort_names
from dynafs.http.s3.hosts import BucketHosts, bucket_of

#: What no value of a header field may contain.
CONTROL = re.compile("[\x00-\x08\x0a-\x1f\x7f\ud800-\udfff]")
#: {query field: header field that it replaces in the response}
OVERRIDES = {
    "response-cache-control": "Cache-Control",
    "response-content-disposition": "Content-Disposition",
    "response-content-encoding": "Content-Encoding",
    "response-content-language": "Content-Language",
    "response-content-type": "Content-Type",
    "response-expires": "Expires",
}
#: Query fields that are arguments of an operation, unlike subresources, which select one.
PARAMETERS = frozenset(
    {
        "bucket-region",
        "continuation-token",
        "delimiter",
        "encoding-type",
        "fetch-owner",
        "key-marker",
        "marker",
        "max-buckets",
        "max-keys",
        "max-parts",
        "max-uploads",
        "part-number-marker",
        "partNumber",
        "prefix",
        "start-after",
        "upload-id-marker",
        "version-id-marker",
        "versionId",
        "x-id",
        *OVERRIDES,
    }
)
V2_PREFIX = "AWS "
V4_QUERY_FIELDS = (
    "X-Amz-Algorithm",
    "X-Amz-Credential",
    "X-Amz-Date",
    "X-Amz-Expires",
    "X-Amz-SignedHeaders",
    "X-Amz-Signature",
)
_SIGNING = frozenset({*V4_QUERY_FIELDS, "AWSAccessKeyId", "Signature", "Expires"})
#: Behind another field, and in a form that needs no decoding.
_LINK_SIGNATURE = re.compile("&X-Amz-Signature=([0-9a-f]{64})(?=&|\\Z)")
_SINGLE_VALUED = PARAMETERS | {"uploadId", "list-type"}
_CONTENT_HEADERS = ("content-type", "content-md5")
_STORED_HEADERS = frozenset(map(str.lower, HEADER_FIELDS))
_CHECKSUM_PREFIXES = ("x-amz-checksum-", "x-amz-sdk-checksum-")


class Scheme(IntEnum):
    """How a request is signed. Forms have NONE: their signature is in the body."""

    NONE = auto()
    V4_HEADER = auto()
    V4_QUERY = auto()
    V2_HEADER = auto()
    V2_QUERY = auto()


Pairs = tuple[tuple[str, str], ...]
#: Their content types in the query and in the header may differ: all of the query is signed, or nothing is.
_LINKS = (Scheme.V4_QUERY, Scheme.NONE)
_VERSION_2 = (Scheme.V2_HEADER, Scheme.V2_QUERY)


class S3Request(msgspec.Struct, frozen=True):
    """The head of a request."""

    method: str
    #: percent-encoded, as it was sent
    path: str
    #: both empty if the request names none
    bucket: str
    key: str
    is_virtual_hosted: bool
    #: the hosts that the client may have signed; with each of them, `path` means this bucket and key
    hosts: tuple[str, ...]
    #: subresources and parameters, without the signature and hoisted headers
    query: Mapping[str, str]
    #: the fields of the query that a signature covers: all but X-Amz-Signature
    pairs: Pairs
    #: the value of that one, None without it
    link_signature: str | None
    #: including hoisted ones; each X-Amz-* header has one value
    headers: Headers
    #: lower-case names of the headers that the client has hoisted into the query
    hoisted: frozenset[str]
    scheme: Scheme
    names: HeaderNames

    @property
    def options(self) -> Headers:
        """The headers that are not routine; see `header_names`."""
        return CIMultiDict([(name, value) for name in self.names.options for value in self.headers.getall(name)])


class _Query(msgspec.Struct, frozen=True):
    """A parsed query, which can be shared between requests. `S3Request` explains the fields.

    hoisted: the headers that were given in the query, by name.
    stored: the fields that an upload takes as headers to store, such as Cache-Control.
    """

    scheme: Scheme
    pairs: Pairs
    signature: str | None
    fields: Mapping[str, str]
    hoisted: Mapping[str, str]
    stored: Pairs


def parse_request(method: str, target: str, headers: Headers, known: BucketHosts) -> S3Request:
    """Return what a request says. Raises S3Error, RequestInvalid."""
    names = sort_names(tuple(headers))
    # Only the length counts every line: newer versions of multidict yield a repeated name once.
    if names.total < len(headers):
        headers = _folded(headers, names)
    hosts = [headers.get("Host", "")]
    if not target.startswith("/"):
        authority, target = origin_form(target)
        hosts.insert(0, authority)
    path, _, raw_query = target.partition("?")
    query, link_signature = _query_of(raw_query, headers.get("Authorization", ""))
    scheme = query.scheme
    hoisted = query.hoisted
    if hoisted and scheme not in _VERSION_2 and "x-amz-copy-source" not in hoisted:
        # Ignored, as on Amazon: some SDKs presign the checksum of an empty body. Not so in version 2, whose signature
        # would let anyone move a checksum into the query to get rid of it.
        hoisted = {name: value for name, value in hoisted.items() if not name.startswith(_CHECKSUM_PREFIXES)}
    if hoisted:
        headers = _merged(headers, hoisted, scheme)
        names = sort_names(tuple(headers))

    # Without a signature nothing vouches for a forwarded host, and a cache would keep the response under Host.
    is_cacheable = scheme is Scheme.NONE and method in ("GET", "HEAD")
    forwarded = [] if is_cacheable or "X-Forwarded-Host" not in headers else _forwarded_hosts(headers)
    host_bucket = bucket_of(hosts[0], known) or (bucket_of(forwarded[0], known) if forwarded else "")
    hosts += forwarded
    if len(hosts) > 1:
        hosts = [one for one in hosts if bucket_of(one, known) == host_bucket]
    bucket = host_bucket
    key = path[1:]
    if not host_bucket:
        bucket, _, key = key.partition("/")
    if "%" in path or not path.isascii():
        bucket = host_bucket or _name_in(bucket)
        key = _name_in(key)
    fields = query.fields
    if query.stored and key and method in ("PUT", "POST"):
        fields = {name: value for name, value in fields.items() if name.lower() not in _STORED_HEADERS}
        headers = _with_stored(headers, query)
        names = sort_names(tuple(headers))
    return S3Request(
        method,
        path,
        bucket,
        key,
        bool(host_bucket),
        tuple(hosts),
        fields,
        query.pairs,
        link_signature,
        headers,
        frozenset(hoisted),
        scheme,
        names,
    )


def _query_of(raw: str, authorization: str) -> tuple[_Query, str | None]:
    """Return a query and its X-Amz-Signature. The rest is the same in all links that a key signs in a second."""
    scheme = None
    if authorization:  # an empty one is none, as on Amazon
        scheme = Scheme.V2_HEADER if authorization.startswith(V2_PREFIX) else Scheme.V4_HEADER
    if (signature := _LINK_SIGNATURE.search(raw, 1)) is not None:
        rest = _parsed_query(raw[: signature.start()] + raw[signature.end() :], scheme or Scheme.V4_QUERY)
        if rest.signature is None:
            return rest, signature[1]
    whole = _parsed_query(raw, scheme)
    return whole, whole.signature


@lru_cache(maxsize=QUERY_FIELDS_CACHED_MAX)
def _parsed_query(raw: str, scheme: Scheme | None) -> _Query:
    """Parse a raw query.

    scheme: how the request is signed, or None if that has to be found out from the query.
    """
    pairs = list(map(_query_pair, raw.split("&"))) if raw else []
    scheme = scheme or _scheme_of(pairs)
    signed = tuple(one for one in pairs if one[0] != "X-Amz-Signature")
    # Version 2 does not sign these, so anyone could have added them.
    stored = () if scheme in _VERSION_2 else tuple(one for one in pairs if one[0].lower() in _STORED_HEADERS)
    return _Query(scheme, signed, dict(pairs).get("X-Amz-Signature"), *_split_query(pairs, scheme), stored)


def _scheme_of(pairs: Sequence[tuple[str, str]]) -> Scheme:
    names = dict(pairs).keys()
    if not names.isdisjoint(("X-Amz-Signature", "X-Amz-Algorithm", "X-Amz-Credential")):
        return Scheme.V4_QUERY
    return Scheme.V2_QUERY if "AWSAccessKeyId" in names else Scheme.NONE


def _folded(headers: Headers, names: HeaderNames) -> Headers:
    """Join the lines of each X-Amz-* header as signatures do, which cannot tell "a,b" from two lines."""
    check_single(headers)
    found = CIMultiDict(headers)
    for name in names.amazon:
        found[name] = ",".join(headers.getall(name))
    return found


@lru_cache(maxsize=QUERY_FIELDS_CACHED_MAX)
def _query_pair(raw: str) -> tuple[str, str]:
    name, _, value = raw.partition("=")
    try:
        return _unquoted(name), _unquoted(value)
    except UnicodeError:
        raise S3Error("InvalidURI", "the query is not valid UTF-8") from None


def _unquoted(text: str) -> str:
    text = text.replace("+", " ")
    return text if text.isascii() and "%" not in text else unquote_to_bytes(text).decode()


def _split_query(pairs: Sequence[tuple[str, str]], scheme: Scheme) -> tuple[dict[str, str], dict[str, str]]:
    """Return the operation's own fields, and the hoisted headers.

    Two values for one field are refused: signatures sort the query, so they do not say which one comes last.
    """
    signing: dict[str, str] = {}
    fields: dict[str, str] = {}
    hoisted: dict[str, str] = {}
    odd_types: list[str] = []
    for name, value in pairs:
        if name in _SIGNING:
            is_ambiguous = signing.setdefault(name, value) != value
        elif (lower := name.lower()).startswith("x-amz-") or lower in _CONTENT_HEADERS:
            # With a colon or a line break, one field could pass for others in the text that version 2 signs.
            if not TOKEN.fullmatch(name) or CONTROL.search(value):
                raise S3Error("InvalidArgument", f"{name[:100]!r}: use a valid header name, and a printable value")
            # The signers of version 2 leave out Unicode spaces at the ends, too.
            text = value.strip() if scheme is Scheme.V2_QUERY else value.strip(" \t")
            if lower == "content-type" and scheme in _LINKS and "/" not in text:
                if not text.startswith("Minio.DataModel."):  # MinIO's library for .NET puts the name of a class there
                    odd_types.append(text)
                continue
            is_ambiguous = hoisted.setdefault(lower, text) != text
        else:
            is_ambiguous = fields.setdefault(name, value) != value and name in _SINGLE_VALUED
        if is_ambiguous:
            raise S3Error("InvalidArgument", f"the query has two values for {name[:100]}")
    # A value that is no media type yields to another signed one, but never to what the holder of the link chooses.
    if odd_types and "content-type" not in signing.get("X-Amz-SignedHeaders", "").split(";"):
        hoisted.setdefault("content-type", min(odd_types))
    fields.pop("", None)
    return fields, hoisted


def _merged(headers: Headers, hoisted: Mapping[str, str], scheme: Scheme) -> Headers:
    found = CIMultiDict(headers)
    for name, value in hoisted.items():
        # HTTP libraries add a content type of their own, which is harmless where the whole query is signed.
        is_default = name == "content-type" and scheme in _LINKS
        if found.get(name, value) != value and not is_default:
            raise S3Error("AccessDenied", f"the header {name[:100]} differs from its value in the query")
        found[name] = value
    return found


def _with_stored(headers: Headers, query: _Query) -> Headers:
    """Add the headers to store from the query of an upload. Raises S3Error.

    A header that was sent as well stays, unless it is only the choice of a link's holder.
    """
    signed = dict(query.pairs).get("X-Amz-SignedHeaders", "").split(";")
    found = CIMultiDict(headers)
    seen: dict[str, str] = {}
    for name, value in query.stored:
        lower = name.lower()
        if seen.setdefault(lower, value) != value or CONTROL.search(value):
            raise S3Error("InvalidArgument", f"the query must have one printable value for {name}")
        is_holders = query.scheme is Scheme.V4_QUERY and lower not in signed
        if is_holders or name not in headers:
            found[lower] = value.strip(" \t")
    return found


def _forwarded_hosts(headers: Headers) -> list[str]:
    """Return the host that the client used according to the first proxy, without and with the forwarded port."""
    host, port = (forwarded_part(headers, part) for part in ("Host", "Port"))
    return [host, f"{host}:{port}"] if port else [host]


def _name_in(raw: str) -> str:
    """Return a percent-decoded name. Raises S3Error for one that is not UTF-8."""
    try:
        return decoded(raw, "path")
    except NameInvalid:
        raise S3Error("InvalidURI", "Couldn't parse the specified URI.") from None
