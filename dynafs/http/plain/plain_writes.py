"""Plain writes: requests that store a small file, and whose head comes in one piece of data.

The problem and the rule are those of plain reads. A native write has at most a condition, and its body comes with its
head. Most S3 clients send the body apart from it, some only after 100 Continue, and boto3 with TLS in chunks.
"""

import re
from functools import lru_cache
from typing import ClassVar

import msgspec
from multidict import CIMultiDictProxy

from dynafs.errors import BodyIncomplete
from dynafs.http.plain.plain_reads import FILE_LINE, PLAIN_FIELDS, S3_LINE, SECTIONS_MAX, SIZE_BYTES_MAX, fields_in

_LINE = re.compile(b"PUT " + FILE_LINE)
_END = b"\r\n\r\n"
_FIELDS = PLAIN_FIELDS | {"content-length", "content-type", "if-match", "if-none-match"}
_S3_LINE = re.compile(b"PUT " + S3_LINE)
_S3_FIELDS = _FIELDS | {
    "amz-sdk-invocation-id",
    "amz-sdk-request",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-md5",
    "date",
    "expect",
    "expires",
    "transfer-encoding",
}
#: These mean nothing to a parser of HTTP.
_S3_PREFIXES = ("x-amz-", "x-forwarded-", "x-real-ip")
#: Other forms of the number may mean something else to other parsers.
_LENGTH = re.compile("0|[1-9][0-9]{0,8}")
_CHUNK_LINE = re.compile(rb"(0|[1-9A-Fa-f][0-9A-Fa-f]{0,5})\r\n")
#: Of a body in chunks of HTTP, which is searched again whenever more of it arrives.
CHUNKS_MAX = 16


class PlainWrite(msgspec.Struct, frozen=True):
    """A PUT of a file. path: the request target, still percent-encoded. body: as far as it came with the head.
    missing_bytes: of the rest; None if all of it follows in chunks of HTTP."""

    path: str
    headers: CIMultiDictProxy[str]
    body: bytes
    missing_bytes: int | None = 0
    method: ClassVar[str] = "PUT"


def plain_write(data: bytes) -> PlainWrite | None:
    """Return the plain write that these bytes are, None when they are, or may be, anything else."""
    line = _LINE.match(data, 0, SIZE_BYTES_MAX)
    head_end = 0 if line is None else data.find(_END, 0, SIZE_BYTES_MAX) + len(_END)
    if line is None or head_end < line.end():
        return None
    headers = _plain_fields(data[line.end() : head_end])
    # Compared as text, because other forms of the number may mean something else to other parsers.
    if headers is None or headers.get("Content-Length") != str(len(data) - head_end):
        return None
    return PlainWrite(line[1].decode(), headers, data[head_end:])


def plain_s3_write(data: bytes, head_size_bytes_max: int, body_size_bytes_max: int) -> PlainWrite | None:
    """Return the plain write of an S3 client that begins with these bytes, None when they are, or may be, anything else
    or more."""
    line = _S3_LINE.match(data, 0, head_size_bytes_max)
    head_end = 0 if line is None else data.find(_END, 0, head_size_bytes_max) + len(_END)
    if line is None or head_end < line.end():
        return None
    lines = data[line.end() : head_end]
    is_repeated = len(lines) <= SIZE_BYTES_MAX and b"Signature=" in line[1]
    headers = _link_fields(lines) if is_repeated else fields_in(lines, _S3_FIELDS, _S3_PREFIXES)
    if headers is None:
        return None
    body, is_chunked = data[head_end:], "Transfer-Encoding" in headers
    if is_chunked and (body or headers["Transfer-Encoding"] != "chunked" or "Content-Length" in headers):
        return None
    length = headers.get("X-Amz-Decoded-Content-Length" if is_chunked else "Content-Length", "")
    if not _LENGTH.fullmatch(length) or not len(body) <= (size_bytes := int(length)) <= body_size_bytes_max:
        return None
    if "Expect" in headers and (headers["Expect"].lower() != "100-continue" or not size_bytes):
        return None
    return PlainWrite(line[1].decode(), headers, body, None if is_chunked else size_bytes - len(body))


def chunked_body(data: bytes) -> tuple[bytes, int] | None:
    """Return the body whose chunks of HTTP begin these bytes, and where the last one ends; None while more has to come.
    Raises BodyIncomplete unless they are few, and without extensions and trailers."""
    chunks: list[bytes] = []
    at = 0
    while len(chunks) < CHUNKS_MAX:
        if (line := _CHUNK_LINE.match(data, at)) is None:
            if data.find(b"\n", at) < 0:
                return None
            break
        stop = line.end() + int(line[1], 16)
        if len(data) < stop + 2:
            return None
        if not data.startswith(b"\r\n", stop):
            break
        chunks.append(data[line.end() : stop])
        at = stop + 2
        if not chunks[-1]:
            return b"".join(chunks), at
    raise BodyIncomplete("the chunks of the body are not plain")


@lru_cache(maxsize=SECTIONS_MAX)
def _link_fields(lines: bytes) -> CIMultiDictProxy[str] | None:
    return fields_in(lines, _S3_FIELDS, _S3_PREFIXES)


@lru_cache(maxsize=SECTIONS_MAX)
def _plain_fields(lines: bytes) -> CIMultiDictProxy[str] | None:
    return fields_in(lines, _FIELDS)
