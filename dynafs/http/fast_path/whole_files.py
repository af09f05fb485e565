"""Builds the responses to GET and HEAD requests on the fast path, which bypasses aiohttp's parser and objects.

`DirectConnection` offers incoming bytes to `WholeFiles` and sends the result. An adapter for the S3 or the native API
parses the request and looks up the object. This module evaluates preconditions and ranges, and loads the whole body
into memory. The body must be inline (stored with the object's metadata) or no longer than one storage chunk.

Every step can decline by returning None. The request then starts over on the general path, through aiohttp.
Here, "fields" are HTTP headers, and a "record" is the request's log entry.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import Generic, Protocol, TypeVar

import msgspec

from dynafs.core.files import FileName, Version
from dynafs.core.files.conditions import Conditions, Validators, needs_contents
from dynafs.core.files.ranges import ByteRange, parse_ranges
from dynafs.errors import DynafsError, RangeNotSatisfiable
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
    """A response that is fully in memory before it is sent.

    data: the serialized status line, headers and inline body, if any.
    """

    data: bytes


class ChunkResponse(WholeResponse, frozen=True):
    """A response whose body was loaded from chunks, and is sent after the headers in `data`.

    chunk: the body, with the memory reserved for it.
    record: the request's log entry, still unfinished because the client may not accept the whole body.
    requests: the log to which the sender must add `record` afterwards.
    """

    chunk: LoadedBody
    record: RequestRecord
    requests: RequestLog


class FoundFile(msgspec.Struct, frozen=True):
    """The object that an API has looked up for a read.

    fields: the response headers, without Content-Length.
    preconditions: the request's If-* headers, in terms of stored ETags.
    whole_fields: headers that are sent only with the whole object, such as its checksum.
    """

    name: FileName
    version: Version
    fields: dict[str, str]
    caller: Caller
    preconditions: Conditions | None
    whole_fields: Mapping[str, str] = {}


class FastPathApi(Protocol[Read]):
    """The steps of a fast-path read that differ between the S3 API and the native API."""

    dialect: Dialect

    def parse(self, data: bytes) -> Read | None:
        """Parse received bytes as one read; return None unless they are certainly one that suits the fast path."""
        ...

    async def find(self, read: Read, record: RequestRecord) -> FoundFile | ReadyResponse | None:
        """Authorize a read, and return its object or a finished listing; None leaves it to the general path.

        record: the request's log entry, whose subject and caller this fills in.

        Raises DynafsError.
        """
        ...

    def refusal(self, error: DynafsError, read: Read, request_id: str, /) -> tuple[int, dict[str, str], bytes]:
        """Return the status, headers and body of the response that reports an error."""
        ...

    def completed(self, fields: Mapping[str, str], request_id: str) -> dict[str, str]:
        """Return `fields` plus the headers that every response of this API carries."""
        ...


class WholeFiles(Generic[Read]):
    """Serves one API's reads of inline objects, and of objects and ranges no longer than a chunk."""

    def __init__(self, services: Services, api: FastPathApi[Read], requests: RequestLog) -> None:
        self._files = services.gateway
        self._settings = services.settings.http
        self._api = api
        self._requests = requests

    def take(self, data: bytes) -> Callable[[ClientConnection], Awaitable[WholeResponse | None]] | None:
        """Return a handler for the request in `data` if it is a fast-path read, and None otherwise."""
        read = self._api.parse(data)
        # Video players ask for open-ended ranges, of objects that would be declined only after a quorum read.
        if read is None or ("Range" in read.headers and read.headers["Range"].endswith("-")):
            return None
        return partial(self.respond, read)

    async def respond(self, read: Read, connection: ClientConnection) -> WholeResponse | None:
        """Carry out a read and build its response, which may report an error.

        Returns None to leave the request to the general path: if the API declines it, if it is denied or throttled,
        if its range or a response header is unusual, or if the body has to be streamed.
        """
        api = self._api
        requests = self._requests
        method = read.method
        began_s = time.monotonic()
        request_id = requests.next_id()
        is_head = method == "HEAD"
        record = RequestRecord(
            request_id, api.dialect, connection, method, read.path, read.headers, Subject(), began_s, read.kind
        )
        try:
            found = await self._find(read, record, connection)
            if found is None:
                if connection.transport is None:  # the client is gone, so the general path will not log the request
                    requests.add_abandoned(record)
                return None
            status, fields, body = found
        except DynafsError as error:
            status, fields, body = api.refusal(with_bucket(error, record.subject), read, request_id)
            if is_refusal(status, error) and connection.transport is not None:
                return None  # the general path slows down clients that guess access keys
            count_failed_request(method, status, error, read.kind)
            record.error = error
        except asyncio.CancelledError:
            requests.add_abandoned(record)
            raise
        except Exception as error:  # noqa: BLE001  it is logged
            record.error = requests.add_failure(error, record)
            status, fields, body = api.refusal(record.error, read, request_id)
        chunk, inline = (body, b"") if isinstance(body, LoadedBody) else (None, body)
        fields = api.completed(fields, request_id) | read.page_fields  # the latter are CORS headers
        data = rendered(status, fields, inline, is_head=is_head)
        if data is None:  # a header has an unprintable character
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
        """Look up the object, apply preconditions and the range, and load the body.

        Returns the response's status, headers and body, or None to leave the request to the general path.
        """
        found = await self._api.find(read, record)
        if found is None:
            return None
        if not isinstance(found, FoundFile):
            return found.status, dict(found.fields), found.body
        name = found.name
        version = found.version
        fields = found.fields
        if found.preconditions is not None:
            current = Validators(version.etag, version.modified_ms // 1000)
            if not needs_contents(found.preconditions, current, time.time()):
                return 304, not_modified_fields(fields), b""
        status = 200
        wanted = None
        start = 0
        stop = version.size_bytes
        if "Range" in read.headers:
            wanted = _only_range(read, version.size_bytes)
            if wanted is None:
                return None
            status = 206
            fields["Content-Range"] = wanted.content_range(version.size_bytes)
            start, stop = wanted
        if found.whole_fields and stop - start == version.size_bytes:
            fields = {**found.whole_fields, **fields}
        record.subject.version = version
        fields["Content-Length"] = str(stop - start)
        if read.method == "HEAD":
            return status, fields, b""
        if version.inline is not None and version.envelope is None:
            return status, fields, version.inline[start:stop]
        if version.inline is not None:  # it is encrypted, and a download decrypts it
            download = await self._files.open(name, version, [(start, stop)])
            plaintext = [piece.data async for piece in download.pieces()]
            return status, fields, b"".join(plaintext)
        client = Outflow(connection, connection.ticket.client, self._settings, read.headers, name)
        loaded = await self._files.read_whole(name, version, client, wanted)
        return loaded and (status, fields, LoadedBody(*loaded, client, self._files, name, version, start, stop))


def _only_range(read: FastPathRead, size_bytes: int) -> ByteRange | None:
    """Return the range of a GET that asks for exactly one satisfiable range.

    Returns None for any other use of the Range header, since the APIs treat those differently.
    """
    try:
        ranges = parse_ranges(read.headers["Range"], size_bytes)
    except RangeNotSatisfiable:
        return None
    return ranges[0] if read.method == "GET" and ranges is not None and len(ranges) == 1 else None
