"""Remembers the latest time at which a node has run, so that a clock that goes back does not make data expire early.

Problem: a clock that goes back has either been corrected or become wrong, and no node can tell which. If it is wrong,
a default retention ends too soon, and new objects look old as soon as the clock is right again.

Rule: a node keeps the time that it has *reached*. That advances with the uptime, rises to every time that another node
has shown too, and survives restarts. Only an operator lowers it. While the wall clock is behind it, there is a
*setback*: writes go on and get the clock's date, default retentions count from the time reached, and the status warns.
When the clock comes forward again, the dates that it has shown are kept as too early (`causality.early_dates`), and
members tell each other of these before they expire anything (`membership.peer_clocks`).

Alternatives: to refuse writes would stop every cluster whose clocks were ahead. To mark each version would need a new
record format, and an operator could not take the marks back.

Tested in the simulator (`sim.scenarios.slow_clocks`), and with nodes in `tests/recovery`.
"""

from collections.abc import Iterable

import msgspec

from dynafs.causality.clock import CEILING_LEAD_MS, EARLIEST_MS
from dynafs.causality.early_dates import EarlyDates, counted_ms, union
from dynafs.files.history.times import INHERITED_MS_MAX
from dynafs.membership.clock_jumps import JUMP_MS_MAX, ClockJumps
from dynafs.membership.facts import put_fact_soon
from dynafs.observe.events import get_logger
from dynafs.ports import Clock, Store

log = get_logger()

LAST_RUN_FACT = "last_run"
#: A node that writes stores the time this often. An idle one stores it with each walk, so that its disk can sleep.
STORED_EVERY_MS = 10_000


class _Setback(msgspec.Struct, frozen=True):
    """A period in which the wall clock is behind the time reached.

    shown: the range of dates that the clock has shown since it was last set.
    earlier: the ranges that it showed before that, within this setback.
    """

    shown: EarlyDates
    earlier: tuple[EarlyDates, ...] = ()

    @property
    def behind_ms(self) -> int:
        """How far the wall clock is behind."""
        return self.shown.early_ms


class _Stored(msgspec.Struct, frozen=True):
    """The value of LAST_RUN_FACT. `early` has the ranges of dates that are known to have been too early."""

    reached_ms: int
    setback: _Setback | None = None
    early: tuple[EarlyDates, ...] = ()


def _read(store: Store) -> _Stored | None:
    try:
        return msgspec.json.decode(store.fact(LAST_RUN_FACT) or b"", type=_Stored)
    except msgspec.DecodeError:  # never stored, or damaged
        return None


def last_shown_ms(store: Store) -> int:
    """Return what the wall clock showed when the time reached was last stored, less any jump that was in doubt.

    If the clock was not set then, return the time reached, or 0 if that is unknown too.
    """
    stored = _read(store) or _Stored(0)
    shown_ms = stored.reached_ms - (stored.setback.behind_ms if stored.setback else 0)
    if shown_ms >= EARLIEST_MS:
        return shown_ms
    return stored.reached_ms if stored.reached_ms >= EARLIEST_MS else 0


