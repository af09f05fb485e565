"""What the plan of an erasure code promises, for clusters that one machine cannot run."""

import pytest

from dynafs.admin.ring_changes.code_plan import planned_code
from dynafs.admin.ring_changes.room import check_room, shortages
from dynafs.admin.survey.node_status import NodeReport
from dynafs.api.operating.coding import Tolerance
from dynafs.cli.operating.coding import tolerance_in_words
from dynafs.core.ring import Member, place
from dynafs.core.ring.change import Change
from dynafs.core.ring.plan import make_plan
from dynafs.core.wire.messages.ring import ChunkForms, DiskSpace, DiskStatus, NodeStatus
from dynafs.errors import ChangeRefused

pytestmark = pytest.mark.everyday

MB = 10**6


def plan_for(members):
    return make_plan(place(tuple(members), 64, 3), [Change("code", "", code="4+2")], 2)


def report(file_system, stored=0, writable=10**9):
    space = DiskSpace(stored + writable, writable, writable, file_system, None, writable)
    return NodeReport(NodeStatus(0, 0, stored, 0, disk=DiskStatus(space=space, forms=ChunkForms(0, stored, stored))))


@pytest.mark.parametrize(
    ("machines", "disks", "survives"),
    [(3, 1, (1, 1, 1)), (5, 1, (1, 1, 1)), (3, 2, (1, 1, 2)), (5, 2, (1, 1, 2)), (6, 1, (2, 2, 2)), (7, 2, (2, 2, 2))],
)
def test_survival_by_layout(machines, disks, survives):
    members = [
        Member(f"m{m}-{d}", f"m{m}", machine=f"m{m}", disk=f"{d}") for m in range(machines) for d in range(disks)
    ]
    found = planned_code(plan_for(members), {})
    assert (found.survives_before, found.survives) == (Tolerance(2, 2, 2), Tolerance(*survives))


@pytest.mark.parametrize(("disks", "survived"), [(3, "1 disk"), (5, "1 disk"), (6, "2 disks")])
def test_survival_on_one_machine(disks, survived):
    plan = plan_for(Member(f"nas-{disk}", "nas", machine="nas", disk=f"{disk}") for disk in range(disks))
    words = tolerance_in_words(planned_code(plan, {}).survives)
    assert words == f"data survives the loss of any {survived}, but not of a machine"


@pytest.mark.parametrize(("second", "survives"), [("y:1", (1, 1, 1)), ("x:2", (1, 0, 1)), ("x:1", (1, 0, 0))])
def test_zones_on_one_machine_or_disk_fail_together(second, survives):
    reports = {"a": report("x:1"), "b": report(second), "c": report("z:1")}
    assert planned_code(plan_for(Member(name, name) for name in reports), reports).survives == Tolerance(*survives)


@pytest.mark.parametrize(
    ("survives", "words"),
    [
        ((1, 0, 0), "losing one disk can lose data"),
        ((1, 0, 2), "data survives the loss of any 2 disks, but not of a machine"),
        ((0, 2, 2), "data survives the loss of any 2 disks or 2 machines, but not of a zone"),
        ((1, 1, 2), "data survives the loss of any 2 disks or 1 machine or 1 zone"),
    ],
)
def test_survival_in_words(survives, words):
    assert tolerance_in_words(Tolerance(*survives)) == words


def test_small_disk_with_an_equal_share_of_slots_must_have_room():
    plan = plan_for(Member(name, name, 0.1 if name == "a" else 1) for name in "abcdef")
    assert "zone a gets 17% of the fragments with 2% of the weight" in plan.warnings[-1]
    # The others are full, but only shrink.
    reports = {name: report(name, MB * load, 0) for name, load in plan.before.loads.items()}
    stored = reports["a"].status.stored_bytes
    check_room(plan, reports | {"a": report("a", stored, 17 * MB - stored)})
    with pytest.raises(ChangeRefused, match=r"would not fit .* the disk of a would need"):
        check_room(plan, reports | {"a": report("a", stored, 15 * MB - stored)})


def test_only_gains_count_and_only_of_nodes_that_answer():
    ring = place(tuple(Member(name, "z") for name in "abcde"), 64, 3)
    full = {name: report(name, MB * load, 0) for name, load in ring.loads.items()}
    full["e"] = NodeReport(problem="peer_unreachable")
    assert len(shortages(make_plan(ring, [Change("leave", "e")], 2), full)) == 4
    assert not shortages(make_plan(ring, [Change("weight", "a", weight=1.0)], 2), full)
    replacement = make_plan(ring, [Change("replace", "e", "new")], 2)
    assert not shortages(replacement, full | {"new": report("new")})
    assert len(shortages(replacement, full | {"new": report("new", 0, 20 * MB)})) == 1
    # It has most of its data from an earlier time.
    assert not shortages(replacement, full | {"new": report("new", 30 * MB, 20 * MB)})
