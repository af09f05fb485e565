"""Fast-path reads and writes of the native API."""

import asyncio
import time
from functools import partial

from dynafs.core.access import Action
from dynafs.core.access.session import limit_of
from dynafs.core.files import FileName, Version
from dynafs.errors import DynafsError, Forbidden, NameInvalid, NotFound, Unauthorized
from dynafs.http.access.callers import Caller, Callers
from dynafs.http.access.origins import Gatekeeper
from dynafs.http.access.permissions import Access
from dynafs.http.bucket_errors import with_bucket
from dynafs.http.common_fields import completed
from dynafs.http.connections.connection import ClientConnection
from dynafs.http.connections.pace import Pace
from dynafs.http.dialect import NATIVE
from dynafs.http.errors import error_parts
from dynafs.http.exchange import Exchange
from dynafs.http.fast_path.direct_connection import Respond
from dynafs.http.fast_path.header_section import head_size_bytes_max
from dynafs.http.fast_path.reads import FastPathRead, parse_native_read
from dynafs.http.fast_path.ready import rendered
from dynafs.http.fast_path.whole_files import FoundFile, WholeFiles, WholeResponse
from dynafs.http.fast_path.writes import FastPathWrite, parse_native_write
from dynafs.http.fields import conditions_of
from dynafs.http.native.files import FileRoutes, with_listing
from dynafs.http.native.permissions import access_of
from dynafs.http.recording.record import RequestRecord, Subject
from dynafs.http.request import OBJECTS
from dynafs.http.routing.parameters import file_name
from dynafs.objects.events.event import Actor
from dynafs.services import Services

_FILES = "/v1/files/"


class FastPathFiles:
    """Responds to fast-path requests for files."""

    def __init__(self, services: Services, exchange: Exchange, gatekeeper: Gatekeeper, callers: Callers) -> None:
        reads = NativeReads(services, exchange, gatekeeper, callers)
        self._reads = WholeFiles(services, reads, exchange.requests)
        self._rates = exchange.rates
        self._writes = NativeWrites(services, exchange, gatekeeper, callers)

    def take(self, data: bytes) -> Respond | None:
        """Return a function that responds to the fast-path request in these bytes.

        Return None if they are anything else, or if rate limits are on.
        """
        if self._rates.is_on:
            return None
        return self._writes.take(data) if data.startswith(b"PUT ") else self._reads.take(data)


class NativeReads:
    """A `FastPathApi`."""

    dialect = NATIVE

    def __init__(self, services: Services, exchange: Exchange, gatekeeper: Gatekeeper, callers: Callers) -> None:
        self._services = services
        self._exchange = exchange
        self._gatekeeper = gatekeeper
        self._callers = callers
        self._routes = FileRoutes(services)
        self._head_size_bytes_max = head_size_bytes_max(services.settings.http)

    def parse(self, data: bytes) -> FastPathRead | None:
        """See `parse_native_read`."""
        return parse_native_read(data, self._head_size_bytes_max)

    async def find(self, read: FastPathRead, record: RequestRecord) -> FoundFile | None:
        """Return the file if the caller may read it. Raises DynafsError."""
        try:
            name = file_name(read.path[len(_FILES) :])
        except NameInvalid:
            return None  # the router reports a missing right first
        record.subject = Subject("GetObject" if read.method == "GET" else "HeadObject", name.bucket, name.path)
        self._gatekeeper.check(read.method, read.headers["Host"], read.headers)
        record.caller = caller = await self._callers.find(read.method, read.path, "", read.headers)
        if (turn := self._exchange.begin(caller, record.peer, read.headers)) is not None:
            await turn
        if self._services.authorizer.is_granted(caller.key, Action.GET_FILE, name.bucket, name.path):
            try:
                found = await self._routes.get_on_fast_path(name, caller)
            except NotFound as error:
                if limit_of(caller.key):
                    access = access_of(self._services, caller, record.peer, read.headers)
                    await access.check_absence(error, Action.GET_FILE, name.bucket, name.path)
                raise
        else:
            found = await self._get_checked(access_of(self._services, caller, record.peer, read.headers), name, caller)
        preconditions = conditions_of(read.headers) if read.has_preconditions else None
        return None if found is None else FoundFile(name, found[1], found[0], caller, preconditions)

    async def _get_checked(
        self, access: Access, name: FileName, caller: Caller
    ) -> tuple[dict[str, str], Version] | None:
        await access.require(Action.GET_FILE, name.bucket, name.path)
        try:
            found = await self._routes.get_on_fast_path(name, caller)
        except NotFound as error:
            await access.check_absence(error, Action.GET_FILE, name.bucket, name.path)
            raise
        if found is not None:
            await access.confirm(Action.GET_FILE, name, found[1])
        return found

    def refusal(self, error: DynafsError, read: FastPathRead, request_id: str) -> tuple[int, dict[str, str], bytes]:  # noqa: ARG002  of `FastPathApi`
        """Return status, fields and body of the response for an error."""
        return error_parts(with_listing(error, read.method, read.path))

    completed = staticmethod(completed)


