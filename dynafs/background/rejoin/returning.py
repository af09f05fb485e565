"""The job `return`: brings a member back into service after the cluster has marked it out.

When a member learns that it is out, it takes four steps:
1. It marks itself as returning in the ring state.
2. It reviews its records (`return_review`).
3. It waits until no copy that it sent earlier can still arrive.
4. It marks itself as in.

A member is "vacated" if its partitions were given to other nodes meanwhile. A later ring change, the "change back",
returns them to it.
"""

import asyncio
import math

from dynafs.background.rejoin.return_review import ReturnReview, ReviewServices
from dynafs.cluster.coordinator.commit_gate import CommitGate
from dynafs.cluster.jobs.job import Job, JobRegistry
from dynafs.cluster.jobs.progress import SAMPLE_INTERVAL_S
from dynafs.core.ring.absence import returning, taken_in
from dynafs.core.ring.transition import Absence, RingState
from dynafs.errors import ReplicaIncomplete, RingChanged
from dynafs.local.observe.events import get_logger

log = get_logger()

#: Pause before a step that has failed is tried again.
RETRY_S = 1.0
#: How long a member that is in again keeps its data for the change back.
KEEP_S = 3600.0
#: The jobs that act on what a node holds. They wait while its records are closed, and while it is vacated: they would
#: hand over all that the change back would then fetch again.
HELD_JOBS = ("handoff", "anti-entropy", "walk", "collection", "conversion", "expiry", "lifecycle")


class Return:
    """Brings one node back in."""

    def __init__(self, services: ReviewServices, gate: CommitGate, jobs: JobRegistry) -> None:
        self._services = services
        self._cluster = services.cluster
        self._consensus = services.consensus
        self._disk = services.disk
        self._gate = gate
        self._jobs = jobs
        #: loop time at which this node started, or was last away
        self._away_s = self._cluster.loop.time()
        self.job = jobs.add("return", self._work, None)
        self._review = ReturnReview(services, self.job.progress)
        #: the absence that the review is for
        self._absence = Absence(0)
        #: the loop time at which this node began the review
        self._began_s = -math.inf

    def wake(self) -> None:
        """React to the ring state: schedule the return if this node is away, and hold or release HELD_JOBS."""
        view = self._cluster.view
        me = self._cluster.me
        now_s = self._cluster.loop.time()
        if me in view.away:
            self._away_s = now_s
            self.job.run_soon()
        # If the change back cannot begin, the old records here must not keep deleted chunks for ever.
        left_s = self._away_s + KEEP_S - now_s if me in view.ring.vacated else 0.0
        for name in HELD_JOBS:
            self._jobs[name].hold(is_on=me in view.away or left_s > 0)
        if left_s > 0:
            self.job.run_soon(left_s)

    async def _work(self, job: Job) -> None:
        """Take the steps of a return. If one raises, the job runs again after RETRY_S."""
        cluster = self._cluster
        me = self._cluster.me
        if me not in cluster.view.away:
            self.wake()
            return
        if self._disk.progress.failure:
            return
        job.run_soon(RETRY_S)
        await cluster.catch_up([node for node in cluster.others if cluster.is_up(node)])
        if me in cluster.view.out:
            # Let the commits in progress end: they may follow settings from before the absence.
            await self._gate.drain(None)
            await self._consensus.amend(self._returning)
        if (absence := cluster.view.state.away.get(me)) is None:
            return
        if self._disk.may_hold_deleted:
            raise ReplicaIncomplete(cluster.witnesses)
        if absence != self._absence:
            self._review = ReturnReview(self._services, job.progress)
            self._absence = absence
            self._began_s = cluster.loop.time()
        await self._review.run(job)
        await self._wait_for_copies(job)
        self._away_s = cluster.loop.time()
        await self._consensus.amend(self._taken_in)
        log.info("node.returned")

    async def _wait_for_copies(self, job: Job) -> None:
        """Wait until no copy sent before the review can still arrive, since peers will accept them again."""
        left_s = self._began_s + self._cluster.limits.delivered_s - self._cluster.loop.time()
        job.progress.begin("wait", left_s)
        while left_s > 0:
            pause_s = min(left_s, SAMPLE_INTERVAL_S)
            await asyncio.sleep(pause_s)
            job.progress.advance(pause_s)
            left_s -= pause_s

    def _returning(self, state: RingState) -> RingState:
        """Return the state with this node marked as returning. Raises RingChanged if it is not out."""
        if self._cluster.me not in state.out:
            raise RingChanged(state.version)
        return returning(state, self._cluster.me)

    def _taken_in(self, state: RingState) -> RingState:
        """Return the state with this node in again. Raises RingChanged unless the review was for this absence."""
        if state.away.get(self._cluster.me) != self._absence or not self._absence.returning_at:
            raise RingChanged(state.version)
        return taken_in(state, self._cluster.me)
