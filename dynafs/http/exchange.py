"""What surrounds the response to any request: limits, the request log, metrics and the audit log.

All APIs of a node share one `Exchange`, so that a client cannot have more by using several of them.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial

from aiohttp import web

from dynafs.cluster.admission.scheduler import Scheduler
from dynafs.cluster.admission.thread_share import ThreadShare
from dynafs.cluster.admission.tickets import Metered
from dynafs.core.access.session import SessionKey
from dynafs.core.files import FileName, Version
from dynafs.errors import (
    BodyIncomplete,
    DynafsError,
    ExpectationFailed,
    HeadersTooLarge,
    Overloaded,
    VersionNotSupported,
)
from dynafs.errors.tracebacks import drop_tracebacks
from dynafs.http.access.audit import DETAILS, NOTE_READ, SUBJECT, AuditLog, subject_of
from dynafs.http.access.callers import CALLER, CLIENT, UNKNOWN, Caller, client_of
from dynafs.http.access.proxies import Peer
from dynafs.http.access.rate_limits import ADMIT_AGAIN, RateLimits
from dynafs.http.bucket_errors import with_bucket
from dynafs.http.failures import count_failed_request, note_failure
from dynafs.http.fast_path.ready import ReadyResponse
from dynafs.http.fields import Headers
from dynafs.http.heartbeat import Heartbeat
from dynafs.http.recording.record import CLIENT_LEFT, RequestRecord, Subject
from dynafs.http.request import ClientRequest
from dynafs.http.request_log import RequestLog
from dynafs.http.responses import EVENT_STREAM
from dynafs.local.threads.sockets import is_moving
from dynafs.services import Services
from dynafs.system import CYCLE_BACKSTOP

#: Bytes of a header line besides its name and value: ": " and CRLF.
HEADER_FRAME_SIZE_BYTES = 4
#: What a request that fails on the server's side may have held besides its body: a copy or a download reads chunks.
READ_SIZE_BYTES = 4 << 20

Answer = Callable[[ClientRequest], Awaitable[web.StreamResponse]]
Refuse = Callable[[ClientRequest, DynafsError], web.StreamResponse]


class Exchange:
    """The requests of one node and their responses."""

    def __init__(self, services: Services) -> None:
        self._settings = services.settings.http
        self._key_usage = services.key_usage
        self._local_nodes = services.local_nodes
        self.waking = services.waking
        self.scheduler = Scheduler(time.monotonic, ThreadShare(is_moving), self._settings.connections_max)
        self.rates = RateLimits(self._settings)
        self._audit = AuditLog(services.settings, services.audit_logs, services.audit.latest)
        self.requests = RequestLog(services, self._audit)

    async def respond(self, request: web.BaseRequest, answer: Answer, refuse: Refuse) -> web.StreamResponse:
        """Return the response to a request, and record both.

        answer: returns the response, or raises DynafsError.
        refuse: returns the response for an error.
        """
        assert isinstance(request, ClientRequest)
        return await Metered(request.client.ticket, self._respond(request, answer, refuse))

    async def _respond(self, request: ClientRequest, answer: Answer, refuse: Refuse) -> web.StreamResponse:
        began_s = time.monotonic()
        refusal = None
        heartbeat = None if request.method in ("GET", "HEAD") else Heartbeat(request)
        if heartbeat is not None:
            request.client.dates.begin_write(request.client, request.raw_path, request.headers)
        if self._audit.has_reads:
            request[NOTE_READ] = self._note_read
        try:
            if request.client.loop.time() >= self.waking.ready_until_s:
                await self.waking.wait()
            if heartbeat is not None and self._local_nodes.is_founding:
                await self._local_nodes.hold_write()
            response = await answer(request)
        except DynafsError as error:
            response = refuse(request, with_bucket(error, subject_of(request)))
            refusal = error
            note_failure(request, response.status, error)
            _free(error, request.content.total_bytes, response.status)
            await self._audit.slow_down(request, error)
            if isinstance(error, BodyIncomplete | HeadersTooLarge):
                response.force_close()
        except (ConnectionError, asyncio.CancelledError) as error:
            self._end(request, began_s, None, None)
            _free(error, request.content.total_bytes)
            raise
        except Exception as error:  # noqa: BLE001  it is logged
            refusal = self.requests.add_failure(error, _record_of(request, began_s))
            response = refuse(request, refusal)
            _free(error, request.content.total_bytes, response.status)
        finally:
            if heartbeat is not None:
                heartbeat.stop()
                request.client.dates.end_write()
        self._end(request, began_s, response, refusal)
        await self._queue_stranger(request)
        return response if heartbeat is None else await heartbeat.finish(response)

    def _end(
        self, request: ClientRequest, began_s: float, response: web.StreamResponse | None, error: DynafsError | None
    ) -> None:
        """Record a request that has ended.

        response: None if the connection ended before the handler returned a response.
        """
        record = _record_of(request, began_s)
        delivery = request.delivery
        record.error = error
        record.part_error = request.part_error
        request.part_error = None  # its traceback may refer to the request
        if request.has_failed:
            record.kind = ""
        if delivery is not None:
            record.status = delivery.status if response is None else response.status
            record.sent_bytes = delivery.sent_bytes
            record.cut = delivery.cut
        elif isinstance(response, ReadyResponse):
            record.status = response.status
            record.sent_bytes = response.size_bytes
        elif response is not None:
            record.status = response.status
            record.sent_bytes = response.content_length or 0
            record.is_stream = response.content_type == EVENT_STREAM
        elif request.method == "GET" and request.writer.output_size:
            # It has begun and is no download. Leaving is how the reader of events ends them.
            record.status = 200
            record.is_stream = True
        else:
            record.cut = CLIENT_LEFT
        if request.method == "HEAD":
            record.sent_bytes = 0
        if self.rates.is_on:
            self.rates.add_bytes(request.client.address, record.caller, record.received_bytes + record.sent_bytes)
        self.requests.add(record)

    def _note_read(self, request: web.BaseRequest, name: FileName, version: Version, sent_bytes: int) -> None:
        assert isinstance(request, ClientRequest)
        record = _record_of(request, time.monotonic())
        record.subject = Subject(record.subject.operation, name.bucket, name.path, version=version)
        record.status = 200
        record.sent_bytes = sent_bytes
        self._audit.add_read(record)

    def fail_write(self, record: RequestRecord, status: int, error: DynafsError) -> None:
        """Note the error of a write that does not pass by `respond`."""
        record.error = error
        count_failed_request(record.method, status, error)
        _free(error, record.received_bytes)

    async def admit(
        self, request: ClientRequest, caller: Caller, *, is_limited: bool = True, is_status: bool = False
    ) -> None:
        """Note the sender of a request, and wait until the request may begin.

        is_limited: whether the request is subject to rate limits and has to wait for its turn.
        Raises RateLimited or Overloaded, but only for a limited request.
        """
        request[CALLER] = caller
        if not is_limited:
            return
        if (turn := self.begin(caller, request.client, request.headers, is_status=is_status)) is not None:
            await turn
        request[CLIENT] = request.client.ticket.client
        if self.rates.is_on:
            admit: Callable[[], None] = partial(self.rates.admit, request.client.address, caller)
            admit()
            request[ADMIT_AGAIN] = admit

    def begin(self, caller: Caller, peer: Peer, headers: Headers, *, is_status: bool = False) -> Awaitable[None] | None:
        """Note that a proven key is used, and return the request's turn if it has to wait for it.

        is_status: the request asks how the cluster is, and counts apart from the client's others.
        """
        if isinstance(caller.key, SessionKey):
            for parent in caller.key.session.parents:
                self._key_usage.note(parent)
        elif caller.has_own_key:
            self._key_usage.note(caller.key.id)
        client = client_of(self._settings, caller, peer, headers)
        return peer.ticket.first_turn(f"{client} status" if is_status else client)

    async def _queue_stranger(self, request: ClientRequest) -> None:
        """Let a request that was answered without a proven key wait for a turn of its address."""
        if request.get(CALLER) is None:
            client = client_of(self._settings, UNKNOWN, request.client, request.headers)
            with suppress(Overloaded):  # another response would cost no less
                if (turn := request.client.ticket.first_turn(client)) is not None:
                    await turn

    def check_form(self, request: ClientRequest) -> None:
        """Raise VersionNotSupported, HeadersTooLarge or ExpectationFailed."""
        if request.foreign_version:
            raise VersionNotSupported(f"HTTP/{request.foreign_version} is not offered here; use HTTP/1.1")
        if request.client.has_large_headers:
            size_bytes = sum(len(name) + len(value) + HEADER_FRAME_SIZE_BYTES for name, value in request.raw_headers)
            if size_bytes > self._settings.headers_total_size_bytes_max:
                raise HeadersTooLarge(self._settings.headers_total_size_bytes_max)
        if request.expectation not in ("", "100-continue"):
            raise ExpectationFailed(f"Expect: {request.expectation[:100]} cannot be met; only 100-continue can")


def _free(error: BaseException, received_bytes: int, status: int = 0) -> None:
    """Free what a failed request held."""
    drop_tracebacks(error)
    # S3 clients routinely ask for features that are not implemented, and nothing is read for those.
    may_have_read = status >= 500 and status != 501
    CYCLE_BACKSTOP.add_failure(received_bytes + (READ_SIZE_BYTES if may_have_read else 0))


def _record_of(request: ClientRequest, began_s: float) -> RequestRecord:
    """Return the record of a request, without its outcome."""
    return RequestRecord(
        request.request_id,
        request.dialect,
        request.client,
        request.method,
        request.raw_path,
        request.headers,
        request.get(SUBJECT) or Subject(),
        began_s,
        request.kind,
        request.get(CALLER),
        request.content.total_bytes,
        details=request.get(DETAILS),
    )
