"""Keeps an attempt that the client has given up from undoing later writes, even if its node never sees the close.

Each attempt of a call that is repeated states when it was sent. A node refuses it if it is late and the object has been
written since (`coordinator.late_writes`). If the client still waits, it simply makes its next attempt.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from email.utils import parsedate_to_datetime

from dynafs.api.headers import SENT
from dynafs.errors import DynafsError, Overtaken

#: After so many refusals a call states no more times, or a slow upload of a busy object would never succeed.
REFUSALS_MAX = 2
#: A Date is rounded down to a second, and a proxy may cache it for a moment.
DATE_AGE_S_MAX = 1.25

_STATES_TIME: ContextVar[bool] = ContextVar("states_time", default=False)


class Attempts:
    """The attempts of one call."""

    def __init__(self) -> None:
        self._refusals = 0

    @contextmanager
    def next(self) -> Iterator[None]:
        """Mark the requests of a block as an attempt that is repeated if a node refuses it."""
        token = _STATES_TIME.set(self._refusals < REFUSALS_MAX)
        try:
            yield
        finally:
            _STATES_TIME.reset(token)

    def note(self, errors: Iterable[DynafsError | None]) -> None:
        """Note the errors of an attempt."""
        if any(error is not None and Overtaken.is_shown_by(error.evidence) for error in errors):
            self._refusals += 1


class NodeClock:
    """The time at the nodes: this machine's, unless the Date of the latest response contradicts it."""

    def __init__(self, wall_s: Callable[[], float]) -> None:
        self._wall_s = wall_s
        self._date = ""
        self._received_s = 0.0
        self._took_s = 0.0

    def note(self, headers: Mapping[str, str], took_s: float) -> None:
        """Note the headers of a response that has just arrived. took_s: since its request began."""
        self._date = headers.get("Date", "")
        self._received_s = self._wall_s()
        self._took_s = took_s

    def fields(self, method: str) -> dict[str, str]:
        """Return the header fields for a request that is sent now."""
        if method in ("GET", "HEAD") or not _STATES_TIME.get():
            return {}
        return {SENT: str(int(1000 * (self._wall_s() - self._ahead_s())))}

    def _ahead_s(self) -> float:
        try:
            ahead_s = self._received_s - parsedate_to_datetime(self._date).timestamp()
        except (ValueError, OverflowError):
            return 0.0
        return 0.0 if 0 <= ahead_s <= DATE_AGE_S_MAX + self._took_s else ahead_s
