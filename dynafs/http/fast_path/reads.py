"""Fast-path reads: a GET or HEAD that comes in one piece of data.

Problem: a parser for everything that HTTP allows, in pieces of any size, costs more than reading a small file does.

Rule: what `parse_native_read` accepts has the same meaning for aiohttp's parser, which gets everything else. Header
lines of a client repeat byte for byte, so what was parsed of them is kept. Those of S3 clients do not if they have the
signature. It depends on nothing but these bytes: access is checked for every request.

Tested: by properties against aiohttp's parser, and by responses of connections that get the same request in one piece
and in two.
"""

import re
from functools import partial

from dynafs.api.headers import SESSION
from dynafs.http.fast_path.header_section import (
    FRAMING_FIELDS,
    KEPT_SIZE_BYTES_MAX,
    FastHead,
    SectionParser,
)
from dynafs.http.headers.fields import CHECKED_FIELDS

#: The target and the rest of a request line for a file.
FILE_LINE = rb"(/v1/files/[A-Za-z0-9._-]+/[A-Za-z0-9._~!$&'()*+,;=:@%/-]+) HTTP/1\.1\r\n"
_LINE = re.compile(rb"(GET|HEAD) " + FILE_LINE)
#: The same for a request of an S3 client, which may have a query.
S3_LINE = rb"(/[A-Za-z0-9._~!$&'()*+,;=:@%/?-]+) HTTP/1\.1\r\n"
_S3_LINE = re.compile(rb"(GET|HEAD) " + S3_LINE)
_LEFT = FRAMING_FIELDS | {"content-encoding", "if-range"}
_NATIVE = SectionParser({*_LEFT, *CHECKED_FIELDS, SESSION})
_S3 = SectionParser(_LEFT)


def _parse(request_line: re.Pattern[bytes], parser: SectionParser, data: bytes, size_bytes_max: int) -> FastHead | None:
    """Return the fast-path read that these bytes are, None when they are, or may be, anything else."""
    line = request_line.match(data) if len(data) <= size_bytes_max else None
    if line is None:
        return None
    lines = data[line.end() :]
    is_repeated = len(lines) <= KEPT_SIZE_BYTES_MAX and b"Signature=" not in lines
    section = parser.parse_repeated(lines) if is_repeated else parser.parse(lines)
    if section is None or section.headers.get("Content-Length", "0") != "0":
        return None
    # Video players ask for open-ended ranges, of objects that would be declined only after a quorum read.
    if section.has_conditions and section.headers.get("Range", "").endswith("-"):
        return None
    return FastHead(line[1].decode(), line[2].decode(), section.headers, section.has_conditions)


parse_native_read = partial(_parse, _LINE, _NATIVE)
parse_s3_read = partial(_parse, _S3_LINE, _S3)
