"""Parser for multipart/form-data (RFC 7578) that streams the files.

Problem: a parser that does not wait while it has bytes holds the event loop for as long as a client likes.

Rule: the body is parsed in slices of SLICE_SIZE_BYTES, and the event loop gets a turn after each. What no form needs is
bounded: how many fields there are, the headers of a part, and what stands before the first part and behind the last.

Alternatives: aiohttp's own reader takes line after line out of its buffer without a turn, one per line of a preamble.

Tested: tests/http/shared/test_forms.py.
"""

import asyncio
from collections.abc import AsyncIterator
from typing import NamedTuple

from multidict import CIMultiDict
from multipart import MultipartError, MultipartSegment, PushMultipartParser

from dynafs.errors import RequestInvalid
from dynafs.http.headers.disposition import field_of, filename_of

SLICE_SIZE_BYTES = 64 << 10
#: Before the first part, between two parts (headers too), and behind the last.
OUTSIDE_SIZE_BYTES_MAX = 64 << 10
HEADER_LINE_SIZE_BYTES_MAX = 8 << 10
HEADER_LINES_MAX = 40
HEADERS_SIZE_BYTES_MAX = 16 << 10
#: Limits of fields without a file, which are skipped.
FIELDS_MAX = 100
FIELD_SIZE_BYTES_MAX = 64 << 10

_END = object()


class FilePart(NamedTuple):
    """A file in a form.

    filename: the name as the client has given it, which is never empty.
    headers: the part's headers, without Content-Disposition.
    """

    filename: str
    headers: CIMultiDict[str]


class Field(NamedTuple):
    """A part of a form, whether or not it is a file.

    filename: the file name, which may be empty, or None if the part has none.
    headers: the part's headers, without Content-Disposition.
    """

    name: str
    filename: str | None
    headers: CIMultiDict[str]


class Form:
    """The parts of a form, one after the other: `next_file` or `next_field`, then `pieces`."""

    def __init__(self, boundary: str, body: AsyncIterator[bytes], file_fields_max: int) -> None:
        """Prepare to parse a form from a stream of bytes.

        file_fields_max: how many file fields the form may have, including those that were left empty.
        """
        self._file_fields_max = file_fields_max
        parser = PushMultipartParser(
            boundary, max_header_size=HEADER_LINE_SIZE_BYTES_MAX, max_header_count=HEADER_LINES_MAX
        )
        self._events = _parse(body, parser)
        #: whether the parser is inside a part
        self._is_inside = False
        self._field_count = self._file_field_count = 0

    async def next_file(self) -> FilePart | None:
        """Skip the rest of the current file and return the next one, or None at the end of the form.

        Raises RequestInvalid, and any error from reading the body.
        """
        while (field := await self.next_field()) is not None:
            self._count(is_file=field.filename is not None)
            if field.filename:
                return FilePart(field.filename, field.headers)
            await self._skip(field.filename, field.headers)
        return None

    async def next_field(self) -> Field | None:
        """Return the next part, None at the end; what is left of the one before is skipped. Raises like `next_file`."""
        async for _ in self.pieces():
            pass
        segment = await self._next_event()
        if segment is _END:
            return None
        assert isinstance(segment, MultipartSegment)
        headers = _headers_of(segment)
        disposition = headers.pop("Content-Disposition")
        return Field(field_of(disposition), filename_of(disposition), headers)

    def _count(self, *, is_file: bool) -> None:
        if is_file:
            self._file_field_count += 1
            if self._file_field_count > self._file_fields_max:
                raise RequestInvalid("body", f"at most {self._file_fields_max} files in one form")
        else:
            self._field_count += 1
            if self._field_count > FIELDS_MAX:
                raise RequestInvalid("body", f"at most {FIELDS_MAX} fields without a file in one form")

    async def _skip(self, filename: str | None, headers: CIMultiDict[str]) -> None:
        """Skip a plain field, or an empty file field: browsers send that without a name or contents."""
        if headers.get("Content-Type", "").lower().startswith("multipart/"):
            raise RequestInvalid("body", "nested multipart is not supported; send each file as a part of the form")
        size_bytes = 0
        async for piece in self.pieces():
            size_bytes += len(piece)
            if filename is not None:
                raise RequestInvalid("filename", "a file that has contents needs a name")
            if size_bytes > FIELD_SIZE_BYTES_MAX:
                raise RequestInvalid("body", f"a form field without a filename exceeds {FIELD_SIZE_BYTES_MAX} bytes")

    async def pieces(self) -> AsyncIterator[bytes]:
        """Yield the contents of the present part."""
        while self._is_inside:
            event = await self._next_event()
            if event is not None:
                assert isinstance(event, bytes)
                yield event

    async def _next_event(self) -> object:
        try:
            event = await anext(self._events, _END)
        except MultipartError as error:
            raise RequestInvalid("body", f"not valid multipart/form-data: {error.args[0]}") from None
        self._is_inside = event is not None and event is not _END
        return event


async def _parse(
    body: AsyncIterator[bytes], parser: PushMultipartParser
) -> AsyncIterator[MultipartSegment | bytes | None]:
    """Yield a segment, then its bytes, and then None for each part of a form.

    This is not a method, because it would then be in a reference cycle with its form. That would keep the last piece in
    memory if a body is not read to its end.
    """
    is_inside = False
    outside_bytes = 0
    async for piece in body:
        for start in range(0, len(piece), SLICE_SIZE_BYTES):
            part = piece[start : start + SLICE_SIZE_BYTES]
            outside_bytes += len(part)
            for event in parser.parse(part):
                is_inside = event is not None
                outside_bytes = 0
                yield event
            if is_inside:
                outside_bytes = 0
            elif outside_bytes > OUTSIDE_SIZE_BYTES_MAX:
                raise RequestInvalid("body", f"more than {OUTSIDE_SIZE_BYTES_MAX} bytes outside of the form's parts")
            await asyncio.sleep(0)
    parser.close()


def _headers_of(segment: MultipartSegment) -> CIMultiDict[str]:
    headers = CIMultiDict(segment.headerlist)
    if sum(len(name) + len(value) for name, value in segment.headerlist) > HEADERS_SIZE_BYTES_MAX:
        raise RequestInvalid("body", f"the headers of a part exceed {HEADERS_SIZE_BYTES_MAX} bytes")
    for name, _ in segment.headerlist:
        if len(headers.getall(name)) > 1:
            raise RequestInvalid(name, "given twice in one part of the form")
    return headers
