"""Where the record of every client request goes: metrics, the debug log, traces and the audit log."""

import itertools
import logging
import time
from collections.abc import Callable

from multidict import CIMultiDict

from dynafs.api.operating.trace import TracedRequest
from dynafs.errors import DynafsError, Unauthorized
from dynafs.http.access.audit import READ_METHODS, AuditLog
from dynafs.http.access.proxies import Peer, client_address
from dynafs.http.pipeline.dialect import Dialect
from dynafs.http.pipeline.failures import count_failed_request
from dynafs.http.pipeline.request import OBJECTS
from dynafs.http.recording.record import RequestRecord, Subject, is_refusal
from dynafs.http.recording.redaction import LOGGED_SIZE_MAX, redacted
from dynafs.http.recording.traces import traced
from dynafs.local.observe import metrics
from dynafs.local.observe.assertions import note_bug
from dynafs.local.observe.events import get_logger
from dynafs.services import Services

log = get_logger()


class RequestLog:
    """The requests of one node."""

    def __init__(self, services: Services, audit: AuditLog) -> None:
        self._settings = services.settings
        self._tap = services.request_tap
        self._audit = audit
        self._known_buckets = services.buckets.cached_names
        self._logs_responses = log.is_enabled_for(logging.DEBUG)
        ids = map("{}-{:x}".format, itertools.repeat(services.settings.node.name), itertools.count(1))
        #: returns an id for X-Request-Id and the log, without a Python call
        self.next_id: Callable[[], str] = ids.__next__

    def add(self, record: RequestRecord) -> None:
        """Record a request that has ended."""
        method = record.method
        status = record.status
        error = record.error
        seconds = time.monotonic() - record.began_s
        if status:
            received = record.received_bytes
            sent = record.sent_bytes
            metrics.http.add(method, status, 0 if record.is_stream else seconds, received, sent, record.kind)
            if bucket := record.subject.bucket:
                # A node outside the ring caches no buckets.
                exists = bucket in self._known_buckets or (status < 300 and record.kind == OBJECTS)
                metrics.bucket_traffic.add(bucket, method, status, received, sent, exists=exists)
        if isinstance(error, Unauthorized) and error.is_wrong:
            metrics.credentials_refused.inc()
        if method not in READ_METHODS or (status >= 400 and is_refusal(status, error)):
            self._audit.add(record)
        elif self._audit.has_reads:
            self._audit.add_read(record)
        if self._tap.sinks or self._logs_responses:
            request = traced(record, seconds, self._settings)
            self._tap.publish(request)
            if self._logs_responses:
                _log_response(request)
        record.error = None  # its traceback may refer to the record

    def add_rejection(self, dialect: Dialect, peer: Peer, status: int, error: DynafsError, request_id: str = "") -> str:
        """Trace a response to something that was not parsed, and return its id. `ConnectionEvents` logs it."""
        request_id = request_id or self.next_id()
        if self._tap.sinks:
            record = RequestRecord(request_id, dialect, peer, "", "", CIMultiDict(), Subject("Unparsed"), 0, "")
            record.status = status
            record.error = error
            self._tap.publish(traced(record, 0, self._settings))
        return request_id

    def add_failure(self, error: Exception, record: RequestRecord) -> DynafsError:
        """Record an unexpected exception; return the error to respond with."""
        count_failed_request(record.method, 500, error, record.kind)
        if note_bug(error):
            log.error(
                "http.failed",
                method=record.method,
                path=redacted(record.target)[:LOGGED_SIZE_MAX],
                request=record.request_id,
                key=record.key_id,
                address=client_address(self._settings.http, record.peer.address, record.headers),
                exc_info=error,
            )
        return DynafsError("internal error; see the node's log")


def _log_response(request: TracedRequest) -> None:
    log.debug(
        "http.answered",
        method=request.method,
        path=request.target,
        status=request.status,
        duration_ms=request.duration_ms,
        request=request.request,
        key=request.key,
        session=request.session,
        address=request.address,
        operation=request.operation,
    )
