"""Background jobs: each works in small steps, and can be paused, limited and observed between two of them."""

import asyncio
import math
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from functools import partial

from dynafs.api.operating.jobs import JobStatus
from dynafs.errors import DynafsError
from dynafs.errors.blame import blame_of
from dynafs.jobs.budget import Allowance, Budget
from dynafs.jobs.headway import Headway
from dynafs.jobs.progress import Progress
from dynafs.jobs.throttle import Throttle
from dynafs.jobs.turn import Turn
from dynafs.observe import metrics
from dynafs.observe.assertions import note_bug
from dynafs.observe.failures import LASTING, NODE, REPEATED, count_failure, end_failures, public_text
from dynafs.observe.supervision import described, log_bug, outcome_of, supervised
from dynafs.ports import Clock
from dynafs.ring.names import BYTES_PER_S_MAX
from dynafs.wire.messages.ring import TransferStatus

#: Jittered pause after a run that ended in a bug. It doubles with each such run in a row, up to the maximum.
FAILED_PAUSE_S_MIN, FAILED_PAUSE_S_MAX = 1.0, 300.0
#: Window over which a job's rate is measured.
RATE_WINDOW_S = 2.0
#: Longest pause between two steps in favour of clients.
STEP_PAUSE_S_MAX = 2.0
#: Smallest share of its normal pace for a run that was requested explicitly, or is urgent.
REQUESTED_SHARE_MIN = 0.5
#: The own limit of a job that only clients and operators slow down.
UNLIMITED = BYTES_PER_S_MAX
#: Time by which transfers may catch up with their limit, because timers are coarser than one small move.
BURST_S = 0.05
#: The jobs that copy data between nodes, or bring a node back in.
TRANSFER_JOBS = ("refill", "ring", "fragments", "conversion", "handoff", "anti-entropy", "return", "sweep")
#: The next run may be hours away, so only that can end a streak of failures.
_FAILING = LASTING._replace(count_min=REPEATED.count_min)


def work_of(job: str) -> str:
    """Return the name under which the failures of a job are counted."""
    return f"run the job {job}"


