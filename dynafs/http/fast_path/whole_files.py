"""Files for fast-path reads that a node sends in one piece: from the request to the bytes of the response, without
aiohttp's objects."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import Generic, Protocol, TypeVar

import msgspec

from dynafs.errors import DynafsError, RangeNotSatisfiable
from dynafs.files import FileName, Version
from dynafs.files.conditions import Conditions, Validators, needs_contents
from dynafs.files.ranges import ByteRange, parse_ranges
from dynafs.http.access.callers import Caller
from dynafs.http.bucket_errors import with_bucket
from dynafs.http.connections.connection import ClientConnection
from dynafs.http.connections.outflow import Outflow
from dynafs.http.dialect import Dialect
from dynafs.http.failures import count_failed_request
from dynafs.http.fast_path.loaded_body import LoadedBody
from dynafs.http.fast_path.reads import FastPathRead
from dynafs.http.fast_path.ready import ReadyResponse, rendered
from dynafs.http.recording.record import RequestRecord, Subject, is_refusal
from dynafs.http.request_log import RequestLog
from dynafs.http.responses import not_modified_fields
from dynafs.services import Services

Read = TypeVar("Read", bound=FastPathRead)


class WholeResponse(msgspec.Struct, frozen=True):
    """A response that is complete before it is sent."""

    data: bytes


class ChunkResponse(WholeResponse, frozen=True):
    """One whose body follows `data`. The client may not take all of it, so the sender adds `record` to `requests`."""

    chunk: LoadedBody
    record: RequestRecord
    requests: RequestLog


class FoundFile(msgspec.Struct, frozen=True):
    """The file of a fast-path read. fields: of the response, without its length. whole_fields: further ones, unless the
    response has only a part of the file. preconditions: of the request, in terms of stored ETags."""

    name: FileName
    version: Version
    fields: dict[str, str]
    caller: Caller
    preconditions: Conditions | None
    whole_fields: Mapping[str, str] = {}


class FastPathApi(Protocol[Read]):
    """What differs between the APIs of a node."""

    dialect: Dialect

    def parse(self, data: bytes) -> Read | None:
        """Return the fast-path read that these bytes are, None when they are, or may be, anything else."""
        ...

    async def find(self, read: Read, record: RequestRecord) -> FoundFile | ReadyResponse | None:
        """Return the file, or the response to a listing; None for the general way. Fill in the record's subject and
        caller. Raises DynafsError."""
        ...

    def refusal(self, error: DynafsError, read: Read, request_id: str, /) -> tuple[int, dict[str, str], bytes]:
        """Return status, fields and body of the response for an error."""
        ...

    def completed(self, fields: Mapping[str, str], request_id: str) -> dict[str, str]:
        """Return the fields of a response with those that all of them have."""
        ...


class WholeFiles(Generic[Read]):
    """Responds to fast-path reads of files that are in their records, and of files and ranges no longer than a
    chunk."""

    def __init__(self, services: Services, api: FastPathApi[Read], requests: RequestLog) -> None:
        self._files, self._settings = services.gateway, services.settings.http
        self._api, self._requests = api, requests

    def take(self, data: bytes) -> Callable[[ClientConnection], Awaitable[WholeResponse | None]] | None:
        """Return what responds to the fast-path read that these bytes are, None when they are anything else."""
        read = self._api.parse(data)
        return None if read is None else partial(self.respond, read)

    async def respond(self, read: Read, connection: ClientConnection) -> WholeResponse | None:
        """Return the response; None when the request's headers matter for it, when it is refused, and when its body is
        longer than a chunk or in encrypted chunks."""
        api, requests, method = self._api, self._requests, read.method
        began_s, request_id, is_head = time.monotonic(), requests.next_id(), method == "HEAD"
        record = RequestRecord(
            request_id, api.dialect, connection, method, read.path, read.headers, Subject(), began_s, read.kind
        )
        try:
            found = await self._find(read, record, connection)
            if found is None:
                if connection.transport is None:  # the general way will not see it
                    requests.add_abandoned(record)
                return None
            status, fields, body = found
        except DynafsError as error:
            status, fields, body = api.refusal(with_bucket(error, record.subject), read, request_id)
            if is_refusal(status, error) and connection.transport is not None:
                return None  # the general way slows down those who guess keys
            count_failed_request(method, status, error, read.kind)
            record.error = error
        except asyncio.CancelledError:
            requests.add_abandoned(record)
            raise
        except Exception as error:  # noqa: BLE001  it is logged
            record.error = requests.add_failure(error, record)
            status, fields, body = api.refusal(record.error, read, request_id)
        chunk, inline = (body, b"") if isinstance(body, LoadedBody) else (None, body)
        data = rendered(status, api.completed(fields, request_id) | read.page_fields, inline, is_head=is_head)
        if data is None:
            if chunk is not None:
                chunk.reservation.release()
            return None
        record.status = status
        if chunk is not None:
            record.sent_bytes = chunk.size_bytes
            return ChunkResponse(data, chunk, record, requests)
        record.sent_bytes = 0 if is_head else len(inline)
        requests.add(record)
        return WholeResponse(data)

    async def _find(
        self, read: Read, record: RequestRecord, connection: ClientConnection
    ) -> tuple[int, dict[str, str], bytes | LoadedBody] | None:
        """Return the status, the fields and the body of the response, None as `respond` does."""
        found = await self._api.find(read, record)
        if found is None:
            return None
        if not isinstance(found, FoundFile):
            return found.status, dict(found.fields), found.body
        name, version, fields = found.name, found.version, found.fields
        if found.preconditions is not None:
            current = Validators(version.etag, version.modified_ms // 1000)
            if not needs_contents(found.preconditions, current, time.time()):
                return 304, not_modified_fields(fields), b""
        status, wanted = 200, None
        start, stop = 0, version.size_bytes
        if "Range" in read.headers:
            if (wanted := _only_range(read, version.size_bytes)) is None:
                return None
            status, fields["Content-Range"] = 206, wanted.content_range(version.size_bytes)
            start, stop = wanted
        if found.whole_fields and stop - start == version.size_bytes:
            fields = {**found.whole_fields, **fields}
        record.subject.version = version
        fields["Content-Length"] = str(stop - start)
        if read.method == "HEAD":
            return status, fields, b""
        if version.inline is not None and version.envelope is None:
            return status, fields, version.inline[start:stop]
        if version.inline is not None:
            download = await self._files.open(name, version, [(start, stop)])
            return status, fields, b"".join([piece.data async for piece in download.pieces()])
        client = Outflow(connection, connection.ticket.client, self._settings, read.headers, name)
        loaded = await self._files.read_whole(name, version, client, wanted)
        return loaded and (status, fields, LoadedBody(*loaded, client, self._files, name, version, start, stop))


def _only_range(read: FastPathRead, size_bytes: int) -> ByteRange | None:
    """Return the range of a GET that asks for one range in the file; None otherwise, where the APIs differ."""
    try:
        ranges = parse_ranges(read.headers["Range"], size_bytes)
    except RangeNotSatisfiable:
        return None
    return ranges[0] if read.method == "GET" and ranges is not None and len(ranges) == 1 else None
