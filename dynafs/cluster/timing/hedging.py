"""Hedged reads: when an owner is slow to reply, a read also tries another one, within a budget.

A hedge shortens a read while one owner is slow. When all owners are slow because the cluster is overloaded, hedges only
add load. So reads earn hedges, as in Finagle's `RetryBudget`: one per 20 reads, with a reserve for bursts. The reserve
covers the time until `latency.PeerLatency` has moved a slow owner to the end of the read order. A node whose own timers
fire late sends no hedges: the missing reply has probably arrived and waits for the event loop.
"""

import asyncio
from collections import deque
from typing import Protocol

from dynafs.local.observe import metrics

#: Hedges earned per read.
SHARE = 0.05
#: Hedges earned per second without any reads, so that a node with few clients has some.
EARNED_PER_S = 1.0
#: Largest reserve of hedges: about the number of reads in flight to an owner when it becomes slow.
BURST = 100.0
#: A timer that fires later than this shows that the event loop is behind.
LAG_MAX_S = 0.01


class Waiting(Protocol):
    """A read that waits for replies."""

    @property
    def is_decided(self) -> bool:
        """Whether the read has stopped waiting."""
        ...

    def on_late(self, due_s: float) -> None:
        """Try another owner if `Hedges.admit` permits. `due_s` is the loop time at which this call was due."""
        ...


class Hedges:
    """The hedge budget of one node, and one timer for all waiting reads.

    Invariant: a timer runs while any read is being watched.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._left = BURST
        self._earned_s = loop.time()
        #: (loop time at which it is late, read), roughly earliest first
        self._watched: deque[tuple[float, Waiting]] = deque()
        self._due_s: float | None = None
        self._sent = metrics.hedges.labels("sent")
        self._refused = {reason: metrics.hedges.labels(reason) for reason in ("over_budget", "node_late")}
        #: counts since the node started: reads, hedges sent, hedges refused
        self.reads = self.sent = self.refused = 0

    def count_read(self) -> None:
        """Count a read, which earns a fraction of a hedge."""
        self.reads += 1
        self._left += SHARE

    def is_behind(self, due_s: float) -> bool:
        """Return whether this node's event loop is behind, given that a timer due at this loop time fires now."""
        return self._loop.time() - due_s > LAG_MAX_S

    def admit(self, due_s: float) -> bool:
        """Return whether a late read may try another owner, and if so, take the hedge from the budget.

        due_s: the loop time at which the read became late.
        """
        now_s = self._loop.time()
        self._left = min(BURST, self._left + EARNED_PER_S * (now_s - self._earned_s))
        self._earned_s = now_s
        reason = "node_late" if self.is_behind(due_s) else "over_budget" if self._left < 1 else ""
        if reason:
            self.refused += 1
            self._refused[reason].inc()
            return False
        self._left -= 1
        self.sent += 1
        self._sent.inc()
        return True

    def watch(self, read: Waiting, due_s: float) -> None:
        """Call the read's `on_late` at loop time `due_s` unless it is decided by then."""
        watched = self._watched
        while watched and watched[0][1].is_decided:
            watched.popleft()
        watched.append((due_s, read))
        if self._due_s is None:
            self._arm()

    def _arm(self) -> None:
        self._due_s = self._watched[0][0] if self._watched else None
        if self._due_s is not None:
            self._loop.call_at(self._due_s, self._on_timer)

    def _on_timer(self) -> None:
        due_s = self._due_s or 0.0
        now_s = self._loop.time()
        watched = self._watched
        try:
            while watched and (watched[0][0] <= now_s or watched[0][1].is_decided):
                _, read = watched.popleft()
                if not read.is_decided:
                    read.on_late(due_s)
        finally:
            self._arm()