class Job:
    """Runs `work` at a jittered interval and on request.

    After a DynafsError the next run starts at the normal interval. Any other exception is a bug: the next run starts
    after a pause that grows with each such run in a row. A job without an interval then waits for the next request.
    """

    def __init__(
        self,
        status: JobStatus,
        work: Callable[["Job"], Awaitable[None]],
        clock: Clock,
        interval_s: float | None,
        throttle: Throttle | None = None,
        allow: Callable[[], Allowance] | None = None,
    ) -> None:
        """interval_s: None to run only on request. throttle: slows the job down in favour of clients. allow: returns
        the allowance of a run, if the job is routine work."""
        self.status = status
        self._work, self._clock, self._interval_s, self._throttle = work, clock, interval_s, throttle
        self._is_aligned: Callable[[], bool] = lambda: False
        #: monotonic time before which only a request starts the next run
        self._rests_until_s = -math.inf
        self._next_s = self._due_s()
        self._wakeup = asyncio.Event()
        #: set by a new limit, which ends the pause that follows from the former one
        self._relimited = asyncio.Event()
        self._task: asyncio.Task[None] | None = None
        #: limit set by an operator; replaces the job's own
        self._limit_bytes_per_s: int | None = None
        #: the job's own limit, restored when the operator removes theirs
        self._own_bytes_per_s: int | None = None
        #: whether the current run, or the next one if none is running, was requested explicitly
        self.is_requested = False
        #: whether another run was requested during the current one
        self._is_requested_again = False
        #: start of the current step
        self._stepped_s = clock.monotonic_s()
        #: bytes moved in the current window, and the window's start
        self._moved_bytes, self._moved_since_s = 0, clock.monotonic_s()
        #: consecutive runs that ended in a bug, and the last bug; state shown between runs
        self._bugs, self._bug, self._rest_state = 0, "", "idle"
        #: whether the current run has recorded an error, and one for which this node is to blame
        self._has_error = self._is_to_blame = False
        #: time at which the bytes admitted so far are within the limit
        self._admitted_s = -math.inf
        self.progress = Progress(status, clock.monotonic_s)
        self._is_held = False
        #: its own give_way yields within a step, where the job must not pause
        self.turn = Turn(clock)
        self._allow = allow
        #: of the current run
        self._allowance: Allowance | None = None
        #: called at the start of each run
        self.on_begin: Callable[[], None] = lambda: None

    def start(self) -> None:
        """Start the job's schedule."""
        self._task = supervised(f"job {self.status.name}", self._run)

    async def close(self) -> None:
        """Cancel the job."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)

    def run_soon(self, within_s: float = 0.0) -> None:
        """Start the next run within some seconds."""
        self._next_s = min(self._next_s, self._clock.monotonic_s() + within_s)
        self._wakeup.set()

    def rest(self, pause_s: float) -> None:
        """Keep the schedule from starting another run for some time. Called by the work."""
        self._rests_until_s = self._clock.monotonic_s() + pause_s

    def backdate(self, passed_s: float) -> None:
        """Note that the current run resumes work which began this long ago, and has less time left."""
        if self._allowance is not None:
            self._allowance.backdate(passed_s)

    def align_while(self, is_idle: Callable[[], bool]) -> None:
        """While a condition holds, run at multiples of the interval by the wall clock, and so together with other
        nodes. Pauses stay within the range of the jitter."""
        self._is_aligned = is_idle

    def run_now(self) -> None:
        """Request a run; resumes a paused job. A run in progress finishes first and another one follows, because the
        current one may have missed recent changes."""
        self.is_requested = True
        self._is_requested_again = self.status.begun > self.status.runs + self.status.failures
        if self.status.state != "busy":
            self.status.state = "starting"
        self.resume()
        self.run_soon()

    def pause(self) -> None:
        """Stop after the current step, until `resume`."""
        self.status.is_paused = True

    def resume(self) -> None:
        """Continue with the next step."""
        self.status.is_paused = False
        self._wakeup.set()

    def hold(self, *, is_on: bool) -> None:
        """Pause or resume for the node's own reasons, whatever an operator has chosen."""
        if is_on != self._is_held:
            self._is_held = is_on
            self._wakeup.set()

    def jittered(self, pause_s: float) -> float:
        """Return a random pause of 0.5 to 1.5 times this one, so that nodes do not run their jobs in step."""
        return pause_s * (0.5 + self._clock.random_bytes(1)[0] / 255)

    def pace_s(self, size_bytes: int, bytes_per_s: int) -> float:
        """Return how long moving this many bytes should take: at `bytes_per_s`, or at the operator's limit if one is
        set."""
        self._own_bytes_per_s = bytes_per_s
        self.status.bytes_per_s_max = self._limit_bytes_per_s or bytes_per_s
        self._measure_rate(size_bytes)
        return size_bytes / self.status.bytes_per_s_max

    async def admit(self, size_bytes: int) -> None:
        """Wait until this many bytes more are within the limit, and for as long as the job is paused. Unlike `step`,
        it serves several tasks at once."""
        await self._pause(self._charge(size_bytes))

    def count_moved(self, size_bytes: int, admitted_bytes: int = 0) -> None:
        """Count bytes that were moved. Those that were not admitted before delay the next ones."""
        self._charge(max(size_bytes - admitted_bytes, 0))
        self._measure_rate(size_bytes)
        # The window has paused for clients already.
        self._stepped_s = self._clock.monotonic_s()
        if size_bytes:
            self.note_repair()
            self.progress.headway.note_moved()

    def note_repair(self) -> None:
        """Exempt the current step so far from the budget of routine work, because it has restored a copy."""
        if self._allowance is not None:
            self._allowance.begin_step()

    def _charge(self, size_bytes: int) -> float:
        """Return how long it takes until these bytes are within the limit."""
        if self._limit_bytes_per_s is None:
            return 0.0
        now_s = self._clock.monotonic_s()
        self._admitted_s = max(self._admitted_s, now_s - BURST_S) + size_bytes / self._limit_bytes_per_s
        return self._admitted_s - now_s

    def use_share(self, share: float) -> float:
        """Return the share of its pace that this run gets of what a throttle allows, and show it."""
        if self.is_requested or (self._allowance is not None and self._allowance.is_urgent):
            share = max(share, REQUESTED_SHARE_MIN)
        self.status.share = round(share, 3)
        return share

    def _measure_rate(self, size_bytes: int) -> None:
        now_s = self._clock.monotonic_s()
        self._moved_bytes += size_bytes
        if now_s - self._moved_since_s >= RATE_WINDOW_S:
            self.status.bytes_per_s = round(self._moved_bytes / (now_s - self._moved_since_s))
            self._moved_bytes, self._moved_since_s = 0, now_s

    def limit(self, bytes_per_s: int | None) -> None:
        """Set the operator's limit; None restores the job's own."""
        if self._limit_bytes_per_s is None:
            self._own_bytes_per_s = self.status.bytes_per_s_max
        self._limit_bytes_per_s = bytes_per_s
        self.status.bytes_per_s_max = bytes_per_s or self._own_bytes_per_s
        self._admitted_s = -math.inf
        self._relimited.set()

    def note(self, error: DynafsError) -> None:
        """Record an error that does not end the run."""
        self.status.last_error, self._has_error = error.message, True
        self.progress.headway.note_error(error)
        self._count(error)

    def _count(self, error: BaseException) -> None:
        if blame_of(error) == "node":
            self._is_to_blame = True
            cure = f"remove the cause, then run `dynafs jobs --node {NODE} --start {self.status.name}`"
            count_failure(work_of(self.status.name), public_text(error), _FAILING, cure)

    @property
    def is_routine(self) -> bool:
        """Whether peers may hold what they do for the current run to their budget of routine work."""
        return self._allowance is not None and not self.is_requested and self._allowance.has_time

    @property
    def has_error(self) -> bool:
        """Whether the current run has recorded an error."""
        return self._has_error

    async def step(self, pause_s: float = 0.0) -> None:
        """End a step: wait for `pause_s`, longer while client requests are slow or routine work is over its budget, and
        for as long as the job is paused. Without a wait, it yields to the event loop when its turn is over."""
        if self._throttle is not None:
            share = self.use_share(self._throttle.share())
            worked_s = max(self._clock.monotonic_s() - self._stepped_s, 0.0)
            pause_s = min((pause_s + worked_s) / share - worked_s, max(pause_s, STEP_PAUSE_S_MAX))
        if self._allowance is not None and not self.is_requested:
            pause_s = max(pause_s, self._allowance.end_step())
        await self._pause(pause_s)
        if self._allowance is not None:
            self._allowance.begin_step()

    async def give_way(self) -> None:
        """End a step if the job's turn on the event loop is over. Cheap enough to call for each record."""
        if self.turn.is_over:
            await self.step()

    async def _pause(self, pause_s: float) -> None:
        if pause_s > 0:
            self._relimited.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(pause_s):
                    await self._relimited.wait()
            self.turn.begin()
        else:
            await self.turn.give_way()
        await self._wait_while_paused()
        self._stepped_s = self._clock.monotonic_s()

    async def _wait_while_paused(self) -> None:
        while self.status.is_paused or self._is_held:
            self.status.state = "paused"
            await self._wait_for_wakeup(None)
        self.status.state = "busy"

    def _due_s(self) -> float:
        """Return the time of the next scheduled run, infinity without an interval."""
        if (interval_s := self._interval_s) is None:
            return math.inf
        pause_s = self.jittered(interval_s)
        if self._is_aligned():
            pause_s = 1.5 * interval_s - (self._clock.wall_ms() / 1000 + interval_s / 2) % interval_s
        return max(self._clock.monotonic_s() + pause_s, self._rests_until_s)

    async def _run(self) -> None:
        while True:
            wait_s = max(self._next_s - self._clock.monotonic_s(), 0.0)
            await self._wait_for_wakeup(None if math.isinf(wait_s) else wait_s)
            is_paused = self.status.is_paused or self._is_held
            if is_paused or self._clock.monotonic_s() < self._next_s:
                self.status.state = "paused" if is_paused else self._rest_state
                if is_paused:
                    await self._wait_for_wakeup(None)
                    # The next wait may be long.
                    self._show_resumed()
                continue
            await self._run_once()

    def _show_resumed(self) -> None:
        if self.status.state == "paused" and not (self.status.is_paused or self._is_held):
            self.status.state = self._rest_state

    async def _run_once(self) -> None:
        self.status.state, self._next_s = "busy", math.inf
        self.status.begun += 1
        self.status.began_unix_ms = self._clock.wall_ms()
        self._stepped_s = self._moved_since_s = self._clock.monotonic_s()
        self._moved_bytes, self._has_error, self._is_to_blame = 0, False, False
        self._allowance = None if self._allow is None else self._allow()
        self.on_begin()
        error = await outcome_of(partial(self._work, self))
        self._allowance = None
        self.progress.end()
        if error is not None:
            self.status.failures += 1
            code = error.code if isinstance(error, DynafsError) else "internal_error"
            metrics.job_failures.labels(self.status.name, code).inc()
        if error is None or isinstance(error, DynafsError):
            self._settle(error)
        else:
            self._fail(error)
        self.is_requested = self._is_requested_again and self._next_s <= self._clock.monotonic_s()
        self._is_requested_again, self.status.bytes_per_s = False, 0
        self.status.state = "starting" if self.is_requested else self._rest_state

    def _settle(self, error: DynafsError | None) -> None:
        """Finish a run that succeeded or ended with a DynafsError."""
        self._bugs, self._bug, self._rest_state = 0, "", "idle"
        if error is not None:
            self.note(error)
        else:
            self.status.runs += 1
            self.status.last_error = self.status.last_error if self._has_error else ""
            if not self._is_to_blame:
                end_failures(work_of(self.status.name))
        # A request that arrived during the run starts another one.
        self._next_s = min(self._next_s, self._due_s())
        # Without another run, what has failed is left to other jobs.
        if not self._has_error or math.isinf(self._next_s):
            self.progress.headway.clear()

    def _fail(self, error: BaseException) -> None:
        """Finish a run that ended in a bug. Earlier requests for a run wait for the pause, too."""
        self._count(error)
        bug = described(error)
        if bug != self._bug:
            # A repeated bug is logged once.
            log_bug("job.failed", error, job=self.status.name)
        else:
            note_bug(error)
        self._bugs, self._bug, self._rest_state = self._bugs + 1, bug, "failed"
        self.status.last_error = bug
        pause_s = min(FAILED_PAUSE_S_MIN * 2.0 ** min(self._bugs - 1, 30), FAILED_PAUSE_S_MAX)
        self._next_s = math.inf if self._interval_s is None else self._clock.monotonic_s() + self.jittered(pause_s)

    async def _wait_for_wakeup(self, timeout_s: float | None) -> None:
        self._wakeup.clear()
        try:
            async with asyncio.timeout(timeout_s):
                await self._wakeup.wait()
        except TimeoutError:
            return


