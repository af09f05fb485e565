"""Whether a repair gets anywhere, so that `dynafs status` advises waiting only for one that does.

Rule: work has stalled if it has neither moved data nor ended well since an error some time ago. Whose fault the error
is does not matter here, unlike in `observe.failures`.
"""

import math
from collections.abc import Callable

from dynafs.errors import DynafsError, PeerError, failure_code
from dynafs.local.observe.failures import public_text, sendable


class Headway:
    """Follows one job across its runs."""

    def __init__(self, monotonic_s: Callable[[], float]) -> None:
        self._monotonic_s = monotonic_s
        self._moved_s = self._advanced_s = self._failed_s = -math.inf
        self._failing_since_s = math.inf
        self._error = ""

    def note_moved(self) -> None:
        """Data has been copied."""
        self._moved_s = self._monotonic_s()
        self.clear()

    def note_advance(self) -> None:
        """A long run has less left to do, which is also the case after a step that failed."""
        self._advanced_s = self._monotonic_s()

    def note_error(self, error: DynafsError) -> None:
        """A step or a run has failed."""
        self._failed_s = self._monotonic_s()
        self._failing_since_s = min(self._failing_since_s, self._failed_s)
        self._error = f"{error.node}: {failure_code(error)}" if isinstance(error, PeerError) else public_text(error)

    def clear(self) -> None:
        """The errors so far are no longer in the way."""
        self._failing_since_s = math.inf

    def is_moving(self, within_s: float) -> bool:
        """Return whether it has made progress in this time."""
        since_s = self._monotonic_s() - within_s
        return self._moved_s > since_s or self._advanced_s > since_s > self._failed_s

    def stall(self, after_s: float) -> str:
        """Return the latest error if it has been stalled for this long, else nothing."""
        is_stalled = self._monotonic_s() - self._failing_since_s >= after_s and not self.is_moving(after_s)
        return sendable(self._error) if is_stalled else ""
