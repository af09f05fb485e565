"""What is recorded of every client request: its id, metrics, and log events."""

import itertools
import logging
import re
import time
from urllib.parse import unquote

from dynafs.errors import DynafsError
from dynafs.http.failures import count_failed_request
from dynafs.http.request import OBJECTS
from dynafs.observe import metrics
from dynafs.observe.assertions import note_bug
from dynafs.observe.events import get_logger

log = get_logger()

PATH_SIZE_MAX = 500
#: Readers of the log must not be able to use signed URLs, nor see tokens, passwords, keys or the codes of logins.
_SIGNATURE = re.compile(
    r"((?:signature|token|password|secret|code|customer-key(?:-md5)?)=|TMP(?:~|%7E)\w+\.)[^&]+", re.IGNORECASE
)
#: A name means the same with percent-encoded letters, digits or dashes.
_NEEDLESS_ESCAPE = re.compile("%(2D|3[0-9]|[46][1-9A-F]|[57][0-9A])", re.IGNORECASE)


class RequestLog:
    """The requests of one node."""

    def __init__(self, prefix: str) -> None:
        """prefix: of all ids."""
        self._prefix, self._count = prefix, itertools.count(1)
        self._logs_responses = log.is_enabled_for(logging.DEBUG)

    def next_id(self) -> str:
        """Return an id for X-Request-Id and the log."""
        return f"{self._prefix}-{next(self._count):x}"

    def add_response(
        self,
        method: str,
        path: str,
        request_id: str,
        status: int,
        began_s: float,
        received_bytes: int = 0,
        sent_bytes: int = 0,
        kind: str = OBJECTS,
    ) -> None:
        """Record that a response is ready. path: as it was sent. began_s: monotonic time. received_bytes, sent_bytes:
        in the bodies of request and response. kind: see `ClientRequest`."""
        seconds = time.monotonic() - began_s
        metrics.http.add(method, status, seconds, received_bytes, sent_bytes, kind)
        if self._logs_responses:
            log.debug(
                "http.answered",
                method=method,
                path=redacted(path),
                status=status,
                duration_ms=round(1000 * seconds, 2),
                request=request_id,
            )

    def add_failure(
        self, error: Exception, method: str, path: str, request_id: str, kind: str = OBJECTS
    ) -> DynafsError:
        """Record an unexpected exception; return the error to respond with."""
        count_failed_request(method, 500, error, kind)
        if note_bug(error):
            shown = redacted(path)[:PATH_SIZE_MAX]
            log.error("http.failed", method=method, path=shown, request=request_id, exc_info=error)
        return DynafsError("internal error; see the node's log")


def redacted(path: str) -> str:
    """Return a request target without the secrets in its query."""
    if "?" not in path:
        return path
    return _SIGNATURE.sub(r"\1...", _NEEDLESS_ESCAPE.sub(lambda escape: unquote(escape[0]), path))
