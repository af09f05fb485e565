"""Log events and metrics of client connections, at a rate that clients cannot raise."""

import time

from dynafs.local.observe import metrics
from dynafs.local.observe.events import get_logger
from dynafs.local.observe.pace import EventPace

log = get_logger()

#: Interval between events about a limit that is reached.
LIMIT_EVENT_INTERVAL_S = 10.0


class ConnectionEvents:
    """Counts and logs rejected and dropped connections."""

    def __init__(self) -> None:
        self._refusals = EventPace()
        self._limits = EventPace(LIMIT_EVENT_INTERVAL_S)

    def malformed(self, reason: str, address: str) -> None:
        """Log that a client has sent something that is not a valid request.

        reason: the kind of mistake. It must never quote the received bytes, which can contain a token.
        """
        if (suppressed := self._refusals.admit(address, time.monotonic())) is not None:
            log.warning("http.refused", reason=reason, address=address, suppressed=suppressed)

    def refused(self, limit: str, address: str) -> None:
        """A new connection was rejected because a limit is reached."""
        metrics.http_connections_refused.labels(limit).inc()
        self._limited(limit, "refused", address)

    def dropped(self, reason: str, address: str) -> None:
        """The node closed a connection before its client did."""
        metrics.http_connections_dropped.labels(reason).inc()
        if reason in ("made_room", "headers_pending"):
            self._limited(reason, "dropped", address)

    def _limited(self, limit: str, done: str, address: str) -> None:
        if (suppressed := self._limits.admit(limit, time.monotonic())) is not None:
            log.warning("connections.limited", limit=limit, done=done, address=address, suppressed=suppressed)
