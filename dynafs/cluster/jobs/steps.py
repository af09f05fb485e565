"""The steps of a run: between two of them, a job is paused, limited, and slowed down in favour of clients."""

import asyncio
import math
from contextlib import suppress

from dynafs.api.operating.jobs import JobStatus
from dynafs.cluster.jobs.budget import Allowance
from dynafs.cluster.jobs.progress import Progress
from dynafs.cluster.jobs.throttle import Throttle
from dynafs.cluster.jobs.turn import Turn
from dynafs.local.ports import Clock

#: Window over which a job's rate is measured.
RATE_WINDOW_S = 2.0
#: Longest pause between two steps in favour of clients.
STEP_PAUSE_S_MAX = 2.0
#: Smallest share of its normal pace for a run that was requested explicitly, or is urgent.
REQUESTED_SHARE_MIN = 0.5
#: Time by which transfers may catch up with their limit, because timers are coarser than one small move.
BURST_S = 0.05


class Steps:
    """The part of a job that sets its pace."""

    def __init__(self, status: JobStatus, clock: Clock, throttle: Throttle | None) -> None:
        self.status = status
        self._clock = clock
        self._throttle = throttle
        self._wakeup = asyncio.Event()
        #: set by a new limit, which ends the pause that follows from the former one
        self._relimited = asyncio.Event()
        #: limit set by an operator; replaces the job's own
        self._limit_bytes_per_s: int | None = None
        #: the job's own limit, restored when the operator removes theirs
        self._own_bytes_per_s: int | None = None
        #: whether the current run, or the next one if none is running, was requested explicitly
        self.is_requested = False
        self._requested_s = -math.inf
        #: start of the current step
        self._stepped_s = clock.monotonic_s()
        #: bytes moved in the current window
        self._moved_bytes = 0
        #: the window's start
        self._moved_since_s = clock.monotonic_s()
        #: time at which the bytes admitted so far are within the limit
        self._admitted_s = -math.inf
        self.progress = Progress(status, clock.monotonic_s)
        self._is_held = False
        #: grows whenever a pause may have ended, after which what a run has read is out of date
        self.resumptions = 0
        #: its own give_way yields within a step, where the job must not pause
        self.turn = Turn(clock)
        #: of the current run
        self._allowance: Allowance | None = None

    def _begin_steps(self, allowance: Allowance | None) -> None:
        self._stepped_s = self._moved_since_s = self._clock.monotonic_s()
        self._moved_bytes = 0
        self._allowance = allowance

    def _end_steps(self, *, is_requested: bool) -> None:
        """Reset the pacing at the end of a run, and note whether the next run has been requested."""
        self._allowance = None
        self.status.bytes_per_s = 0
        self.is_requested = is_requested

    def _note_request(self) -> None:
        self.is_requested = True
        self._requested_s = self._clock.monotonic_s()

    @property
    def requested_ago_s(self) -> float:
        """The time since the last request for a run."""
        return self._clock.monotonic_s() - self._requested_s

    def backdate(self, passed_s: float) -> None:
        """Note that the current run resumes work which began this long ago, and has less time left."""
        if self._allowance is not None:
            self._allowance.backdate(passed_s)

    def pause(self) -> None:
        """Stop after the current step, until `resume`."""
        self.status.is_paused = True

    def resume(self) -> None:
        """Continue with the next step."""
        self.status.is_paused = False
        self.resumptions += 1
        self._wakeup.set()

    def hold(self, *, is_on: bool) -> None:
        """Pause or resume for the node's own reasons, whatever an operator has chosen."""
        if is_on != self._is_held:
            self._is_held = is_on
            self.resumptions += not is_on
            self._wakeup.set()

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
        """Return the fraction of its full rate at which this run may go, and record that in its status.

        share: the fraction that the throttle allows. A requested or urgent run gets at least `REQUESTED_SHARE_MIN`.
        """
        if self.is_requested or (self._allowance is not None and self._allowance.is_urgent):
            share = max(share, REQUESTED_SHARE_MIN)
        self.status.share = round(share, 3)
        return share

    def _measure_rate(self, size_bytes: int) -> None:
        now_s = self._clock.monotonic_s()
        self._moved_bytes += size_bytes
        if now_s - self._moved_since_s >= RATE_WINDOW_S:
            self.status.bytes_per_s = round(self._moved_bytes / (now_s - self._moved_since_s))
            self._moved_bytes = 0
            self._moved_since_s = now_s

    def limit(self, bytes_per_s: int | None) -> None:
        """Set the operator's limit; None restores the job's own."""
        if self._limit_bytes_per_s is None:
            self._own_bytes_per_s = self.status.bytes_per_s_max
        self._limit_bytes_per_s = bytes_per_s
        self.status.bytes_per_s_max = bytes_per_s or self._own_bytes_per_s
        self._admitted_s = -math.inf
        self._relimited.set()

    @property
    def is_routine(self) -> bool:
        """Whether peers may hold what they do for the current run to their budget of routine work."""
        return self._allowance is not None and not self.is_requested and self._allowance.has_time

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

    async def _wait_for_wakeup(self, timeout_s: float | None) -> None:
        self._wakeup.clear()
        try:
            async with asyncio.timeout(timeout_s):
                await self._wakeup.wait()
        except TimeoutError:
            return
