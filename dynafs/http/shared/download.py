"""Downloads: the response to a GET or HEAD of a version, for every API."""

import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import closing
from functools import partial
from secrets import token_hex
from typing import NamedTuple

from aiohttp import web

from dynafs.config import HttpSettings
from dynafs.core.files import FileName, Version
from dynafs.core.files.conditions import Conditions, Validators, needs_contents, select_ranges
from dynafs.core.files.layout import SLICE_SIZE_BYTES
from dynafs.core.files.ranges import ByteRange
from dynafs.http.connections.feeder import Feeder
from dynafs.http.connections.outflow import Outflow
from dynafs.http.connections.outlet import Data
from dynafs.http.fast_path.loaded_body import LoadedBody
from dynafs.http.fast_path.request import FastRequest
from dynafs.http.pipeline.ready import ReadyResponse
from dynafs.http.pipeline.request import GeneralPathNeeded, Request
from dynafs.http.responses import not_modified_fields, part_headers
from dynafs.objects.gateway import FileGateway

#: Beside this many downloads, another one begins paced: most of them are slow, and would drop their first slices.
CROWD_COUNT = 128
#: The same beside this many that are known to be slow.
SLOW_CROWD_COUNT = 12

#: An API's choice among the ranges that a request selects. No ranges stand for the whole file.
RangeRule = Callable[[Sequence[ByteRange]], Sequence[ByteRange]]


def single_range(ranges: Sequence[ByteRange]) -> Sequence[ByteRange]:
    """The rule of Amazon S3, which sends the whole file for several ranges."""
    return ranges if len(ranges) == 1 else ()


class _Multipart(NamedTuple):
    """The multipart frame of several ranges (RFC 9110 section 14.6): a head for each, and a tail."""

    content_type: str
    heads: list[bytes]
    tail: bytes


class Sender:
    """Sends parts of files. Each API has its own, so a crowd of downloads is counted for each API separately."""

    def __init__(self, files: FileGateway, settings: HttpSettings) -> None:
        self._files = files
        self._settings = settings
        self._feeders: set[Feeder] = set()

    def _has_crowd(self) -> bool:
        return len(self._feeders) >= CROWD_COUNT or sum(one.is_slow for one in self._feeders) >= SLOW_CROWD_COUNT

    async def respond(
        self,
        request: Request,
        name: FileName,
        version: Version,
        fields: dict[str, str],
        conditions: Conditions | None,
        rule: RangeRule = tuple,
        customer_key: bytes | None = None,
    ) -> web.StreamResponse:
        """Answer a GET or HEAD with 200, 206 or 304.

        fields: the headers that a response with the whole object would have, without Content-Length.
        Raises PreconditionFailed, RangeNotSatisfiable, and the errors of `send`.
        """
        ranges: Sequence[ByteRange] = ()
        if conditions is not None:
            current = Validators(version.etag, version.modified_ms // 1000)
            now_s = time.time()
            if not needs_contents(conditions, current, now_s):
                return ReadyResponse(304, not_modified_fields(fields))
            ranges = select_ranges(conditions, current, version.size_bytes, now_s) or ()
        ranges = rule(ranges)
        if len(ranges) == 1:
            fields["Content-Range"] = ranges[0].content_range(version.size_bytes)
        return await self.send(request, name, version, 206 if ranges else 200, fields, ranges, customer_key)

    async def send(
        self,
        request: Request,
        name: FileName,
        version: Version,
        status: int,
        fields: dict[str, str],
        ranges: Sequence[ByteRange] = (),
        customer_key: bytes | None = None,
    ) -> web.StreamResponse:
        """Send the whole file, one range, or several as multipart/byteranges. A HEAD may have one range at most."""
        if status < 400:  # not the error page of a website
            request.subject.version = version
        if len(ranges) <= 1:
            start, stop = ranges[0] if ranges else (0, version.size_bytes)
            if request.method == "HEAD":
                return ReadyResponse(status, {**fields, "Content-Length": str(stop - start)})
            if version.inline is not None and version.envelope is None:
                return ReadyResponse(status, fields, version.inline[start:stop])
            if isinstance(request, FastRequest) and customer_key is None:
                return await self._send_whole(request, name, version, status, fields, ranges[0] if ranges else None)
        request = request.general
        ranges = ranges or [ByteRange(0, version.size_bytes)]
        response = web.StreamResponse(status=status, headers=fields)
        frame = _frame(version, ranges, part_headers(response.headers)) if len(ranges) > 1 else None
        size_bytes = sum(stop - start for start, stop in ranges)
        if frame is not None:
            response.headers["Content-Type"] = frame.content_type
            size_bytes += sum(map(len, frame.heads)) + len(frame.tail)
        response.content_length = size_bytes
        outflow = Outflow.of(request, self._settings, name)
        feeder = Feeder(outflow, version, ranges)
        is_in_crowd = size_bytes > SLICE_SIZE_BYTES and self._has_crowd()
        open_feeder = feeder.open_paced if is_in_crowd else feeder.open
        self._feeders.add(feeder)
        try:
            await open_feeder(lambda first: self._files.open(name, version, first, outflow, customer_key))
            with closing(feeder):
                if frame is None:
                    take_turn = partial(outflow.take_turn, request)
                    write_body = partial(feeder.send, take_turn, request.recheck)
                    return await outflow.respond(request, response, write_body)
                return await outflow.send(request, response, _framed(feeder, frame))
        finally:
            self._feeders.remove(feeder)

    async def _send_whole(
        self,
        request: FastRequest,
        name: FileName,
        version: Version,
        status: int,
        fields: dict[str, str],
        wanted: ByteRange | None,
    ) -> ReadyResponse:
        """Load a file or a range in one piece, and send it. Raises GeneralPathNeeded if it has to be streamed."""
        start, stop = wanted or (0, version.size_bytes)
        if version.inline is not None:  # it is encrypted, and a download decrypts it
            download = await self._files.open(name, version, [(start, stop)])
            return ReadyResponse(status, fields, b"".join([piece.data async for piece in download.pieces()]))
        outflow = Outflow.of(request, self._settings, name)
        loaded = await self._files.read_whole(name, version, outflow, wanted)
        if loaded is None:
            raise GeneralPathNeeded
        head = ReadyResponse(status, {**fields, "Content-Length": str(stop - start)})
        await request.send_loaded(head, LoadedBody(*loaded, outflow, self._files, name, version, start, stop))
        return head


async def _framed(feeder: Feeder, frame: _Multipart) -> AsyncIterator[Data]:
    """Yield the data of several ranges in their multipart frame."""
    begun = -1
    async for number, data in feeder.pieces():
        if number > begun:
            begun = number
            yield frame.heads[number]
        yield data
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
