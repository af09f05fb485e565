"""Files for plain reads that a node sends in one piece: from the request to the bytes of the response, without
aiohttp's objects."""

import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Generic, NamedTuple, Protocol, TypeVar

import msgspec

from dynafs.admission.reservation import Reservation
from dynafs.errors import DynafsError, RangeNotSatisfiable
from dynafs.files import FileName, Version
from dynafs.files.conditions import Conditions, Validators, needs_contents
from dynafs.files.ranges import ByteRange, parse_ranges
from dynafs.http.access.audit import is_refusal
from dynafs.http.access.callers import Caller
from dynafs.http.access.proxies import Peer
from dynafs.http.connections.connection import ClientConnection
from dynafs.http.connections.outflow import Outflow
from dynafs.http.failures import count_failed_request
from dynafs.http.plain.plain_reads import PlainRead
from dynafs.http.plain.ready import ReadyResponse, rendered
from dynafs.http.request_log import RequestLog
from dynafs.http.responses import not_modified_fields
from dynafs.services import Services

Read = TypeVar("Read", bound=PlainRead)


class Chunk(NamedTuple):
    """At most a chunk's length of a file, in memory that is reserved until `client` has read it."""

    parts: Sequence[memoryview]
    reservation: Reservation
    client: Outflow

    @property
    def size_bytes(self) -> int:
        """Size of all parts."""
        return sum(map(len, self.parts))


class WholeResponse(msgspec.Struct, frozen=True):
    """A response that is complete before it is sent. chunk: the rest of the body, if it is not in `data`."""

    data: bytes
    chunk: Chunk | None = None


class FoundFile(msgspec.Struct, frozen=True):
    """The file of a plain read. fields: of the response, without its length. whole_fields: further ones, unless the
    response has only a part of the file. preconditions: of the request, in terms of stored ETags."""

    name: FileName
    version: Version
    fields: dict[str, str]
    caller: Caller
    preconditions: Conditions | None
    whole_fields: Mapping[str, str] = {}


class PlainApi(Protocol[Read]):
    """What differs between the APIs of a node."""

    def parse(self, data: bytes) -> Read | None:
        """Return the plain read that these bytes are, None when they are, or may be, anything else."""
        ...

    async def find(self, read: Read, peer: Peer) -> FoundFile | ReadyResponse | None:
        """Return the file, or the response to a listing; None for the general way. Raises DynafsError."""
        ...

    def refusal(self, error: DynafsError, read: PlainRead, request_id: str, /) -> tuple[int, dict[str, str], bytes]:
        """Return status, fields and body of the response for an error."""
        ...

    def completed(self, fields: Mapping[str, str], request_id: str) -> dict[str, str]:
        """Return the fields of a response with those that all of them have."""
        ...


class WholeFiles(Generic[Read]):
    """Responds to plain reads of files that are in their records, and of files and ranges no longer than a chunk."""

    def __init__(self, services: Services, api: PlainApi[Read], requests: RequestLog) -> None:
        self._files, self._settings = services.gateway, services.settings.http
        self._api, self._requests = api, requests

    def take(self, data: bytes) -> Callable[[ClientConnection], Awaitable[WholeResponse | None]] | None:
        """Return what responds to the plain read that these bytes are, None when they are anything else."""
        read = self._api.parse(data)
        return None if read is None else partial(self.respond, read)

    async def respond(self, read: Read, connection: ClientConnection) -> WholeResponse | None:
        """Return the response; None when the request's headers matter for it, when it is refused, and when its body is
        longer than a chunk or in encrypted chunks."""
        requests, method, path = self._requests, read.method, read.path
        began_s, request_id, is_head = time.monotonic(), requests.next_id(), method == "HEAD"
        try:
            found = await self._find(read, connection)
            if found is None:
                return None
            status, fields, body = found
        except DynafsError as error:
            status, fields, body = self._api.refusal(error, read, request_id)
            if is_refusal(status, error):
                return None  # the general way adds refusals to the audit log
            count_failed_request(method, status, error, read.kind)
        except Exception as error:  # noqa: BLE001  it is logged
            failure = requests.add_failure(error, method, path, request_id, read.kind)
            status, fields, body = self._api.refusal(failure, read, request_id)
        chunk, inline = (body, b"") if isinstance(body, Chunk) else (None, body)
        data = rendered(status, self._api.completed(fields, request_id) | read.page_fields, inline, is_head=is_head)
        if data is not None:
            sent_bytes = 0 if is_head else len(inline) if chunk is None else chunk.size_bytes
            requests.add_response(method, path, request_id, status, began_s, 0, sent_bytes, read.kind)
            return WholeResponse(data, chunk)
        if chunk is not None:
            chunk.reservation.release()
        return None

    async def _find(self, read: Read, connection: ClientConnection) -> tuple[int, dict[str, str], bytes | Chunk] | None:
        """Return the status, the fields and the body of the response, None as `respond` does."""
        found = await self._api.find(read, connection)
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
        fields["Content-Length"] = str(stop - start)
        if read.method == "HEAD":
            return status, fields, b""
        if version.inline is not None and version.envelope is None:
            return status, fields, version.inline[start:stop]
        if version.inline is not None:
            download = await self._files.open(name, version, [(start, stop)])
            return status, fields, b"".join([piece.data async for piece in download.pieces()])
        client = Outflow(connection, found.caller.share(connection.address), self._settings, name)
        loaded = await self._files.read_whole(name, version, client, wanted)
        return None if loaded is None else (status, fields, Chunk(*loaded, client))


def _only_range(read: PlainRead, size_bytes: int) -> ByteRange | None:
    """Return the range of a GET that asks for one range in the file; None otherwise, where the APIs differ."""
    try:
        ranges = parse_ranges(read.headers["Range"], size_bytes)
    except RangeNotSatisfiable:
        return None
    return ranges[0] if read.method == "GET" and ranges is not None and len(ranges) == 1 else None