class NativeWrites:
    """Stores the files of fast-path writes, without aiohttp's objects."""

    def __init__(self, services: Services, exchange: Exchange, gatekeeper: Gatekeeper, callers: Callers) -> None:
        self._settings = services.settings.http
        self._size_bytes_max = services.settings.cluster.inline_limit_bytes
        self._services = services
        self._exchange = exchange
        self._gatekeeper = gatekeeper
        self._callers = callers
        self._routes = FileRoutes(services)
        self._head_size_bytes_max = head_size_bytes_max(self._settings)

    def take(self, data: bytes) -> Respond | None:
        """Return what responds to the fast-path write that these bytes are, None when they are anything else."""
        write = parse_native_write(data, self._head_size_bytes_max)
        return None if write is None or len(write.body) > self._size_bytes_max else partial(self.respond, write)

    async def respond(self, write: FastPathWrite, connection: ClientConnection) -> WholeResponse | None:
        """Store the object and return the response.

        If the request is refused or has no key, store nothing and return None.
        """
        requests = self._exchange.requests
        began_s = time.monotonic()
        try:
            name = file_name(write.path[len(_FILES) :])
        except NameInvalid:
            return None  # the router reports a missing right first
        request_id = requests.next_id()
        subject = Subject("PutObject", name.bucket, name.path)
        record = RequestRecord(
            request_id, NATIVE, connection, "PUT", write.path, write.headers, subject, began_s, OBJECTS
        )
        record.received_bytes = len(write.body)
        connection.dates.begin_write(connection, write.path, write.headers)
        try:
            self._gatekeeper.check("PUT", write.headers["Host"], write.headers)
            record.caller = caller = await self._callers.find("PUT", write.path, "", write.headers)
            if not caller.is_known or self._services.local_nodes.is_founding:
                return None
            if (turn := self._exchange.begin(caller, connection, write.headers)) is not None:
                await turn
            fields, body = await self._store(write, name, caller, connection)
            status = 201
        except DynafsError as error:
            is_refused = record.caller is None or isinstance(error, Unauthorized | Forbidden | NameInvalid)
            if is_refused and connection.transport is not None:
                return None  # the general way slows down those who guess keys
            status, fields, body = error_parts(with_bucket(error, subject))
            self._exchange.fail_write(record, status, error)
        except asyncio.CancelledError:
            requests.add_abandoned(record)
            raise
        except Exception as unexpected:  # noqa: BLE001  it is logged
            record.error = requests.add_failure(unexpected, record)
            status, fields, body = error_parts(record.error)
        record.status = status
        record.sent_bytes = len(body)
        requests.add(record)
        data = rendered(status, completed(fields, request_id), body, is_head=False)
        assert data is not None, "a field of a response of ours is not printable"
        return WholeResponse(data)

    async def _store(
        self, write: FastPathWrite, name: FileName, caller: Caller, connection: ClientConnection
    ) -> tuple[dict[str, str], bytes]:
        """Store the file; return the fields and the body of the response. Raises DynafsError."""
        creates_bucket = True
        if not self._services.authorizer.is_granted(caller.key, Action.PUT_FILE, name.bucket, name.path):
            access = access_of(self._services, caller, connection, write.headers)
            await access.require(Action.PUT_FILE, name.bucket, name.path)
            creates_bucket = await access.may_create_bucket(name)
        client = Pace(connection.ticket.client, self._settings)

        def actor() -> Actor:
            return access_of(self._services, caller, connection, write.headers).actor()

        return await self._routes.put_on_fast_path(
            name, write.headers, write.body, client, actor, creates_bucket=creates_bucket
        )
