"""Limits the speed of the expiry jobs, so that they keep up with writers without slowing clients down.

Looking for what is due is routine work, and is charged to the node's small budget for that. Deleting is not: its amount
follows what clients write. After each group of deletes, the job sleeps long enough to keep to a *share* of the time.
That share shrinks while the clients of any node are slowed, but not below that of a run that an operator requests.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial

from dynafs.background.expiry.backlog import Backlog
from dynafs.background.expiry.pauses import Pauses
from dynafs.cluster.jobs.cluster_throttle import ClusterThrottle
from dynafs.cluster.jobs.job import REQUESTED_SHARE_MIN, STEP_PAUSE_S_MAX, Job
from dynafs.errors import DynafsError
from dynafs.objects.auditing.own_deletes import OVERTAKEN

#: Shortest pause after a wave of deletes.
PAUSE_S = 0.005


class Pace:
    """Paces and counts the deletes of one job."""

    def __init__(self, job: Job, throttle: ClusterThrottle, node: str, pauses: Pauses) -> None:
        self.job = job
        self._throttle = throttle
        self._pauses = pauses
        self.backlog = Backlog(job.status.name, node, partial(job.run_soon, 0.0))

    async def end_page(self, due: int) -> None:
        """Count the `due` items that a page of the search has found. Only a page without any is routine work."""
        self.backlog.run.due += due
        if due:
            await self._step_outside_budget()
        else:
            await self.job.step()

    @asynccontextmanager
    async def deleting(self) -> AsyncIterator[None]:
        """Run one step of deletes, and pause after it. Raises what `Pauses.check` raises."""
        await self._pauses.check()
        await self._step_outside_budget()
        now_s = asyncio.get_running_loop().time
        began_s = now_s()
        yield
        share = self.job.use_share(max(self._throttle.share(), REQUESTED_SHARE_MIN))
        worked_s = now_s() - began_s
        rest_s = worked_s * (1 / share - 1)
        await asyncio.sleep(PAUSE_S + min(rest_s, STEP_PAUSE_S_MAX))
        self.backlog.run.deleting_s += now_s() - began_s
        await self._step_outside_budget()

    async def _step_outside_budget(self) -> None:
        """Wait only while the job is paused, and charge the budget nothing."""
        await self.job.admit(0)
        # The budget is for routine work only, so deletes are counted like repairs.
        self.job.note_repair()

    def note(self, error: DynafsError) -> None:
        """Count a delete that has failed, unless a client has deleted, replaced or locked the version."""
        if not isinstance(error, OVERTAKEN):
            self.backlog.run.failed += 1
            self.job.note(error)
