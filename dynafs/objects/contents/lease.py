"""Leases: how long the references of an upload protect its chunks, which no record lists until the commit.

Problem: an owner may remove a chunk a collection grace after its reference was last confirmed. An upload can take
longer than that, and its node can stand still at any point. A commit would then replace a good file by one without
contents.

Rule: references are renewed after half the grace, and the commit must end within three quarters of it. One that is
overdue does not begin, is cancelled, or is not acknowledged. The wall clock counts, too: the monotonic one stops while
a machine is suspended. An owner whose own grace is too short for that waits longer (`config.time_limits`).

Alternatives: owners could refuse a commit after a time in its message, but an entry node whose clock is behind could
then store no file. A request that a frozen entry node sends when it wakes meets a connection that its peer has long
closed.

Tested in the simulator, with an entry node that stands still until its chunks are collected.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import NamedTuple, Self

from dynafs.cluster.coordinator.forwarding import Receipt
from dynafs.config.time_limits import TimeLimits
from dynafs.core.quorum import QuorumPolicy
from dynafs.errors import WriteQuorumLost
from dynafs.local.ports import Clock


class LeaseTerms(NamedTuple):
    """The times of one node's leases, from the last confirmation of their references."""

    node: str
    renew_after_s: float
    lasts_s: float

    @classmethod
    def of(cls, limits: TimeLimits) -> Self:
        """Return the terms by a node's limits."""
        return cls(limits.own.node, limits.renew_after_s, limits.lease_s)


class Lease:
    """The age of one upload's references. It begins before the first of them is created."""

    def __init__(self, terms: LeaseTerms, clock: Clock) -> None:
        self._terms = terms
        self._clock = clock
        self._since = self._now()

    def _now(self) -> tuple[float, float]:
        return self._clock.monotonic_s(), self._clock.wall_ms() / 1000

    def _age_s(self) -> float:
        now = self._now()
        since = self._since
        return max(now[0] - since[0], now[1] - since[1])

    @property
    def is_due(self) -> bool:
        """Whether the references must be renewed."""
        return self._age_s() > self._terms.renew_after_s

    async def renew(self, renew_all: Callable[[], Awaitable[None]]) -> None:
        """Renew all references if that is due.

        Only a successful renewal extends the lease, counted from the time at which it began. One that had to move
        chunks may have used up that extension, so a second one follows, which finds the chunks in place.
        """
        for _ in range(2):
            if self.is_due:
                began = self._now()
                await renew_all()
                self._since = began

    async def commit(self, commit: Callable[[], Awaitable[Receipt]], policy: QuorumPolicy) -> Receipt:
        """Run a commit within the lease. Raises WriteQuorumLost if it is overdue, and what `commit` raises."""
        left_s = self._terms.lasts_s - self._age_s()
        if left_s > 0:
            with suppress(TimeoutError):
                async with asyncio.timeout(left_s):
                    receipt = await commit()
                if self._age_s() < self._terms.lasts_s:
                    return receipt
        outcome = "unknown" if left_s > 0 else "not_written"
        raise WriteQuorumLost(policy.w, [], {self._terms.node: "commit_overdue"}, outcome)
