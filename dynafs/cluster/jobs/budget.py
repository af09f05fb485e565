"""The processor budget of routine work, which restores no redundancy.

Problem: the throttle reacts only after clients have waited, and a node without clients of its own still serves those of
its peers. Work that reads a whole large store would take a core for hours.

Rule: all routine work of a node together gets one share of a core. Each step is charged the processor time of the whole
process while it ran, and a pause follows that pays for it. That includes reader threads and child tasks. It also
includes requests that were served meanwhile, so a busy node leaves routine work less.

The first second of a run is free, so a small store is never slowed down. Each run has a time within which it should
end. After a quarter of that time its share grows, and after half of it the run is no longer held back.
"""

import math
from collections.abc import Callable

from dynafs.local.ports import Clock

#: Processor time that each run gets without pauses.
FREE_S = 1.0
#: The part of its time after which the share of a run begins to grow.
GROWS_FROM = 0.25
#: The part after which the share is whole.
WHOLE_FROM = 0.5
#: The most that one step is charged. A longer one has waited for something, while the node did other work.
STEP_S_MAX = 0.1
#: Longest pause.
PAUSE_S_MAX = 2.0


class Budget:
    """The processor time of all routine work of one node."""

    def __init__(self, clock: Clock, share: float = 1.0, is_disk_filling: Callable[[], bool] = lambda: False) -> None:
        """Create a budget with nothing charged to it.

        share: the fraction of one core that routine work may use.
        is_disk_filling: returns whether work that frees space is urgent.
        """
        self.clock = clock
        self.share = share
        self.is_disk_filling = is_disk_filling
        #: processor time up to which steps are charged, and the monotonic time at which they are paid for
        self._charged_s = self._paid_s = -math.inf

    def charge(self, began_s: float, processor_began_s: float) -> float:
        """Charge a step that began at this monotonic and processor time; return the pause that pays for all steps."""
        now_s = self.clock.monotonic_s()
        processor_s = self.clock.processor_s()
        # Steps that overlap have seen the same processor time.
        used_s = min(processor_s - max(processor_began_s, self._charged_s), STEP_S_MAX)
        self._charged_s = processor_s
        self._paid_s = min(max(self._paid_s, began_s) + used_s / self.share, now_s + PAUSE_S_MAX)
        return max(self._paid_s - now_s, 0.0)


class Allowance:
    """What one run of routine work may take of the budget."""

    def __init__(self, budget: Budget, within_s: float, *, frees_space: bool = False) -> None:
        """Begin the allowance of one run.

        within_s: the time within which the run should end.
        frees_space: whether the run frees space, which makes it urgent while the disk is filling.
        """
        self._budget = budget
        self._clock = budget.clock
        self._within_s = within_s
        self._frees_space = frees_space
        self._began_s = self._clock.monotonic_s()
        self._used_s = 0.0
        self.begin_step()

    def backdate(self, passed_s: float) -> None:
        """Count time that the work has had before this run."""
        self._began_s -= passed_s

    def begin_step(self) -> None:
        """Charge nothing that has happened so far."""
        self._step = self._clock.monotonic_s(), self._clock.processor_s()

    @property
    def is_urgent(self) -> bool:
        """Whether a run that has used up its free time must not be held back any more."""
        return self._used_s > FREE_S and (self._lateness() >= 1 or self._needs_space())

    @property
    def has_time(self) -> bool:
        """Whether the budget's own share is still enough."""
        return self._lateness() <= 0 and not self._needs_space()

    def _needs_space(self) -> bool:
        return self._frees_space and self._budget.is_disk_filling()

    def end_step(self) -> float:
        """Return the pause that must follow the current step."""
        began_s, processor_began_s = self._step
        used_s = min(self._clock.processor_s() - processor_began_s, STEP_S_MAX)
        self._used_s += used_s
        self.begin_step()
        if self._used_s <= FREE_S or self._budget.share >= 1:
            return 0.0
        # Also for a late run: the others then leave the budget to it.
        pause_s = self._budget.charge(began_s, processor_began_s)
        if self.is_urgent:
            return 0.0
        if (lateness := self._lateness()) > 0:
            share = math.pow(self._budget.share, 1 - lateness)
            return min(pause_s, used_s / share - used_s)
        return pause_s

    def _lateness(self) -> float:
        """Return 0 when the share begins to grow, and 1 when it is whole."""
        passed = (self._clock.monotonic_s() - self._began_s) / self._within_s
        return (passed - GROWS_FROM) / (WHOLE_FROM - GROWS_FROM)
