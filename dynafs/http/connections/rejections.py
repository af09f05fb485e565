"""Responses to what never reaches a handler, and to what escapes one."""

from collections.abc import Mapping
from email.utils import formatdate
from http import HTTPStatus
from typing import NamedTuple, Protocol

from aiohttp import web
from aiohttp.http_exceptions import HttpProcessingError, LineTooLong

from dynafs.api.headers import REQUEST_ID
from dynafs.config import HttpSettings
from dynafs.errors import DynafsError, HeadersTooLarge, RequestMalformed, TargetTooLong
from dynafs.errors.tracebacks import drop_tracebacks
from dynafs.http.access.proxies import Peer
from dynafs.http.connections.connection_events import ConnectionEvents
from dynafs.http.headers.common_fields import COMMON_HEADERS
from dynafs.http.pipeline.dialect import Dialect
from dynafs.http.recording.redaction import LOGGED_SIZE_MAX, redacted
from dynafs.local.observe.assertions import note_bug
from dynafs.local.observe.events import get_logger

log = get_logger()


class RejectionLog(Protocol):
    """The part of `RequestLog` that connections use."""

    def add_rejection(self, dialect: Dialect, peer: Peer, status: int, error: DynafsError, request_id: str = "") -> str:
        """Record a response to something that was not parsed; return its id."""
        ...


class Rejections(NamedTuple):
    """How the connections of one listener reject a client."""

    dialect: Dialect
    settings: HttpSettings
    requests: RejectionLog
    events: ConnectionEvents

    def last_response(self, peer: Peer, error: DynafsError, headers: Mapping[str, str]) -> bytes:
        """Return a response that ends a connection without a request under way."""
        status, own_fields, body = self.dialect.rejection(error)
        fields = {
            **own_fields,
            **COMMON_HEADERS,
            REQUEST_ID: self.requests.add_rejection(self.dialect, peer, status, error),
            "Date": formatdate(usegmt=True),
            "Content-Length": str(len(body)),
            "Connection": "close",
            **headers,
        }
        lines = "".join(f"{name}: {value}\r\n" for name, value in fields.items())
        return f"HTTP/1.1 {status} {HTTPStatus(status).phrase}\r\n{lines}\r\n".encode() + body

    def response_to(self, peer: Peer, request: web.BaseRequest, cause: BaseException | None) -> web.Response:
        """Return the response to a request that aiohttp could not parse, or whose handling failed.

        Raises ConnectionError when the client is gone or has a part of another response.
        """
        if isinstance(cause, ConnectionError):
            raise cause
        if isinstance(cause, HttpProcessingError):
            self.events.malformed(type(cause).__name__, peer.address)
            error = self._refusal_of(cause)
        else:
            if note_bug(cause):
                path = redacted(request.raw_path)[:LOGGED_SIZE_MAX]
                log.error("http.failed", method=request.method, path=path, exc_info=cause)
            error = DynafsError("internal error; see the node's log")
        if request.writer.output_size > 0:
            raise ConnectionError("a part of another response was sent")
        status, fields, body = self.dialect.rejection(error)
        self.requests.add_rejection(self.dialect, peer, status, error, getattr(request, "request_id", ""))
        response = web.Response(status=status, headers=fields, body=body)
        response.force_close()
        return response

    def _refusal_of(self, error: HttpProcessingError) -> DynafsError:
        """Return the error for a request that aiohttp's parser rejects (RFC 9112 section 3, RFC 6585 section 5)."""
        if not isinstance(error, LineTooLong):
            return RequestMalformed(type(error).__name__)
        size_bytes_max = self.settings.header_size_bytes_max
        if error.args[1] == size_bytes_max:
            return TargetTooLong(size_bytes_max)
        return HeadersTooLarge(size_bytes_max, is_single=True)

    def report(self, peer: Peer, error: BaseException | None, *, has_left: bool) -> None:
        """Log an error that gets no response; an incomplete body is the client's fault."""
        if isinstance(error, web.RequestPayloadError):
            if not has_left:
                self.events.malformed(type(error).__name__, peer.address)
        elif not isinstance(error, ConnectionError) and note_bug(error):
            log.error("http.failed", method="", path="", exc_info=error)
        if isinstance(error, BaseException):
            # The stream of a broken body holds its error.
            drop_tracebacks(error)
