"""Keeps a node that has just started from reporting ready until the cluster can spare the next one.

Problem: a disruption budget or a rolling restart stops the next node as soon as this one is ready. A quorum of its own
is not enough for that. The others may still dial its old address, and its new disk may lack fragments.

Rule: the node serves requests at once. But it is ready only when it is connected both ways with every running member,
and when its missing fragments leave room for another node to stop.

Load balancers use the same signal, so neither wait may leave clients without a node. The first has a time limit,
because one broken link can hold up every node. The second applies only while an intact member serves.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from dynafs.admin.survey.node_status import StatusSurvey
from dynafs.background.resync.fragment_refill import FragmentRefill
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.ring.safety import undecodable
from dynafs.local.observe.supervision import cancel_and_wait, supervised

#: The longest wait for connections once the node has a quorum. DNS caches in clusters commonly keep an answer for 30 s.
MEETING_S_MAX = 120.0
#: Pauses between checks of the quorum, of the peers' connections, and of the fragments.
QUORUM_PAUSE_S = 0.05
MEETING_PAUSE_S = 0.1
REFILL_PAUSE_S = 2.0


class Arrival:
    """Follows one node from its start until others can depend on it."""

    def __init__(self, cluster: Cluster, surveyor: StatusSurvey, fragments: FragmentRefill) -> None:
        self._cluster = cluster
        self._surveyor = surveyor
        self._fragments = fragments
        #: whether a running member and this node may not be connected both ways yet
        self.is_meeting = False
        self._needs_fragments = False
        self._task: asyncio.Task[None] | None = None

    @property
    def lacks_fragments(self) -> bool:
        """Whether the node waits for its fragments."""
        return self._needs_fragments and self._fragments.is_refilling

    def start(self, has_quorum: Callable[[], bool], *, has_met_all: bool) -> None:
        """Begin to wait.

        has_quorum: returns whether this node can serve requests.
        has_met_all: the node is already connected both ways with every member.
        """
        self.is_meeting = not has_met_all
        self._needs_fragments = True
        self._task = supervised("wait for readiness", lambda: self._wait(has_quorum))

    async def _wait(self, has_quorum: Callable[[], bool]) -> None:
        # Only then does the node know the members, and whether it has lost a disk.
        while not has_quorum():  # noqa: ASYNC110
            await asyncio.sleep(QUORUM_PAUSE_S)
        if self.is_meeting:
            with suppress(TimeoutError):
                async with asyncio.timeout(MEETING_S_MAX):
                    await self._surveyor.wait_reached(MEETING_PAUSE_S)
            self.is_meeting = False
        while self._fragments.is_refilling:
            self._needs_fragments = await self._are_fragments_needed()
            await asyncio.sleep(REFILL_PAUSE_S)
        self._needs_fragments = False

    async def _are_fragments_needed(self) -> bool:
        """Return whether an intact member serves, without which some coded chunks could not be read."""
        reports = await self._surveyor.ask(among=self._cluster.required)
        intact = {node for node, one in reports.items() if one.is_serving and one.is_intact}
        return any(undecodable(self._cluster.view.reading_ring, intact - {node}) for node in intact)

    async def close(self) -> None:
        """Stop waiting."""
        await cancel_and_wait(self._task)