class JobRegistry:
    """The background jobs of one node, by name, in the order in which they were added."""

    def __init__(self, clock: Clock, throttle: Throttle, budget: Budget | None = None) -> None:
        """throttle: slows jobs down in favour of clients. budget: of routine work, None for no limit."""
        self._clock, self._throttle = clock, throttle
        self.budget = budget or Budget(clock)
        self._statuses: dict[str, JobStatus] = {}
        self._jobs: dict[str, Job] = {}
        self._unscheduled: dict[str, Progress] = {}

    def status(self, name: str) -> JobStatus:
        """Return the status of a job. The job may be added later."""
        return self._statuses.setdefault(name, JobStatus(name))

    def add(
        self,
        name: str,
        work: Callable[[Job], Awaitable[None]],
        interval_s: float | None,
        bytes_per_s_max: int | None = None,
        *,
        within_s: float | None = None,
        frees_space: bool = False,
    ) -> Job:
        """Create a job. interval_s: None to run only on request. bytes_per_s_max: None if it moves no file contents.

        within_s: makes it routine work, whose runs should end in this time. frees_space: see `Allowance`.
        """
        allow = None if within_s is None else partial(Allowance, self.budget, within_s, frees_space=frees_space)
        status = self.status(name)
        status.bytes_per_s_max = bytes_per_s_max
        job = self._jobs[name] = Job(status, work, self._clock, interval_s, self._throttle, allow)
        return job

    def add_progress(self, name: str) -> Progress:
        """Show work like a job, although it runs in a task of its own."""
        progress = self._unscheduled[name] = Progress(self.status(name), self._clock.monotonic_s)
        return progress

    def __getitem__(self, name: str) -> Job:
        """Return a job by name."""
        return self._jobs[name]

    def run_soon(self, name: str, within_s: float = 0.0) -> None:
        """Start the next run of a job within some seconds."""
        self._jobs[name].run_soon(within_s)

    @property
    def by_name(self) -> Mapping[str, Job]:
        """All jobs, {name: job}."""
        return self._jobs

    def transfers(self) -> tuple[TransferStatus, ...]:
        """Return the jobs that copy data between nodes now."""
        return tuple(
            TransferStatus(one.name, one.phase, one.progress, one.left_s, one.bytes_per_s, one.is_paused)
            for one in self._statuses.values()
            if one.progress is not None and one.name in TRANSFER_JOBS
        )

    def repairs(self) -> dict[str, Headway]:
        """Return {job that restores or moves replicas: its headway}."""
        found = {name: job.progress for name, job in self._jobs.items()} | self._unscheduled
        return {name: found[name].headway for name in TRANSFER_JOBS if name in found and name != "conversion"}

    def clear_stalls(self) -> None:
        """Give repairs new time: a peer is back."""
        for headway in self.repairs().values():
            headway.clear()

    def start(self) -> None:
        """Start the schedules of all jobs."""
        for job in self._jobs.values():
            job.start()

    async def close(self) -> None:
        """Cancel all jobs."""
        for job in self._jobs.values():
            await job.close()
