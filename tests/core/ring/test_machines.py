"""The machines and disks that a ring remembers for its members."""

import pytest

from dynafs.core.ring import Member
from dynafs.core.ring.change import Change
from dynafs.core.ring.machines import FirstCopies, Location, machine_in, nodes_by_machine, relocated
from tests.support.rings import VERSION, moving, ring_of, stable, switched

pytestmark = pytest.mark.everyday

MEMBERS = (Member("a", "z", machine="m", disk="1"), Member("b", "z", machine="m", disk="2"))
RING = ring_of("a b", members=MEMBERS)
STAGED = (Change("replace", "b", "c", machine="k", disk="1"), Change("join", "d", machine="k", disk="2"))
STATE = stable(RING, staged=STAGED)
KNOWN = {"a": Location("m", "1"), "b": Location("m", "2"), "c": Location("k", "1"), "d": Location("k", "2")}


@pytest.mark.parametrize(
    ("node", "machine"),
    [("box-2", "box"), ("my-box-12", "my-box"), ("box", "box"), ("my-box", "my-box"), ("-2", "-2"), ("2", "2")],
)
def test_machine_is_the_name_of_a_node_without_its_number(node, machine):
    assert machine_in(node) == machine


def test_nodes_are_grouped_by_the_machines_that_they_name():
    members = [*MEMBERS[::-1], *MEMBERS, Member("c", "z"), Member("d", "z", machine="k")]
    assert list(nodes_by_machine(members).items()) == [("k", ["d"]), ("m", ["a", "b"])]


@pytest.mark.parametrize(
    ("state", "n", "is_pending"),
    [
        (stable(ring_of("a")), 2, True),
        (switched(ring_of("a"), ring_of("ab")), 2, True),
        (stable(ring_of("a")), 1, False),
        (stable(ring_of("a", epoch=2)), 2, False),
        (stable(ring_of("b")), 2, False),
        (stable(ring_of("a b")), 2, False),
    ],
)
def test_first_copies_are_pending_while_the_founder_is_alone_in_its_first_ring(state, n, is_pending):
    assert FirstCopies("a", n).is_pending(state) is is_pending


@pytest.mark.parametrize("node", KNOWN)
@pytest.mark.parametrize("where", [Location("m", "9"), Location("j", "1"), Location()])
def test_new_location_is_stored_for_that_member_or_newcomer_alone(node, where):
    state = relocated(STATE, {**KNOWN, node: where})
    found = {one.node: (one.machine, one.disk) for one in state.ring.members}
    found |= {one.newcomer: (one.machine, one.disk) for one in state.staged}
    assert found == {**KNOWN, node: where}
    assert (state.version, state.ring.digest, state.staged) == (VERSION + 1, RING.digest, STAGED)


def test_nothing_is_decided_for_known_locations_for_strangers_or_during_a_change():
    assert relocated(STATE, {**KNOWN, "stranger": Location("j", "1")}) is None
    assert relocated(moving(RING, RING), {"a": Location("j", "1")}) is None
