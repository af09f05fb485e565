"""The job that takes checkpoints of the index while no other node has its records."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

from dynafs.errors import StoreError
from dynafs.jobs.job import Job, JobRegistry
from dynafs.membership import RingRegister
from dynafs.observe import metrics
from dynafs.observe.events import get_logger
from dynafs.observe.failures import LASTING, NODE, count_failure, end_failures
from dynafs.ports import Clock, Store
from dynafs.ports.progress import Position
from dynafs.ring.transition import RingState
from dynafs.storage.checkpoints import CheckpointWriter

log = get_logger()

RATE_BYTES_PER_S_MAX = 32 << 20
#: Delay of the first checkpoint.
FIRST_AFTER_S = 60.0
_WORK = "take a checkpoint of its index"


class Checkpointer:
    """Schedules the checkpoints of one node."""

    def __init__(self, writer: CheckpointWriter, register: RingRegister, store: Store, clock: Clock) -> None:
        self._writer, self._register, self._store, self._clock = writer, register, store, clock
        self._progress = store.progress
        self._interval_s = 0.0
        #: of the disk when the last checkpoint of this run began
        self._position: Position | None = None

    def schedule(self, jobs: JobRegistry, interval_s: float) -> None:
        """Add the job if the node needs it. interval_s: 0 to run only on request."""
        if self._register.state.ring.n > 1:
            self._writer.remove_all()
            return
        self._interval_s = interval_s
        self._job = jobs.add(
            "checkpoint", self._run, interval_s or None, RATE_BYTES_PER_S_MAX, within_s=interval_s or None
        )
        self._register.observe(self._on_ring)
        if not interval_s:
            return
        due_s = FIRST_AFTER_S
        if (latest := self._writer.latest()) is not None:
            metrics.index_checkpoint.set(latest.taken_ms / 1000)
            # Frequent restarts must not postpone it for ever.
            due_s = interval_s - (self._clock.wall_ms() - latest.taken_ms) / 1000
        self._job.run_soon(min(due_s, interval_s))

    def _on_ring(self, before: RingState, state: RingState) -> None:
        if before.ring != state.ring and (self._interval_s or state.ring.n > 1):
            self._job.run_soon()

    async def _run(self, job: Job) -> None:
        if self._register.state.ring.n > 1:
            await asyncio.to_thread(self._writer.remove_all)
            metrics.index_checkpoint.set(0)
            return
        if self._progress.doubt is not None:
            # A loss must start its new generation first, or the good checkpoint would be replaced.
            job.run_soon(FIRST_AFTER_S)
            return
        try:
            self._progress.check_in_place()
            if job.is_requested or not await self._is_current():
                await self._take(job)
            else:
                # An alert on the age of the checkpoint must not fire on an idle node.
                metrics.index_checkpoint.set(self._clock.wall_ms() / 1000)
            end_failures(_WORK)
        except StoreError as error:
            log.warning("checkpoint.failed", error=error.message)
            # The job's own count would take hours, and leaves out a lack of space.
            cure = f"remove the cause, then run `dynafs jobs --node {NODE} --start checkpoint`"
            count_failure(_WORK, error.message, LASTING, cure)
            raise
        finally:
            if self._interval_s:
                job.run_soon(self._interval_s)

    async def _is_current(self) -> bool:
        """Return whether the last checkpoint has every change."""
        is_unchanged = self._position is not None and self._position == self._progress.position
        return is_unchanged and not self._progress.has_changed and bool(await asyncio.to_thread(self._writer.latest))

    async def _take(self, job: Job) -> None:
        loop, now_ms = asyncio.get_running_loop(), self._clock.wall_ms()
        position, self._position = self._progress.position, None
        steps = self._writer.take(now_ms)
        # It is copied, except for the tables of the previous checkpoint, and then verified.
        job.progress.begin("index", 2 * self._store.index_size_bytes())
        # One thread, so that the cleanup after a cancellation waits for the running step.
        with ThreadPoolExecutor(1, thread_name_prefix="checkpoint") as thread:
            try:
                while size_bytes := await loop.run_in_executor(thread, lambda: next(steps, 0)):
                    job.progress.advance(size_bytes)
                    await job.step(job.pace_s(size_bytes, RATE_BYTES_PER_S_MAX))
            finally:
                await loop.run_in_executor(thread, steps.close)
        self._position = position
        metrics.index_checkpoint.set(now_ms / 1000)
        log.info("checkpoint.taken")
