"""Background repair of records that an unused Paxos promise keeps from reaching one of their owners.

Problem: a conditional write that is given up, or whose condition fails, leaves promises behind. An owner that lacks the
newest version must then refuse a copy of it, since its stamp is below the promise.

Rule: after a while, the owner that refused the copy runs Paxos for the object itself, which stores the newest version
again under a stamp above all promises. This "frees" the record.
"""

import asyncio
from collections.abc import Awaitable, Callable

from dynafs.cluster.coordinator.commit import UNSTAMPED
from dynafs.cluster.coordinator.decision import Decider
from dynafs.cluster.coordinator.goal import Goal, keep
from dynafs.cluster.coordinator.lesser_quorums import upkeep_quorum
from dynafs.cluster.jobs.tasks import BoundedTasks
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.files import FileName, Version, VersionKind
from dynafs.core.files.name import file_key
from dynafs.core.quorum import ALL_OWNERS, QuorumPolicy
from dynafs.errors import DynafsError
from dynafs.local.observe.events import get_logger

log = get_logger()

QuorumOf = Callable[[FileName], Awaitable[QuorumPolicy]]

#: Records that are decided at the same time; others wait for the next attempt to copy them.
TASKS_MAX = 16


class PromisedRecords:
    """Frees records of one node from promises that no write will use."""

    def __init__(self, cluster: Cluster, decider: Decider, quorum_of: QuorumOf, wait_s: float) -> None:
        """Start with no record to free.

        quorum_of: returns the quorum policy of an object's bucket.
        wait_s: the delay before a record is freed, within which a conditional write that is under way would end.
        """
        self._decider = decider
        self._quorum_of = quorum_of
        self._wait_s = wait_s
        self._cluster = cluster
        self._keys: set[bytes] = set()
        self.tasks = BoundedTasks("promised records", TASKS_MAX)

    def free_later(self, key: bytes) -> None:
        """Schedule the freeing of a record, unless it is scheduled already or too many others are."""
        if key not in self._keys and not self.tasks.is_full:
            self._keys.add(key)
            self.tasks.begin(self._free(key))

    async def _free(self, key: bytes) -> None:
        """Wait, then give the newest version a stamp above all promises. A failure is only logged."""
        try:
            await asyncio.sleep(self._wait_s)
            policy = await self._quorum_of(FileName.from_key(key))
            if not policy.is_available:
                upkeep = upkeep_quorum(self._cluster, key, policy)
                decision = await self._decider.decide(Goal(key, upkeep, keep, needs_new_stamp=True))
                if decision.record.newest is None:
                    # Nothing was stored above the promise: the version is at another owner, or only at a fallback.
                    everywhere = policy.asking(r=ALL_OWNERS)
                    await self._decider.decide(Goal(key, everywhere, _tombstone_if_missing, needs_new_stamp=True))
                log.info("record.freed", key=file_key(key).decode(errors="replace"))
        except DynafsError as error:
            log.debug("record.still_promised", key=file_key(key).decode(errors="replace"), code=error.code)
        finally:
            self._keys.discard(key)


def _tombstone_if_missing(newest: Version | None) -> Version | None:
    """Return a tombstone to write if no owner has a version, otherwise None to keep the newest one.

    A version that no owner has was never acknowledged, so a tombstone may supersede it.
    """
    return Version(UNSTAMPED, VersionKind.TOMBSTONE) if newest is None else None
