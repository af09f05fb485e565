"""The pipeline that every request passes, from either parser: admission, errors, and its record.

`Exchange.run` calls the `answer` of the request's server. That authenticates the request, has it admitted here, and
passes it to a router, which authorizes it and calls its handler. `run` turns an error into a response, and records the
request for metrics, traces and the audit log.

All APIs of a node share one `Exchange`, so that a client cannot have more by using several of them.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import lru_cache, partial

from aiohttp import web

from dynafs.cluster.admission.scheduler import Scheduler
from dynafs.cluster.admission.thread_share import ThreadShare
from dynafs.cluster.admission.tickets import Metered
from dynafs.cluster.coordinator.author import AUTHOR, Author
from dynafs.core.access import ANONYMOUS_ID
from dynafs.core.access.derived import DerivedKey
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
from dynafs.http.access.audit import AuditLog
from dynafs.http.access.callers import UNKNOWN, Caller, author_of, client_of
from dynafs.http.access.rate_limits import RateLimits
from dynafs.http.fast_path.request import FastRequest
from dynafs.http.pipeline.bucket_errors import with_bucket
from dynafs.http.pipeline.failures import note_failure
from dynafs.http.pipeline.heartbeat import Heartbeat
from dynafs.http.pipeline.ready import ReadyResponse
from dynafs.http.pipeline.request import ClientRequest, GeneralPathNeeded, Request
from dynafs.http.pipeline.request_log import RequestLog
from dynafs.http.recording.record import CLIENT_LEFT, RequestRecord, Subject
from dynafs.http.responses import EVENT_STREAM
from dynafs.local.threads.bulk import note_sharing
from dynafs.local.threads.sockets import is_moving
from dynafs.services import Services
from dynafs.system import CYCLE_BACKSTOP

#: Bytes of a header line besides its name and value: ": " and CRLF.
HEADER_FRAME_SIZE_BYTES = 4
#: What a request that fails on the server's side may have held besides its body: a copy or a download reads chunks.
READ_SIZE_BYTES = 4 << 20

_plain_author = lru_cache(maxsize=1024)(Author)

#: Returns the response to a request, or raises DynafsError.
type Answer[R: Request] = Callable[[R], Awaitable[web.StreamResponse]]


class Exchange:
    """The requests of one node and their responses."""

    def __init__(self, services: Services) -> None:
        self._settings = services.settings.http
        self._key_usage = services.key_usage
        self._local_nodes = services.local_nodes
        self.waking = services.waking
        self.scheduler = Scheduler(time.monotonic, ThreadShare(is_moving), self._settings.connections_max)
        self.scheduler.on_sharing = note_sharing
        self._rates = RateLimits(self._settings)
        self._audit = AuditLog(services.settings, services.audit_logs, services.audit.latest)
        self.requests = RequestLog(services, self._audit)

    async def respond(self, request: web.BaseRequest, answer: Answer[ClientRequest]) -> web.StreamResponse:
        """Return the response to a request on the general path."""
        assert isinstance(request, ClientRequest)
        request.client.ticket.queued_s = request.progress.queued_s
        response = await Metered(request.client.ticket, self.run(request, answer))
        assert response is not None
        return response

    async def run[R: Request](self, request: R, answer: Answer[R]) -> web.StreamResponse | None:
        """Return the response to a request, and record both; None if it has to continue on the general path."""
        client = request.client
        has_fallen_back = False
        refusal = None
        heartbeat = None if request.method in ("GET", "HEAD") else Heartbeat(request)
        if heartbeat is not None:
            client.dates.begin_write(client, request.raw_path, request.headers)
        if self._audit.has_reads:
            request.note_read = self._note_read
        try:
            try:
                if not request.is_fast:  # the fast path takes no request that would have to wait
                    await self._wait_for_node(request)
                response = await answer(request)
            except GeneralPathNeeded:
                raise
            except (Exception, asyncio.CancelledError) as error:
                # Handlers on the fast path use no stream, so their ConnectionError is not about the client.
                if not isinstance(error, Exception) or (isinstance(error, ConnectionError) and not request.is_fast):
                    self._end(request, None, None)
                    _free(error, request.received_bytes)
                    raise
                response, refusal = await self._refuse(request, error)
            if isinstance(request, FastRequest) and request.delivery is None:
                request.render(response)
        except GeneralPathNeeded:
            has_fallen_back = self._pass_on(request)
            return None
        finally:
            if heartbeat is not None:
                heartbeat.stop()
                if not has_fallen_back:
                    client.dates.end_write()
        self._end(request, response, refusal)
        if request.caller is None:
            await self._queue_stranger(request)
        return response if heartbeat is None or request.is_fast else await heartbeat.finish(response)

    def _pass_on(self, request: Request) -> bool:
        """Return whether the general path will continue a declined request. If not, record its end."""
        assert not request.is_handed_over, "a write would be carried out twice"
        if not request.client.can_fall_back:
            self._end(request, None, None)
        return request.client.can_fall_back

    async def _wait_for_node(self, request: Request) -> None:
        """Wait while the node catches up after a freeze. A write also waits while the cluster is being founded."""
        if request.client.loop.time() >= self.waking.ready_until_s:
            await self.waking.wait()
        if request.method not in ("GET", "HEAD") and self._local_nodes.is_founding:
            await self._local_nodes.hold_write()

    async def _refuse(self, request: Request, error: Exception) -> tuple[web.StreamResponse, DynafsError]:
        """Count a failure; return its response, and the error that this reports. Raises GeneralPathNeeded."""
        if isinstance(error, DynafsError):
            refusal = error
            response = request.frontend.refuse(request, with_bucket(error, request.subject))
            if isinstance(request, FastRequest) and request.falls_back(response.status, error):
                _free(error, request.received_bytes)
                raise GeneralPathNeeded
            note_failure(request, response.status, error)
        else:
            refusal = self.requests.add_failure(error, _record_of(request))
            response = request.frontend.refuse(request, refusal)
        _free(error, request.received_bytes, response.status)
        if not request.is_fast:  # there, a wrong key has fallen back, unless it was right when the request began
            await self._audit.slow_down(request, refusal)
        if isinstance(error, BodyIncomplete | HeadersTooLarge):
            response.force_close()
        return response, refusal

    def _end(self, request: Request, response: web.StreamResponse | None, error: DynafsError | None) -> None:
        """Record a request that has ended, and release what it holds.

        response: None if the connection ended before the handler returned a response.
        """
        if request.progress.memory is not None:
            request.progress.release_memory()
        if request.method == "PUT" and isinstance(request, FastRequest) and not request.is_handed_over:
            request.count_unread_body()
        record = _record_of(request)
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
        elif request.method == "GET" and not request.is_fast and request.general.writer.output_size:
            # It has begun and is no download. Leaving is how the reader of events ends them.
            record.status = 200
            record.is_stream = True
        else:
            record.cut = CLIENT_LEFT
        if request.method == "HEAD":
            record.sent_bytes = 0
        # Only a success counts, since a wrong key and the console's own files also come as the anonymous key.
        caller = request.caller
        if caller is not None and caller.key.id == ANONYMOUS_ID and record.subject.bucket and 0 < record.status < 400:
            self._key_usage.note(ANONYMOUS_ID)
        if self._rates.is_on:
            self._rates.add_bytes(request.client.address, record.caller, record.received_bytes + record.sent_bytes)
        self.requests.add(record)

    def _note_read(self, request: Request, name: FileName, version: Version, sent_bytes: int) -> None:
        record = _record_of(request)
        record.subject = Subject(
            record.subject.operation, name.bucket, name.path, version=version, link=record.subject.link
        )
        record.status = 200
        record.sent_bytes = sent_bytes
        self._audit.add_read(record)

    async def admit(
        self, request: Request, caller: Caller, *, is_limited: bool = True, is_status: bool = False
    ) -> None:
        """Note the sender of a request, and wait until the request may begin.

        is_limited: whether the request is subject to rate limits and has to wait for its turn.
        is_status: the request asks how the cluster is, and counts apart from the client's others.
        Raises RateLimited or Overloaded, but only for a limited request.
        """
        request.caller = caller
        key = caller.key
        # Each request has a task of its own, and passes here before it can write.
        AUTHOR.set(author_of(key) if isinstance(key, DerivedKey) else _plain_author(key.id))
        if not is_limited:
            return
        if caller.link is not None:
            self._key_usage.note(caller.link.id)
        elif isinstance(key, DerivedKey):
            for key_id in key.used_ids:
                self._key_usage.note(key_id)
        elif caller.has_own_key:
            self._key_usage.note(key.id)
        client = client_of(self._settings, caller, request.client, request.headers)
        request.share = f"{client} status" if is_status else client
        if (turn := request.client.ticket.first_turn(request.share)) is not None:
            await turn
        if self._rates.is_on:
            request.admit_again = partial(self._rates.admit, request.client.address, caller)
            if not request.progress.is_rate_counted:
                self._rates.admit(request.client.address, caller)
                request.progress.is_rate_counted = True

    async def _queue_stranger(self, request: Request) -> None:
        """Let a request that was answered without a proven key wait for a turn of its address."""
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


def _record_of(request: Request) -> RequestRecord:
    """Return the record of a request, without its outcome."""
    return RequestRecord(
        request.request_id,
        request.dialect,
        request.client,
        request.method,
        request.raw_path,
        request.headers,
        request.subject,
        request.progress.began_s,
        request.kind,
        request.caller,
        request.received_bytes,
        details=request.details,
    )
