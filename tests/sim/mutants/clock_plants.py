"""Bugs after a wrong clock was corrected, and while all clocks are wrong."""

from dynafs.causality import Stamp
from dynafs.coordinator.decision import Decider
from dynafs.errors import ClockSkewed
from dynafs.membership import clock_jumps
from dynafs.membership.clock_jumps import ClockJumps
from dynafs.membership.peer_clocks import PeerClocks
from dynafs.replica.promises import PromiseBook
from dynafs.replica.stamps import StampSource


async def _do_nothing(self, *_):
    """Skip a step."""


async def _stamp_by_own_clock(self, above):
    """Take a stamp from the future for void."""
    return await self.next(above=0)


async def _stamp_next_time(self, above):
    """Exceed a stamp from the future without remembering it."""
    return Stamp(above + 1, f"{self.actor}~ahead")


async def _refuse_every_sender(self, peer):
    """Judge a stamp from the future by itself."""
    raise ClockSkewed(0, 0)


def _inherit_date(self, key, draft, stamp):
    """Date a file by its stamp, also if that lies in the future."""
    return draft


def _skip_check(self, *_):
    """Leave out a check of promises."""


def _find_no_jump(*_):
    """Believe the clock."""


def _forget_jumps(_store):
    """Believe the clock after a restart."""
    return []


def _no_wrong_time(self):
    """Forget the stamps of a wrong clock."""
    return 0


CLOCK_PLANTS = {
    "clock-never-rewound": [(StampSource, "rewind", _do_nothing)],
    "future-stamp-not-exceeded": [(StampSource, "_next_ahead", _stamp_by_own_clock)],
    "future-stamp-issued-twice": [(StampSource, "_next_ahead", _stamp_next_time)],
    "future-stamp-always-refused": [(PeerClocks, "check", _refuse_every_sender)],
    "future-date-inherited": [(StampSource, "dated", _inherit_date)],
    "empty-disk-had-nothing-newer": [(PromiseBook, "check_nothing_lost", _skip_check)],
    "future-promise-lost-with-disk": [(StampSource, "check_not_forgotten", _skip_check)],
    "future-promise-never-lifted": [(Decider, "_exceed_future_promise", _skip_check)],
    "floor-below-wrong-stamps": [(StampSource, "wrong_time_max", property(_no_wrong_time))],
    "jump-believed": [(ClockJumps, "_new_jump", _find_no_jump)],
    "jump-forgotten-at-restart": [(clock_jumps, "_stored_jumps", _forget_jumps)],
}