class LastRun:
    """Compares one node's wall clock with the time that it has reached, whenever it is asked."""

    def __init__(self, clock: Clock, store: Store, jumps: ClockJumps, earlier_ms: int, max_clock_skew_ms: int) -> None:
        """Load the time reached, and compare the wall clock with it.

        earlier_ms: when the node last ran, for a disk on which that was not stored; 0 if it never has.
        """
        self._clock = clock
        self._store = store
        self._jumps = jumps
        self._tolerance_ms = max_clock_skew_ms + CEILING_LEAD_MS
        #: Widens the early ranges: other nodes date by their own clocks, and a crash loses the latest check.
        self._margin_ms = max_clock_skew_ms + INHERITED_MS_MAX + 2 * STORED_EVERY_MS
        self._stored = _read(store) or _Stored(earlier_ms)
        self._setback = self._stored.setback
        self.early = self._stored.early
        #: the time reached at the last check, and that time minus the uptime
        self._looked_ms = self._stored.reached_ms
        self._offset_ms = self._looked_ms - self._uptime_ms()
        self.behind_ms()
        if earlier_ms >= EARLIEST_MS and _read(store) is None:
            self._save()  # this run may replace the dates that it was taken from

    def _uptime_ms(self) -> int:
        return round(1000 * self._clock.uptime_s())

    def behind_ms(self) -> int:
        """Return how far the wall clock is behind the time reached, 0 without a setback."""
        reached_ms = self._offset_ms + self._uptime_ms()
        behind_ms = reached_ms - self._clock.wall_ms()
        before = self._setback
        if 0 < behind_ms <= self._tolerance_ms:
            # Follow the clock, or the small steps of a time service would add up to a setback.
            self._offset_ms -= behind_ms
        if behind_ms <= self._tolerance_ms:
            behind_ms = 0
        if behind_ms or before is not None:
            self._update_setback(reached_ms, behind_ms)
        self._looked_ms = reached_ms
        old_setback_ms = None if before is None else before.behind_ms
        new_setback_ms = None if self._setback is None else self._setback.behind_ms
        if new_setback_ms != old_setback_ms:
            self._save()
        return behind_ms

    def _update_setback(self, reached_ms: int, behind_ms: int) -> None:
        """Begin, extend or end the setback, and note the dates that the clock can have shown since the last check."""
        new_range = EarlyDates(self._looked_ms - behind_ms, reached_ms - behind_ms, behind_ms)
        before = self._setback
        if before is None:
            log.warning("clock.went_back", behind_ms=behind_ms)
            self._setback = _Setback(new_range)
            return
        shown = msgspec.structs.replace(before.shown, last_ms=reached_ms - before.behind_ms)
        if behind_ms and abs(behind_ms - before.behind_ms) <= self._tolerance_ms:
            self._setback = _Setback(shown, before.earlier)
            return
        # The clock was set again, so a new range begins.
        # One range for all would also cover the dates between them, which may be those of every other object.
        earlier = union([*before.earlier, shown])
        margin_ms = self._margin_ms
        self._setback = _Setback(new_range, earlier) if behind_ms else None
        self.learn(
            EarlyDates(dates.first_ms - margin_ms, dates.last_ms + margin_ms, dates.early_ms - behind_ms)
            for dates in earlier
            if dates.early_ms > behind_ms
        )

    def reached_ms(self) -> int:
        """Return the time reached during a setback, otherwise 0."""
        return self._looked_ms if self.behind_ms() else 0

    def counted_ms(self, date_ms: int) -> int:
        """Return the time from which the age of something with this date counts."""
        if self._setback is not None:
            self.behind_ms()
        return counted_ms(self.early, date_ms)

    def rise(self, shown_ms: int) -> None:
        """Raise the time reached to a time that a record's stamp or the other members show.

        It rises only as far as this node's own clock agrees. So a single clock that is ahead, or a jump that is in
        doubt, leaves no setback when it is corrected.
        """
        self.behind_ms()
        agreed_ms = min(shown_ms, self._jumps.steady_ms())
        if agreed_ms > self._looked_ms:
            was_off = self._looked_ms >= EARLIEST_MS and agreed_ms - self._looked_ms > JUMP_MS_MAX
            self._offset_ms = agreed_ms - self._uptime_ms()
            self._looked_ms = agreed_ms
            if was_off:
                self._save()  # or the downtimes of an idle node would add up to a jump

    def note(self, shown_ms: int) -> None:
        """Call `rise`, and store the time reached if that is due. Use this when the disk is busy anyway."""
        self.rise(shown_ms)
        if self._looked_ms >= max(self._stored.reached_ms + STORED_EVERY_MS, EARLIEST_MS):
            self._save()

    def learn(self, early: Iterable[EarlyDates]) -> None:
        """Add ranges of dates that were too early, and store them if they are new."""
        known = union([*self.early, *early])
        if known != self.early:
            self.early = known
            self._save()

    async def confirm(self) -> None:
        """End a setback on an operator's word that the wall clock is right. Raises StoreError."""
        behind_ms = self.behind_ms()
        if not behind_ms:
            return
        offset_ms = self._offset_ms - behind_ms
        confirmed = _Stored(self._looked_ms - behind_ms, None, self.early)
        await self._store.put_fact(LAST_RUN_FACT, msgspec.json.encode(confirmed))
        self._offset_ms = offset_ms
        self._looked_ms = confirmed.reached_ms
        self._setback = None
        self._save()  # a write may have stored the setback again meanwhile
        log.info("clock.confirmed", behind_ms=behind_ms)

    def _save(self) -> None:
        self._stored = _Stored(self._looked_ms, self._setback, self.early)
        put_fact_soon(self._store, LAST_RUN_FACT, msgspec.json.encode(self._stored))
