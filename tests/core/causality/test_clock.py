"""The hybrid clock and its stamps."""

from itertools import count, product

import pytest

from dynafs.core.causality import HybridClock, Stamp
from dynafs.core.causality.clock import CEILING_LEAD_MS, check_skew
from dynafs.core.causality.stamp import hybrid_time
from dynafs.errors import ClockSkewed

pytestmark = pytest.mark.everyday

#: A millisecond in hybrid time.
MS = 65_536
LEAD = CEILING_LEAD_MS * MS


def test_each_stamp_is_the_first_above_all_known_times_whatever_the_wall_clock_does():
    steps = product((0, 1, 2 * CEILING_LEAD_MS), (0, LEAD - 2, LEAD - 1), (False, True))
    for history in product(steps, repeat=2):
        clock, durable, last = HybridClock("a"), 0, 0
        for now_ms, above, crashes in history:
            if crashes:
                clock, last = HybridClock("a", durable), durable
            known = max(now_ms * MS, last, above)
            expected = next(time for time in count(known) if time not in (last, above))
            if expected >= durable:
                assert clock.tick(now_ms, above) is None
                durable = clock.next_ceiling(now_ms, above) if above else clock.next_ceiling(now_ms)
                assert durable == known + LEAD
                clock.raise_ceiling(durable)
            clock.raise_ceiling(durable - 1)
            assert clock.ceiling == durable
            assert clock.tick(now_ms, above) == Stamp(expected, "a"), history
            last = expected


def test_ceiling_is_renewed_when_less_than_half_of_the_lead_remains():
    for last_ms, now_ms, spare in product((1, 5), (1, 5), (-1, 0, 1)):
        clock = HybridClock("a", last_ms * MS)
        clock.raise_ceiling(max(last_ms, now_ms) * MS + LEAD // 2 + spare)
        assert clock.needs_ceiling(now_ms) == (spare < 0)


def test_stamp_has_a_wall_time_and_a_text_that_can_be_read_back():
    stamp = Stamp(hybrid_time(0xABC) + MS - 1, "node-1.x")
    assert stamp.wall_ms == 0xABC
    assert str(stamp) == "000000000abcffff-node-1.x"
    assert Stamp.parse(str(stamp)) == stamp


def test_check_skew_refuses_stamps_from_the_future() -> None:
    """A stamp is rejected only if it is further ahead than allowed."""
    check_skew(hybrid_time(1500), now_ms=1000, allowed_ms=500)
    with pytest.raises(ClockSkewed) as caught:
        check_skew(hybrid_time(1501), now_ms=1000, allowed_ms=500)
    assert caught.value.evidence == {"ahead_ms": 501, "allowed_ms": 500}
