"""Records that a promise keeps from their owners.

Problem: a conditional write that is given up, or whose condition fails, leaves promises behind. An owner that misses
the newest version then may not copy it, since it is older than the promise.

Rule: the owner that refuses a copy decides the file once more after a while: the newest version gets a stamp above all
promises.
"""

import asyncio
from collections.abc import Awaitable, Callable

from dynafs.coordinator.commit import UNSTAMPED
from dynafs.coordinator.decision import Decider
from dynafs.coordinator.goal import Goal, keep
from dynafs.coordinator.lesser_quorums import upkeep_quorum
from dynafs.errors import DynafsError
from dynafs.files import FileName, Version, VersionKind
from dynafs.files.name import file_key
from dynafs.jobs.tasks import BoundedTasks
from dynafs.membership.cluster import Cluster
from dynafs.observe.events import get_logger
from dynafs.quorum import ALL_OWNERS, QuorumPolicy

log = get_logger()

QuorumOf = Callable[[FileName], Awaitable[QuorumPolicy]]

#: Records that are decided at the same time; others wait for the next attempt to copy them.
TASKS_MAX = 16


class PromisedRecords:
    """Frees records of one node from promises that no write will use."""

    def __init__(self, cluster: Cluster, decider: Decider, quorum_of: QuorumOf, wait_s: float) -> None:
        """quorum_of: returns the quorum of a file's bucket. wait_s: after which a conditional write that is still
        under way would have ended."""
        self._decider, self._quorum_of, self._wait_s = decider, quorum_of, wait_s
        self._cluster = cluster
        self._keys: set[bytes] = set()
        self.tasks = BoundedTasks("promised records", TASKS_MAX)

    def free_later(self, key: bytes) -> None:
        """Free a record that could not be copied to this node, unless that is under way."""
        if key not in self._keys and not self.tasks.is_full:
            self._keys.add(key)
            self.tasks.begin(self._free(key))

    async def _free(self, key: bytes) -> None:
        try:
            await asyncio.sleep(self._wait_s)
            policy = await self._quorum_of(FileName.from_key(key))
            if not policy.is_available:
                least = upkeep_quorum(self._cluster, key, policy)
                decision = await self._decider.decide(Goal(key, least, keep, needs_new_stamp=True))
                if decision.record.newest is None:
                    # Nothing was stored above the promise: the version is at another owner, or only at a fallback.
                    everywhere = policy.asking(r=ALL_OWNERS)
                    await self._decider.decide(Goal(key, everywhere, _keep_or_bury, needs_new_stamp=True))
                log.info("record.freed", key=file_key(key).decode(errors="replace"))
        except DynafsError as error:
            log.debug("record.still_promised", key=file_key(key).decode(errors="replace"), code=error.code)
        finally:
            self._keys.discard(key)


def _keep_or_bury(newest: Version | None) -> Version | None:
    """Keep what an owner has. A version that no owner has was never confirmed, so a tombstone may supersede it."""
    return Version(UNSTAMPED, VersionKind.TOMBSTONE) if newest is None else None
