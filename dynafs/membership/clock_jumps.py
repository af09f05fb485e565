"""Jumps of a node's wall clock, which must not end what cannot be restored.

Problem: other nodes notice one wrong clock. But all nodes take their time from the same source, and a single node has
no others. If that time jumps ahead, lifecycle rules delete young files, locks end, and tombstones are removed.

Rule: a running node compares its wall clock with the machine's uptime, and a starting one with the end of its last run.
If the clock has gained too much, things go on expiring by the time before the jump, for as long as the jump was and a
day at most. Meanwhile the status warns. The doubt survives a restart, and ends when the clock is set back.

Alternatives: to wait for an operator would let the disks of an unattended node fill after a long shutdown.

Tested in the simulator (`sim.scenarios.wrong_clocks`), and with nodes in `tests/recovery`.
"""

import msgspec

from dynafs.membership.facts import put_fact_soon
from dynafs.observe.events import get_logger
from dynafs.ports import Clock, Store

log = get_logger()

HOUR_MS = 3_600_000
#: A running node doubts a greater jump. Lifecycle rules wait that long anyway.
JUMP_MS_MAX = HOUR_MS
#: A starting node doubts that it was off for longer.
DOWNTIME_MS_MAX = 35 * 24 * HOUR_MS
DOUBT_MS_MAX = 24 * HOUR_MS
JUMP_FACT = "clock_jump"


class _Jump(msgspec.Struct, frozen=True):
    """The wall clock went from one time to the other."""

    from_ms: int
    to_ms: int

    @property
    def size_ms(self) -> int:
        """How much it gained."""
        return self.to_ms - self.from_ms

    @property
    def doubted_until_ms(self) -> int:
        """The time after the jump from which it is believed."""
        return self.to_ms + min(self.size_ms, DOUBT_MS_MAX)


class ClockJumps:
    """Watches one node's wall clock whenever it is asked."""

    def __init__(self, clock: Clock, store: Store, last_run_ms: int) -> None:
        """last_run_ms: the latest wall-clock time at which the node is known to have run, 0 if it never has."""
        self._clock, self._store, self._last_run_ms = clock, store, last_run_ms
        self._jump = _stored_jump(store)
        if self._jump is not None:
            self._last_run_ms = max(last_run_ms, self._jump.to_ms)
        #: the wall clock minus the uptime at the last look, None before the first
        self._offset_ms: float | None = None
        self.doubted_ms()

    def steady_ms(self) -> int:
        """Return the wall clock without a jump that is in doubt."""
        now_ms = self._clock.wall_ms()
        return now_ms - self._look(now_ms)

    def doubted_ms(self) -> int:
        """Return the size of the jump that is in doubt, 0 if there is none."""
        return self._look(self._clock.wall_ms())

    def accept(self) -> None:
        """Believe the clock from now on."""
        self._keep(None)

    def _look(self, now_ms: int) -> int:
        is_running = self._offset_ms is not None
        jump, found = self._jump, self._new_jump(now_ms)
        if jump is not None and now_ms < jump.to_ms - JUMP_MS_MAX:
            is_corrected = now_ms < jump.from_ms + DOUBT_MS_MAX + JUMP_MS_MAX
            jump = None if is_corrected else _Jump(jump.from_ms, now_ms)
        elif jump is not None and now_ms >= jump.doubted_until_ms and found is None:
            jump = None
        elif found is not None:
            log.warning("clock.jumped", ahead_ms=found.size_ms)
            # Jumps of one run add up. A node that is started only now and then must not fall behind for good.
            earlier_ms = jump.size_ms if jump is not None and is_running else 0
            jump = _Jump(found.from_ms - earlier_ms, now_ms)
        self._keep(jump)
        return 0 if jump is None else jump.size_ms

    def _new_jump(self, now_ms: int) -> _Jump | None:
        """Return the jump since the last look, if it is too great."""
        offset_ms, before_ms = now_ms - 1000 * self._clock.uptime_s(), self._offset_ms
        self._offset_ms = offset_ms
        expected_ms = 0 if before_ms is None else round(now_ms - offset_ms + before_ms)
        if expected_ms < self._last_run_ms and now_ms >= self._last_run_ms:
            # The node has just started, or its machine has no battery and has only now learned the time.
            found, allowed_ms = _Jump(self._last_run_ms, now_ms), DOWNTIME_MS_MAX
        else:
            found, allowed_ms = _Jump(expected_ms, now_ms), JUMP_MS_MAX
        return found if found.from_ms and found.size_ms > allowed_ms else None

    def _keep(self, jump: _Jump | None) -> None:
        if jump != self._jump:
            self._jump = jump
            put_fact_soon(self._store, JUMP_FACT, msgspec.json.encode(jump))


def _stored_jump(store: Store) -> _Jump | None:
    try:
        return msgspec.json.decode(store.fact(JUMP_FACT) or b"null", type=_Jump | None)
    except msgspec.DecodeError:
        return None
