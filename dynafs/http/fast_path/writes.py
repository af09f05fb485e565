"""Fast-path writes: requests that store a file of up to 1 MiB or delete one, and whose head comes in one piece.

The problem and the rule are those of fast-path reads. A native write has at most a condition, and its body comes with
its head. Most S3 clients send the body apart from it, some only after 100 Continue, and boto3 with TLS in chunks.
"""

import re

from dynafs.api.headers import CONTEXT, ENCRYPTION, IDEMPOTENCY_KEY, METADATA_PREFIX, SESSION
from dynafs.core.files.version import HEADER_FIELDS
from dynafs.errors import BodyIncomplete
from dynafs.http.fast_path.header_section import (
    FRAMING_FIELDS,
    KEPT_SIZE_BYTES_MAX,
    FastHead,
    SectionParser,
)
from dynafs.http.fast_path.reads import FILE_LINE, S3_LINE
from dynafs.http.headers.fields import CHECKED_WRITE_FIELDS, DIGEST_FIELDS, Headers

_LINE = re.compile(b"PUT " + FILE_LINE)
_S3_LINE = re.compile(b"(PUT|DELETE) " + S3_LINE)
_END = b"\r\n\r\n"
_OPTIONS = {*HEADER_FIELDS, *DIGEST_FIELDS, CONTEXT, ENCRYPTION, SESSION, IDEMPOTENCY_KEY}
_NATIVE = SectionParser(
    FRAMING_FIELDS | _OPTIONS | (CHECKED_WRITE_FIELDS - {"if-match", "if-none-match"}), [METADATA_PREFIX]
)
_S3 = SectionParser()
#: Other forms of the number may mean something else to other parsers.
_LENGTH = re.compile("0|[1-9][0-9]{0,8}")
_CHUNK_LINE = re.compile(rb"(0|[1-9A-Fa-f][0-9A-Fa-f]{0,5})\r\n")
#: Of a body in chunks of HTTP, which is searched again whenever more of its end arrives. A MiB may have 64.
CHUNKS_MAX = 80
#: What the framing and the trailers of a chunked body may add to its contents.
FRAMING_SIZE_BYTES_MAX = 64 << 10
_DECODED_LENGTH = "X-Amz-Decoded-Content-Length"


def parse_native_write(data: bytes, head_size_bytes_max: int) -> FastHead | None:
    """Return the fast-path write that these bytes are, None when they are, or may be, anything else."""
    line = _LINE.match(data, 0, head_size_bytes_max)
    head_end = 0 if line is None else data.find(_END, 0, head_size_bytes_max) + len(_END)
    if line is None or head_end < line.end():
        return None
    lines = data[line.end() : head_end]
    section = _NATIVE.parse_repeated(lines) if len(lines) <= KEPT_SIZE_BYTES_MAX else _NATIVE.parse(lines)
    # Compared as text, because other forms of the number may mean something else to other parsers.
    if section is None or section.headers.get("Content-Length") != str(len(data) - head_end):
        return None
    return FastHead("PUT", line[1].decode(), section.headers, section.has_conditions, data[head_end:])


def parse_s3_write(data: bytes, head_size_bytes_max: int, body_size_bytes_max: int) -> FastHead | None:
    """Parse the start of an S3 write for the fast path.

    Return None if the bytes may be anything else, or may extend beyond that one request.
    """
    line = _S3_LINE.match(data, 0, head_size_bytes_max)
    head_end = 0 if line is None else data.find(_END, 0, head_size_bytes_max) + len(_END)
    if line is None or head_end < line.end():
        return None
    lines = data[line.end() : head_end]
    is_repeated = len(lines) <= KEPT_SIZE_BYTES_MAX and b"Signature=" in line[2]
    section = _S3.parse_repeated(lines) if is_repeated else _S3.parse(lines)
    if section is None:
        return None
    path = line[2].decode()
    headers = section.headers
    body = data[head_end:]
    is_chunked = "Transfer-Encoding" in headers
    if line[1] == b"DELETE":
        has_body = body or is_chunked or "Expect" in headers or headers.get("Content-Length", "0") != "0"
        return None if has_body else FastHead("DELETE", path, headers, section.has_conditions)
    if is_chunked and (headers["Transfer-Encoding"] != "chunked" or "Content-Length" in headers):
        return None
    length = headers.get(_DECODED_LENGTH if is_chunked else "Content-Length", "")
    if not _LENGTH.fullmatch(length):
        return None
    size_bytes = int(length)
    fits = size_bytes <= body_size_bytes_max or _has_fitting_contents(headers, size_bytes, body_size_bytes_max)
    if not fits or len(body) > (2 * body_size_bytes_max if is_chunked else size_bytes):
        return None
    if "Expect" in headers and (headers["Expect"].lower() != "100-continue" or not size_bytes):
        return None
    return FastHead("PUT", path, headers, section.has_conditions, body, None if is_chunked else size_bytes - len(body))


def _has_fitting_contents(headers: Headers, size_bytes: int, contents_bytes_max: int) -> bool:
    """Return whether only its aws-chunked framing takes a body over the limit, as with a signed stream of 1 MiB."""
    length = headers.get(_DECODED_LENGTH, "")
    if not _LENGTH.fullmatch(length) or int(length) > contents_bytes_max:
        return False
    return size_bytes <= int(length) + FRAMING_SIZE_BYTES_MAX


def chunked_body(data: bytes) -> tuple[bytes, int] | None:
    """Decode the chunked body at the start of these bytes. Return it and its end offset, or None if it is incomplete.

    Raises BodyIncomplete if it has too many chunks, or has chunk extensions or trailers.
    """
    chunks: list[memoryview] = []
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
        chunks.append(memoryview(data)[line.end() : stop])
        at = stop + 2
        if not chunks[-1]:
            return b"".join(chunks), at
    raise BodyIncomplete("the chunks of the body are not plain")
