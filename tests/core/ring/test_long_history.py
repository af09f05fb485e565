"""The history of a node that sees every state of several ring changes."""

import pytest

from dynafs.core.ring.history import Past, extended
from dynafs.core.ring.transition import RingState
from tests.support.rings import ring_of

pytestmark = pytest.mark.everyday


def test_each_change_lasts_from_its_first_step_to_its_last():
    state, history = RingState.first(ring_of("a")), ()
    for epoch, node in enumerate("bcd", 2):
        moving = state.moving_to(ring_of(node, epoch=epoch))
        for after in (moving, moving.advanced(), moving.advanced().advanced()):
            history = extended(history, state, after, now_ms=after.version)
            state = after
    assert history == (
        Past(1, "founded"),
        Past(2, "reached", ("b joined", "a left"), 2, 4),
        Past(3, "reached", ("c joined", "b left"), 5, 7),
        Past(4, "reached", ("d joined", "c left"), 8, 10),
    )
