"""Keeps nodes that would ignore a feature out of a cluster that uses it."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from operator import attrgetter

from dynafs.catalog.all_members import check_all_upgraded, drain_all_members
from dynafs.errors import NotSafe
from dynafs.membership import RingConsensus
from dynafs.membership.cluster import Cluster
from dynafs.ring.transition import RingState
from dynafs.wire.ring import CODE_SINCE, WIRE_7_SINCE, WIRE_8_SINCE


@dataclass(frozen=True)
class RingFlag:
    """A flag of the ring state that needs wire version `since`. doing: names the operation in refusals."""

    since: int
    is_set: Callable[[RingState], bool]
    set: Callable[[RingState], RingState]
    doing: str


WIRE_6 = RingFlag(CODE_SINCE, attrgetter("has_wire_6"), RingState.with_wire_6, "the first use of {feature}")
WIRE_7 = RingFlag(WIRE_7_SINCE, attrgetter("has_wire_7"), RingState.with_wire_7, "the first use of {feature}")
WIRE_8 = RingFlag(WIRE_8_SINCE, attrgetter("has_wire_8"), RingState.with_wire_8, "the first use of {feature}")


class UpgradeGate:
    """Sets a flag of the ring for good. A node that learns it refuses older peers and cannot be downgraded."""

    def __init__(self, cluster: Cluster, consensus: RingConsensus, flag: RingFlag) -> None:
        self._cluster, self._consensus, self._flag = cluster, consensus, flag

    @property
    def is_enabled(self) -> bool:
        """Whether this node has learned the flag."""
        return self._flag.is_set(self._cluster.view.state)

    @property
    def may_be_enabled(self) -> bool:
        """Whether the flag is set, or this node could have missed it."""
        return self._flag.is_set(self._cluster.view.state) or not self._cluster.knows_announcements

    def check(self, feature: str) -> None:
        """Raise NotSafe if the flag is not set, and a member is down or too old. Changes nothing."""
        if not self.is_enabled:
            check_all_upgraded(self._cluster, self._flag.doing.format(feature=feature), feature, self._flag.since)

    async def require(self, feature: str) -> None:
        """Set the flag at all members, unless it is set. feature: for the message. Raises NotSafe, RingUndecided."""

        def with_flag(state: RingState) -> RingState:
            self.check(feature)
            return self._flag.set(state)

        if self.is_enabled:
            return
        self.check(feature)
        doing = self._flag.doing.format(feature=feature)
        # A member counts as up for some seconds after it fails, and the flag cannot be taken back.
        await drain_all_members(self._cluster, doing, "")
        await self._consensus.amend(with_flag)
        with suppress(NotSafe):  # a member that misses it catches up; a change that cannot wait asks all again
            await drain_all_members(self._cluster, doing, "")
