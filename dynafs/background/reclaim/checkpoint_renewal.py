"""Renews the checkpoints of the index before a reclaim removes chunks that they list.

With a single replica, a node recovers a lost index from its hourly checkpoint, and the grace period of garbage
collection keeps the chunks that the checkpoint needs. A *reclaim* frees deleted data without that grace. So once it has
chosen its chunks, it asks for new checkpoints, which no longer list them. All members take one, since a record and its
chunks have different owners.

The reclaim waits up to 30 s for them. A checkpoint that does not fit is taken after the compaction.
"""

import asyncio
from contextlib import suppress

from dynafs.background.compaction.checkpointing import Checkpointer
from dynafs.background.repair.job_runs import POLL_S
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.wire.messages.reclaim import CheckpointState, RenewCheckpoint
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer

#: A full disk waits no longer. A checkpoint that needs more time, or the freed space, is finished afterwards.
WAIT_S_MAX = 30.0


class CheckpointRenewal:
    """Asks all members for a new checkpoint, and answers for this one."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        #: set by a node that has a data directory
        self.checkpointer: Checkpointer | None = None

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer nodes that reclaim."""
        dispatcher.register(RenewCheckpoint, lambda _, request, _body: self._serve(request))

    def _serve(self, request: RenewCheckpoint) -> Answer[CheckpointState]:
        if self.checkpointer is not None and request.starts:
            self.checkpointer.renew()
        return Answer(CheckpointState(self.checkpointer is not None and self.checkpointer.is_renewing))

    async def renew_all(self) -> None:
        """Return when every member that answers has tried to take a checkpoint."""
        if self.checkpointer is None or self._cluster.view.n > 1:
            return
        nodes = sorted(self._cluster.view.required)
        starts = True
        with suppress(TimeoutError):
            async with asyncio.timeout(WAIT_S_MAX):
                while nodes := await self._renewing(nodes, RenewCheckpoint(starts)):
                    starts = False
                    await asyncio.sleep(POLL_S)

    async def _renewing(self, nodes: list[str], request: RenewCheckpoint) -> list[str]:
        """Send the request to these nodes, and return those that are still taking their checkpoint."""
        asked = await self._cluster.ask_all(nodes, request)
        return [node for node, answer in asked.replies.items() if answer.message.is_renewing]
