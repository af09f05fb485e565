"""What a node accepts from a member that is out or returning."""

from contextlib import nullcontext
from dataclasses import replace

import pytest

from dynafs.cluster.replica.absence_gate import check_incoming
from dynafs.core.ring import Member, place
from dynafs.core.ring.transition import Absence, RingState
from dynafs.core.ring.view import RingView
from dynafs.core.wire.messages.records import StoreRecord
from dynafs.errors import RingOutdated

pytestmark = pytest.mark.everyday


@pytest.mark.parametrize("is_from_a_quorum", [False, True])
@pytest.mark.parametrize("sender", ["present", "returning", "out"])
def test_absent_member_stores_only_what_it_has_read_from_a_quorum_during_its_return(sender, is_from_a_quorum):
    ring = place(tuple(Member(name, "z") for name in ("me", "other", "present", "returning", "out")), 16, 3)
    view = RingView(replace(RingState.first(ring), away={"out": Absence(1), "returning": Absence(1, returning_at=1)}))
    request = StoreRecord(b"b\0p", ring_version=view.version if is_from_a_quorum else 0)
    is_accepted = sender == "present" or (sender == "returning" and is_from_a_quorum)
    with nullcontext() if is_accepted else pytest.raises(RingOutdated):
        check_incoming(view, "me", sender, request)
