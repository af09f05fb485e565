"""Downloads: streams of chunks as bodies of responses."""

from collections.abc import AsyncIterator, Sequence
from secrets import token_hex
from typing import NamedTuple

from aiohttp import web

from dynafs.config import HttpSettings
from dynafs.contents.download import Download
from dynafs.files import FileName, Version
from dynafs.files.ranges import ByteRange
from dynafs.gateway import FileGateway
from dynafs.http.connections.outflow import Data, Outflow
from dynafs.http.responses import part_headers


class _Multipart(NamedTuple):
    """The multipart frame of several ranges (RFC 9110 section 14.6): a head for each, and a tail."""

    content_type: str
    heads: list[bytes]
    tail: bytes


class Sender:
    """Sends parts of files. One per node."""

    def __init__(self, files: FileGateway, settings: HttpSettings) -> None:
        self._files, self._settings = files, settings

    async def send(
        self,
        request: web.BaseRequest,
        name: FileName,
        version: Version,
        ranges: Sequence[ByteRange],
        response: web.StreamResponse,
        customer_key: bytes | None = None,
    ) -> web.StreamResponse:
        """Send one range as the body of the response, or several as multipart/byteranges. Every chunk is read once."""
        frame = _frame(version, ranges, part_headers(response.headers)) if len(ranges) > 1 else None
        size_bytes = sum(stop - start for start, stop in ranges)
        if frame is not None:
            response.headers["Content-Type"] = frame.content_type
            size_bytes += sum(map(len, frame.heads)) + len(frame.tail)
        response.content_length = size_bytes
        outflow = Outflow.of(request, self._settings, name)
        download = await self._files.open(name, version, ranges, outflow, customer_key)
        try:
            return await outflow.send(request, response, _framed(download, frame), download)
        finally:
            download.close()


async def _framed(download: Download, frame: _Multipart | None) -> AsyncIterator[Data]:
    """Yield the data of a download, in the multipart frame if there is one."""
    begun = -1
    async for number, data in download.pieces():
        if frame is not None and number > begun:
            begun = number
            yield frame.heads[number]
        yield data
    if frame is not None:
        yield frame.tail


async def whole(body: Data) -> AsyncIterator[Data]:
    """Yield a body that is complete."""
    yield body


def _frame(version: Version, ranges: Sequence[ByteRange], described: str) -> _Multipart:
    boundary = token_hex(16)
    heads = [
        f"\r\n--{boundary}\r\n{described}Content-Range: {one.content_range(version.size_bytes)}\r\n\r\n".encode()
        for one in ranges
    ]
    return _Multipart(f"multipart/byteranges; boundary={boundary}", heads, f"\r\n--{boundary}--\r\n".encode())
