"""How fast a client sends and reads, and when a node stops waiting for it."""

import asyncio
import math
from collections.abc import Awaitable

from dynafs.config import HttpSettings
from dynafs.errors import BodyIncomplete, BodyTooSlow
from dynafs.local.peers.waking import UNWATCHED, Waking

TIMER_RESOLUTION_S = 0.001
#: Interval of checks how much a client has read.
LOOK_EVERY_S = 0.5
#: The interval grows to this for a slow client, of which there may be thousands.
SLOW_LOOK_EVERY_S = 4.0
#: A timeout that is set to a few seconds still gets this many checks.
LOOKS_PER_TIMEOUT = 8


class Pace:
    """One client during one request; a `Client` of byte budgets.

    Only time in which this node is ready to read or has offered bytes counts. Waiting puts the client behind by that
    many seconds, bytes let it catch up at the least rate, and it is never ahead: a burst buys no pause.

    Being behind ends a transfer only when a byte budget or the connection limits need room, or if the operator has set
    a window. Otherwise the stall timeout is the only limit.
    """

    __slots__ = (
        "_expiry",
        "_lag_s",
        "_moved_at_s",
        "_rate_bytes_per_s",
        "_since_s",
        "_stall_timeout_s",
        "_timeout",
        "_waited_s",
        "_waking",
        "_window_s",
        "address",
        "is_cut",
    )

    def __init__(self, address: str, settings: HttpSettings) -> None:
        """Start measuring a client's pace.

        address: the name of the client. See `Client`.
        """
        self.address = address
        self._waking = UNWATCHED
        self._expiry: asyncio.TimerHandle | None = None
        self._rate_bytes_per_s = settings.body_rate_bytes_per_s_min
        self._window_s = settings.body_rate_window_s or math.inf
        self._stall_timeout_s = settings.body_stall_timeout_s
        self._waited_s = self._lag_s = 0.0
        #: what `waited_s` was when the client last sent or read something
        self._moved_at_s = 0.0
        #: since when the node waits for the client, None while it does not
        self._since_s: float | None = None
        self._timeout: asyncio.Timeout | None = None
        #: whether the client was cut off to make room for others
        self.is_cut = False

    @property
    def is_behind(self) -> bool:
        """Whether the client is behind the least rate."""
        return self._lag_s > 0

    def excuse_pauses(self, waking: Waking) -> None:
        """Leave out the time in which this node stands still. Call it before the first wait."""
        self._waking = waking

    def begin_wait(self) -> None:
        """Start to count time as waiting for the client."""
        self._since_s = self._waking.awake_s()

    def end_wait(self) -> None:
        """Stop to count time as waiting for the client."""
        self._count()
        self._since_s = None

    def _count(self) -> None:
        if self._since_s is not None:
            now_s = self._waking.awake_s()
            self._waited_s += now_s - self._since_s
            self._lag_s += now_s - self._since_s
            self._since_s = now_s

    def move(self, size_bytes: int) -> None:
        """Count bytes that the client sent or read."""
        self._count()
        self._moved_at_s = self._waited_s
        self._lag_s = max(0.0, self._lag_s - size_bytes / self._rate_bytes_per_s)

    @property
    def is_waited_for(self) -> bool:
        """Whether the node waits for the client."""
        return self._since_s is not None

    @property
    def is_too_slow(self) -> bool:
        """Whether the client is further behind than the operator's window allows."""
        self._count()
        return self._lag_s >= self._window_s

    @property
    def has_stalled(self) -> bool:
        """Whether the client has made no progress within the stall timeout."""
        return self.stalled_s() >= self._stall_timeout_s

    def stalled_s(self) -> float:
        """Return how long the node has waited since the client's last progress."""
        return self.waited_s() - self._moved_at_s

    def next_look_s(self) -> float:
        """Return the delay until the next check how much the client has read. It grows with the wait."""
        timeout_s = min(self._stall_timeout_s, self._window_s)
        return max(min(4 * self._waited_s, SLOW_LOOK_EVERY_S, timeout_s / LOOKS_PER_TIMEOUT), LOOK_EVERY_S)

    def waited_s(self) -> float:
        """Return how long the node has waited for the client in total."""
        self._count()
        return self._waited_s

    def lag_s(self) -> float:
        """Return how far the client is behind the least rate."""
        self._note_progress()
        self._count()
        return self._lag_s

    def _note_progress(self) -> None:
        """Count progress that no event reports. Subclasses for responses ask the kernel."""

    def cut(self) -> None:
        """Stop waiting for the client, because others need the room. Subclasses for downloads override this."""
        self.is_cut = True
        self._end_receive()

    def _end_receive(self) -> None:
        if self._timeout is not None and not self._timeout.expired():
            self._timeout.reschedule(asyncio.get_running_loop().time())

    async def receive(self, read: Awaitable[bytes]) -> bytes:
        """Return what the client sends next. Raises BodyTooSlow, BodyIncomplete."""
        self.begin_wait()
        patience_s = 0 if self.is_cut else min(self._stall_timeout_s, self._window_s - self._lag_s)
        try:
            async with asyncio.timeout(None) as self._timeout:
                self._expire_at(self._waking.awake_s() + patience_s)
                piece = await read
        except TimeoutError:
            raise self._error() from None
        finally:
            if self._expiry is not None:
                self._expiry.cancel()
            self._timeout = None
            self.end_wait()
        self.move(len(piece))
        if self.is_cut or self._lag_s >= self._window_s:
            raise self._error()
        return piece

    def _expire_at(self, due_s: float) -> None:
        """End the wait for the client at a time of `Waking.awake_s`."""
        loop = asyncio.get_running_loop()
        left_s = due_s - self._waking.awake_s()
        if left_s > 0:  # timers can fire early, and `_error` would then name the wrong limit
            self._expiry = loop.call_later(max(left_s, TIMER_RESOLUTION_S), self._expire_at, due_s)
        else:
            self._end_receive()

    def _error(self) -> BodyIncomplete:
        if self.is_cut:
            return BodyTooSlow("the body came too slowly while other clients waited for memory or disk space")
        if self.is_too_slow:
            rate = f"{self._rate_bytes_per_s} bytes/s"
            return BodyTooSlow(f"the body came {self._window_s:g} s too slowly for {rate}", rate_min=rate)
        return BodyIncomplete(f"the body sent nothing for {self._stall_timeout_s:g} s")
