"""Plain reads: requests for a file, or a range of it, that ask for nothing else, and that come in one piece of data.

Problem: a parser for everything that HTTP allows, in pieces of any size, costs more than reading a small file does.

Rule: what `plain_read` accepts has the same meaning for aiohttp's parser, which gets everything else. A path has no
query; header fields are on a short list, each once, with printable values. Header lines of a client repeat byte for
byte, so what was parsed of them is kept. Those of S3 clients do not, since they have signatures, unless a query has. It
depends on nothing but these bytes: access is checked for every request.

Tested: by properties against aiohttp's parser, and by responses of connections that get the same request in one piece
and in two.
"""

import re
from functools import lru_cache

import msgspec
from multidict import CIMultiDict, CIMultiDictProxy

#: No limit of the settings for a line or a header section can be lower.
SIZE_BYTES_MAX = 1024
#: Half of what aiohttp's parser takes.
FIELDS_MAX = 64
#: Header sections kept.
SECTIONS_MAX = 1024
#: Header lines whose values are printable and have no space at either end, and the empty line.
_SECTION = re.compile(rb"(?:[A-Za-z0-9-]+: [!-~][ -~]*(?<! )\r\n)+\r\n")
_FIELD = re.compile(r"([^:]+): ([^\r]+)\r\n")
#: The target and the rest of a request line for a file.
FILE_LINE = rb"(/v1/files/[A-Za-z0-9._-]+/[A-Za-z0-9._~!$&'()*+,;=:@%/-]+) HTTP/1\.1\r\n"
_LINE = re.compile(rb"(GET|HEAD) " + FILE_LINE)
#: The same for a request of an S3 client, which may have a query.
S3_LINE = rb"(/[A-Za-z0-9._~!$&'()*+,;=:@%/?-]+) HTTP/1\.1\r\n"
_S3_LINE = re.compile(rb"(GET|HEAD) " + S3_LINE)
#: Fields that change nothing about the response to a plain read, or that only decide whether it is allowed.
PLAIN_FIELDS = frozenset({
    "accept", "accept-encoding", "accept-language", "authorization", "cache-control", "connection", "host", "pragma",
    "user-agent",
})  # fmt: skip
_READ_FIELDS = PLAIN_FIELDS | {"range"}
_S3_FIELDS = _READ_FIELDS | {
    "amz-sdk-invocation-id",
    "amz-sdk-request",
    "x-amz-checksum-mode",
    "x-amz-content-sha256",
    "x-amz-date",
    "x-amz-security-token",
    "x-dynafs-exact-values",
}


class PlainRead(msgspec.Struct, frozen=True):
    """A GET or HEAD of a file. path: the request target, still percent-encoded. Only S3 clients send a query."""

    method: str
    path: str
    headers: CIMultiDictProxy[str]


def plain_read(data: bytes) -> PlainRead | None:
    """Return the plain read that these bytes are, None when they are, or may be, anything else."""
    line = _LINE.match(data) if len(data) <= SIZE_BYTES_MAX else None
    if line is None:
        return None
    headers = _plain_fields(data[line.end() :])
    return None if headers is None else PlainRead(line[1].decode(), line[2].decode(), headers)


def plain_s3_read(data: bytes, size_bytes_max: int) -> PlainRead | None:
    """Return the plain read of an S3 client, like `plain_read`. size_bytes_max: of a header line or section."""
    line = _S3_LINE.match(data) if len(data) <= size_bytes_max else None
    if line is None:
        return None
    lines = data[line.end() :]
    is_repeated = len(lines) <= SIZE_BYTES_MAX and b"Signature=" in line[2]
    headers = _link_fields(lines) if is_repeated else fields_in(lines, _S3_FIELDS)
    return None if headers is None else PlainRead(line[1].decode(), line[2].decode(), headers)


@lru_cache(maxsize=SECTIONS_MAX)
def _plain_fields(lines: bytes) -> CIMultiDictProxy[str] | None:
    return fields_in(lines, _READ_FIELDS)


@lru_cache(maxsize=SECTIONS_MAX)
def _link_fields(lines: bytes) -> CIMultiDictProxy[str] | None:
    return fields_in(lines, _S3_FIELDS)


def fields_in(lines: bytes, allowed: frozenset[str], prefixes: tuple[str, ...] = ()) -> CIMultiDictProxy[str] | None:
    """Return the fields of header lines and the empty line behind them; None unless all are allowed, or begin with one
    of the prefixes. Both are in lower case."""
    if not _SECTION.fullmatch(lines):
        return None
    headers: CIMultiDict[str] = CIMultiDict(_FIELD.findall(lines.decode()))
    names = set(map(str.lower, headers))
    if len(names) < len(headers) or len(names) > FIELDS_MAX:
        return None
    for name in names - allowed:
        if not name.startswith(prefixes):
            return None
    is_kept = headers.get("Connection", "keep-alive").lower() == "keep-alive"
    return CIMultiDictProxy(headers) if is_kept and "Host" in headers else None
