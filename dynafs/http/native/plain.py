"""Plain reads and writes of the native API."""

import asyncio
import time
from collections.abc import Callable, Mapping
from functools import partial

from dynafs.access import Action
from dynafs.access.session import limit_of
from dynafs.errors import DynafsError, Forbidden, NameInvalid, NotFound, Unauthorized
from dynafs.events.event import Actor
from dynafs.files import FileName, Version
from dynafs.http.access.audit import Sent
from dynafs.http.access.callers import Caller
from dynafs.http.access.permissions import Access
from dynafs.http.access.proxies import Peer
from dynafs.http.common_fields import completed
from dynafs.http.connections.connection import ClientConnection
from dynafs.http.connections.pace import Pace
from dynafs.http.errors import error_parts
from dynafs.http.exchange import Exchange
from dynafs.http.native.files import FileRoutes
from dynafs.http.native.permissions import access_of
from dynafs.http.plain.direct_connection import Respond
from dynafs.http.plain.plain_reads import PlainRead, plain_read
from dynafs.http.plain.plain_writes import PlainWrite, plain_write
from dynafs.http.plain.ready import rendered
from dynafs.http.plain.whole_files import FoundFile, WholeFiles, WholeResponse
from dynafs.http.routing.parameters import file_name
from dynafs.services import Services

_FILES = "/v1/files/"

#: Returns the caller of a request, None when that takes a look at records. Takes method, host and headers. Raises
#: OriginRefused.
FindCaller = Callable[[str, str | None, Mapping[str, str]], Caller | None]


class PlainFiles:
    """Responds to plain requests for files."""

    def __init__(self, services: Services, exchange: Exchange, find_caller: FindCaller) -> None:
        routes = FileRoutes(services)
        self._take_read = WholeFiles(services, NativeReads(services, routes, find_caller), exchange.requests).take
        self._writes = NativeWrites(services, routes, exchange, find_caller)

    def take(self, data: bytes) -> Respond | None:
        """Return what responds to the plain request that these bytes are, None when they are anything else."""
        return self._writes.take(data) if data.startswith(b"PUT ") else self._take_read(data)


class NativeReads:
    """A `PlainApi`."""

    def __init__(self, services: Services, routes: FileRoutes, find_caller: FindCaller) -> None:
        self._services, self._routes, self._find_caller = services, routes, find_caller

    def parse(self, data: bytes) -> PlainRead | None:
        """See `plain_read`."""
        return plain_read(data)

    async def find(self, read: PlainRead, peer: Peer) -> FoundFile | None:
        """Return the file if the caller may read it. Raises DynafsError."""
        caller = self._find_caller(read.method, read.headers["Host"], read.headers)
        if caller is None:
            return None
        try:
            name = file_name(read.path[len(_FILES) :])
        except NameInvalid:
            return None  # the router reports a missing right first
        if self._services.authorizer.is_granted(caller.key, Action.GET_FILE, name.bucket, name.path):
            try:
                found = await self._routes.get_plain(name)
            except NotFound as error:
                if limit_of(caller.key):
                    access = access_of(self._services, caller, peer, read.headers)
                    await access.check_absence(error, Action.GET_FILE, name.bucket, name.path)
                raise
        else:
            found = await self._get_checked(access_of(self._services, caller, peer, read.headers), name)
        return None if found is None else FoundFile(name, found[1], found[0], caller)

    async def _get_checked(self, access: Access, name: FileName) -> tuple[dict[str, str], Version] | None:
        await access.require(Action.GET_FILE, name.bucket, name.path)
        try:
            found = await self._routes.get_plain(name)
        except NotFound as error:
            await access.check_absence(error, Action.GET_FILE, name.bucket, name.path)
            raise
        if found is not None:
            await access.confirm(Action.GET_FILE, name, found[1])
        return found

    def refusal(self, error: DynafsError, read: PlainRead, request_id: str) -> tuple[int, dict[str, str], bytes]:  # noqa: ARG002  of `PlainApi`
        """Return status, fields and body of the response for an error."""
        return error_parts(error)

    def completed(self, fields: Mapping[str, str], request_id: str) -> dict[str, str]:
        """Return the fields of a response with those that all of them have."""
        return completed(fields, request_id)


class NativeWrites:
    """Stores the files of plain writes, without aiohttp's objects."""

    def __init__(self, services: Services, routes: FileRoutes, exchange: Exchange, find_caller: FindCaller) -> None:
        self._settings, self._size_bytes_max = services.settings.http, services.settings.cluster.inline_limit_bytes
        self._services, self._routes, self._exchange, self._find_caller = services, routes, exchange, find_caller

    def take(self, data: bytes) -> Respond | None:
        """Return what responds to the plain write that these bytes are, None when they are anything else."""
        write = plain_write(data)
        return None if write is None or len(write.body) > self._size_bytes_max else partial(self.respond, write)

    async def respond(self, write: PlainWrite, connection: ClientConnection) -> WholeResponse | None:
        """Store the file and return the response; None when the request is refused, or when its caller is not known at
        once. Nothing was stored then."""
        requests, began_s = self._exchange.requests, time.monotonic()
        try:
            caller = self._find_caller("PUT", write.headers["Host"], write.headers)
        except DynafsError:
            caller = None
        if caller is None or self._services.local_nodes.is_founding:
            return None
        sent = Sent(requests.next_id(), caller, connection.address, "PUT", write.path, len(write.body))
        error: DynafsError | None = None
        try:
            status, (fields, body) = 201, await self._store(write, caller, connection)
        except DynafsError as refusal:
            error, (status, fields, body) = refusal, error_parts(refusal)
            if isinstance(refusal, Unauthorized | Forbidden | NameInvalid):
                return None  # the slow path audits refusals, and reports a missing right first
        except asyncio.CancelledError:
            self._exchange.add_write(sent, 0, began_s)
            raise
        except Exception as unexpected:  # noqa: BLE001  it is logged
            failure = requests.add_failure(unexpected, sent.method, sent.path, sent.request_id)
            status, fields, body = error_parts(failure)
        self._exchange.add_write(sent, status, began_s, len(body), error)
        data = rendered(status, completed(fields, sent.request_id), body, is_head=False)
        assert data is not None, "a field of a response of ours is not printable"
        return WholeResponse(data)

    async def _store(
        self, write: PlainWrite, caller: Caller, connection: ClientConnection
    ) -> tuple[dict[str, str], bytes]:
        """Store the file; return the fields and the body of the response. Raises DynafsError."""
        name = file_name(write.path[len(_FILES) :])
        creates_bucket = True
        if not self._services.authorizer.is_granted(caller.key, Action.PUT_FILE, name.bucket, name.path):
            access = access_of(self._services, caller, connection, write.headers)
            await access.require(Action.PUT_FILE, name.bucket, name.path)
            creates_bucket = await access.may_create_bucket(name)
        client = Pace(caller.share(connection.address), self._settings)

        def actor() -> Actor:
            return access_of(self._services, caller, connection, write.headers).actor()

        return await self._routes.put_plain(
            name, write.headers, write.body, client, actor, creates_bucket=creates_bucket
        )
