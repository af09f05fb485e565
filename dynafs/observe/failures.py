"""What keeps failing in a node, whatever the cause. `dynafs status` reports it.

Problem: a verdict that knows only listed causes says "healthy" while every upload fails for one that nobody listed.

Rule: code that sees its work fail calls `count_failure` with the work, the error and a `Rule`. Failures of the same
work form a streak, and the rule says when that is a problem and when it is over. Nothing is called for a request that
succeeds, nothing is stored, and no timer runs: a streak expires when it is next looked at. Like failed assertions, the
streaks belong to the context in which a node was started; without one, as in the simulator, nothing is counted.

Alternatives: a share of all requests would hide failing uploads among many downloads, and says nothing when idle.
"""

import math
import os
import threading
from contextvars import ContextVar
from dataclasses import dataclass
from typing import NamedTuple

import msgspec

from dynafs.api.operating.status import Level
from dynafs.ports import Clock

#: Streaks that are kept. The first ones are the likeliest causes.
STREAKS_MAX = 64
#: A supervisor sends the paths and problems of all its nodes in one message.
TEXT_LENGTH_MAX = 300

_current: ContextVar["Failures | None"] = ContextVar("failures", default=None)


class Rule(NamedTuple):
    """When a streak is a problem. Times are multiples of `timeouts.request_s`.

    count_min: failures from which it is one. quiet: time without a failure after which it is over.
    """

    level: Level
    count_min: int
    quiet: float


#: For work that is tried again and again. It is over after a minute without a failure.
REPEATED = Rule("warning", count_min=3, quiet=15)
#: For a state, such as a file that cannot be read. It is a problem at once, and until `end_failures`.
LASTING = Rule("warning", count_min=1, quiet=math.inf)


class Failing(msgspec.Struct, frozen=True):
    """A streak that is a problem. work, error, cure: see `count_failure`; those of the latest failure."""

    level: Level
    work: str
    error: str
    cure: str
    count: int
    since_unix_ms: int


@dataclass(slots=True)
class _Streak:
    rule: Rule
    since_unix_ms: int
    latest_s: float
    count: int = 0
    error: str = ""
    cure: str = ""


class Failures:
    """The streaks of one node. Any thread may use it."""

    def __init__(self, clock: Clock, request_s: float) -> None:
        self._clock, self._request_s = clock, request_s
        self._lock = threading.Lock()
        self._streaks: dict[str, _Streak] = {}

    def attach(self) -> None:
        """Collect the failures of the current context, and of all that is started from it."""
        _current.set(self)

    def add(self, work: str, error: str, rule: Rule, cure: str) -> None:
        """See `count_failure`."""
        now_s = self._clock.monotonic_s()
        with self._lock:
            self._expire(now_s)
            if work not in self._streaks and len(self._streaks) >= STREAKS_MAX:
                return
            streak = self._streaks.setdefault(work, _Streak(rule, self._clock.wall_ms(), now_s))
            streak.count += 1
            streak.rule, streak.latest_s = rule, now_s
            streak.error, streak.cure = error, cure

    def end(self, work: str) -> None:
        """See `end_failures`."""
        with self._lock:
            self._streaks.pop(work, None)

    def found(self) -> list[Failing]:
        """Return the streaks that are problems now, the oldest first."""
        with self._lock:
            self._expire(self._clock.monotonic_s())
            return [_failing(work, one) for work, one in self._streaks.items() if one.count >= one.rule.count_min]

    def _expire(self, now_s: float) -> None:
        for work, streak in list(self._streaks.items()):
            if now_s - streak.latest_s >= streak.rule.quiet * self._request_s:
                del self._streaks[work]


def _failing(work: str, streak: _Streak) -> Failing:
    error, cure = sendable(streak.error), sendable(streak.cure)
    return Failing(streak.rule.level, sendable(work), error, cure, streak.count, streak.since_unix_ms)


def sendable(text: str) -> str:
    """Return a path, or a message with one, as valid UTF-8 of a bounded length."""
    return os.fsencode(text).decode(errors="replace")[:TEXT_LENGTH_MAX]


def count_failure(work: str, error: str, rule: Rule = REPEATED, cure: str = "") -> None:
    """Count a failure of this node. The texts go to webhooks, so they hold no secret and nothing that a client sent.

    work: completes "the node fails to", as in "read /etc/dynafs/key.pem". cure: what to do on its machine, if known.
    """
    if (failures := _current.get()) is not None:
        failures.add(work, error, rule, cure)


def end_failures(work: str) -> None:
    """End the streak of some work that has now succeeded."""
    if (failures := _current.get()) is not None:
        failures.end(work)
