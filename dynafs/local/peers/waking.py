"""Notices that this process has stood still, for example because it was stopped or swapped out.

Problem: when a process continues, all its timers are overdue, and its peers may have closed their connections. Requests
that have queued meanwhile would find no peer, and would be authorized by this node's old copy of their key.

Rule: a timer that is late shows a pause, which is held against neither peers nor clients. After a long pause, the node
replaces its connections, and clients wait for that. Sockets may be served before timers, so every method checks first.

Alternatives: calls could wait for the new connections instead of clients. But a commit that had stalled would then
reach its owners, after garbage collection may have removed its chunks. For the same reason, no deadline of a call is
extended.
"""

import asyncio
import math
from collections.abc import Callable, Coroutine

from dynafs.local.observe.supervision import cancel_and_wait, supervised

CHECK_INTERVAL_S = 0.25
#: A check that is later than this shows a pause.
PAUSE_S_MIN = 0.5
#: Time in which a node reads what has arrived during a pause.
CATCH_UP_S = 1.0

Reconnect = Callable[[], Coroutine[None, None, None]]


class Waking:
    """The pauses of one node. It notices none before `start`."""

    def __init__(self) -> None:
        #: Before this loop time, `wait` would return at once, so that a request can spare the call.
        self.ready_until_s = math.inf
        self._due_s = math.inf
        self._woke_s = -math.inf
        self._stopped_s = -math.inf
        self._paused_s = 0.0
        self._watching: asyncio.Task[None] | None = None
        self._reconnecting: asyncio.Task[None] | None = None

    def start(self, long_s: float, reconnect: Reconnect) -> None:
        """Begin to watch for pauses.

        long_s: the shortest pause after which the connections are replaced.
        reconnect: closes them at once, and returns what waits for the new ones.
        """
        self._long_s = long_s
        self._reconnect = reconnect
        self._watching = supervised("watch for pauses", self._watch)

    async def _watch(self) -> None:
        while True:
            self._note_running(self._check())
            await asyncio.sleep(CHECK_INTERVAL_S)

    def _note_running(self, now_s: float) -> None:
        self._due_s = now_s + CHECK_INTERVAL_S
        self.ready_until_s = -math.inf if self._is_reconnecting else self._due_s + self._long_s

    def _check(self) -> float:
        """Handle a pause that has just ended, if any, and return the loop time."""
        now_s = asyncio.get_running_loop().time()
        late_s = now_s - self._due_s
        if late_s > PAUSE_S_MIN:
            if self._due_s > self._woke_s + CATCH_UP_S:
                self._stopped_s = self._due_s - CHECK_INTERVAL_S
            self._woke_s = now_s
            self._paused_s += late_s
            if late_s >= self._long_s:
                self._reconnecting = asyncio.create_task(self._reconnect())
            self._note_running(now_s)
        return now_s

    @property
    def _is_reconnecting(self) -> bool:
        return self._reconnecting is not None and not self._reconnecting.done()

    async def wait(self) -> bool:
        """Wait while the node reconnects after a pause, and return whether it had to."""
        self._check()
        has_waited = self._is_reconnecting
        while self._reconnecting is not None and self._is_reconnecting:
            await asyncio.wait([self._reconnecting])
        return has_waited

    def woke_s(self) -> float:
        """Return the loop time at which the last pause ended."""
        self._check()
        return self._woke_s

    def awake_s(self) -> float:
        """Return the time of a clock that stands still during pauses."""
        return self._check() - self._paused_s

    def is_catching_up(self) -> bool:
        """Return whether bytes that arrived during a pause may still be unread."""
        return self._check() < self._woke_s + CATCH_UP_S

    def unread_for_s(self) -> float:
        """Return for how long bytes that are read now may have waited because of pauses."""
        now_s = self._check()
        return now_s - self._stopped_s if now_s < self._woke_s + CATCH_UP_S else 0.0

    async def close(self) -> None:
        """Stop watching."""
        self._due_s = self.ready_until_s = math.inf
        await cancel_and_wait(self._watching, self._reconnecting)


#: Stands in where pauses are not watched. It is never started.
UNWATCHED = Waking()
