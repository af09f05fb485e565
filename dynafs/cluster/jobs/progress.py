"""How far a run of a job is, and how long the rest will take."""

import math
from collections import deque
from collections.abc import Callable

from dynafs.api.operating.jobs import JobStatus
from dynafs.cluster.jobs.headway import Headway

#: The time left follows from the rate in the last SAMPLES intervals, so that it adapts to a new limit or load.
SAMPLES = 60
SAMPLE_INTERVAL_S = 1.0
#: Longest estimate, ten years.
LEFT_S_MAX = 3650 * 86_400


class Progress:
    """Shows the progress of one phase of a run in the job's status. Work is counted in any unit."""

    def __init__(self, status: JobStatus, monotonic_s: Callable[[], float]) -> None:
        self._status = status
        self._monotonic_s = monotonic_s
        self._total = self._done = 0.0
        self.headway = Headway(monotonic_s)
        #: (time, work done by then)
        self._samples: deque[tuple[float, float]] = deque(maxlen=SAMPLES)

    def begin(self, phase: str, total: float) -> None:
        """Start a phase with this much work, which may be an estimate. One without work is not shown."""
        self.end()
        if total > 0:
            self._total = total
            self._status.phase = phase
            self._status.progress = 0.0
            self._samples.append((self._monotonic_s(), 0.0))

    def advance(self, amount: float) -> None:
        """Count finished work."""
        if not self._total:
            return
        self._done = min(self._done + amount, self._total)
        self._status.progress = round(self._done / self._total, 4)
        now_s = self._monotonic_s()
        if now_s - self._samples[-1][0] >= SAMPLE_INTERVAL_S:
            since_s, before = self._samples[0]
            self._samples.append((now_s, self._done))
            self.headway.note_advance()
            if self._done > before:
                left_s = (self._total - self._done) * (now_s - since_s) / (self._done - before)
                self._status.left_s = math.ceil(min(left_s, LEFT_S_MAX))

    def end(self) -> None:
        """Show no progress any more."""
        self._total = self._done = 0.0
        self._samples.clear()
        self._status.phase = ""
        self._status.progress = None
        self._status.left_s = None
