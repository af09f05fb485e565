"""The pace of a job that deletes.

Looking for what is due is routine work, with its small budget. Deleting is not: its amount follows what clients write,
so it has to keep up with them. It gives way to the clients of any node, but only as far as a requested run does.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial

from dynafs.auditing.own_deletes import OVERTAKEN
from dynafs.background.expiry.backlog import Backlog
from dynafs.background.expiry.pauses import Pauses
from dynafs.errors import DynafsError
from dynafs.jobs.cluster_throttle import ClusterThrottle
from dynafs.jobs.job import REQUESTED_SHARE_MIN, STEP_PAUSE_S_MAX, Job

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
        """End a step of the search, which has found so many things to delete."""
        self.backlog.run.due += due
        await (self._end_free_step() if due else self.job.step())

    @asynccontextmanager
    async def deleting(self) -> AsyncIterator[None]:
        """Run one step of deletes, and pause after it. Raises what `Pauses.check` raises."""
        await self._pauses.check()
        await self._end_free_step()
        now_s = asyncio.get_running_loop().time
        began_s = now_s()
        yield
        share = self.job.use_share(max(self._throttle.share(), REQUESTED_SHARE_MIN))
        await asyncio.sleep(PAUSE_S + min((now_s() - began_s) * (1 / share - 1), STEP_PAUSE_S_MAX))
        self.backlog.run.deleting_s += now_s() - began_s
        await self._end_free_step()

    async def _end_free_step(self) -> None:
        """Wait only while the job is paused, and charge the budget nothing."""
        await self.job.admit(0)
        self.job.note_repair()

    def note(self, error: DynafsError) -> None:
        """Count a delete that has failed, unless a client has deleted, replaced or locked the version."""
        if not isinstance(error, OVERTAKEN):
            self.backlog.run.failed += 1
            self.job.note(error)
