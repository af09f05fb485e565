"""`ring plan` and `ring status` fit 80 columns with few nodes and with many, and put n2 before n10."""

import re
from collections import Counter

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from dynafs.api.operating.jobs import RunningTransfer
from dynafs.api.operating.ring import (
    Capacity,
    MachineStatus,
    MemberStatus,
    PastRing,
    PlannedNode,
    PlannedTransfer,
    RingHistory,
    RingPlan,
    RingStatus,
)
from dynafs.cli.main import app
from dynafs.client import DynafsClient
from dynafs.core.ring.change import Change
from dynafs.core.ring.placement import place
from dynafs.core.ring.plan import make_plan
from dynafs.core.ring.ring import Member
from dynafs.errors import ChangeRefused

pytestmark = pytest.mark.everyday

SIZE_BYTES = 1000 << 30
PREFIXES = ["n", "ip-10-20-30-", "storage.frankfurt.example.org-", "x" * 60]


@pytest.fixture
def printed(monkeypatch):
    """Return the output for an answer; 32 real nodes would take a minute to start."""

    def run(found, command, *options):
        async def answer(_):
            return found

        monkeypatch.setattr(DynafsClient, f"ring_{command}", answer)
        result = CliRunner().invoke(app, ["ring", command, *options], env={"COLUMNS": "80"}, catch_exceptions=False)
        assert max(map(len, result.stdout.splitlines())) <= 80, result.stdout
        assert not re.search("…|copies|owner|refill|slot", result.stdout)
        return result.stdout

    return run


def names_of(prefix, count):
    return [f"{prefix}{number}" for number in range(1, count + 1)]


def ring_of(names):
    return place(tuple(Member(name, zone=name) for name in sorted(names)), 256, 3)


def changing_status(names):
    member = MemberStatus(
        node="", state="UM", zone="eu-central-1a", weight=1.25, is_draining=False, started_unix_ms=1, partitions=96,
        share=1 / len(names), bytes=SIZE_BYTES, epoch=1, version=1, clock_offset_ms=0, http="", problem="",
        free_bytes=SIZE_BYTES, disk_bytes=2 * SIZE_BYTES, round_trip_ms=120, release="0.9.0",
        transfers=[RunningTransfer("refill", phase="copies", progress=0.5, bytes_per_s=9, left_s=60, is_paused=False)],
    )  # fmt: skip
    names = sorted(names)
    nodes = [replace(member, node=name) for name in names]
    nodes[-1] = replace(nodes[-1], state="UL", clock_offset_ms=4000)
    return RingStatus(
        seen_by=names[0],
        version=1,
        step="moving",
        epoch=1,
        next_epoch=2,
        partitions=1024,
        n=3,
        hints=0,
        waiting={},
        has_quorum=True,
        problems=[],
        nodes=nodes,
        staged=["copies to 4"],
        capacity=Capacity(fits_bytes=SIZE_BYTES, n=3, limited_by=names, unknown=[], shared=[names]),
    )


@pytest.mark.parametrize("count", [3, 32])
@pytest.mark.parametrize("prefix", PREFIXES, ids=len)
def test_status_has_each_node_whole_and_in_order(printed, prefix, count):
    names = names_of(prefix, count)
    table, _, notes = printed(changing_status(names), "status").partition("\n\n")
    assert re.findall(rf"^{prefix}\d+", table, re.MULTILINE) == names
    assert table.count("1000.0 GiB") == 2 * count
    assert (table.count("eu-central-1a"), table.count("up, leaving")) == (count, 1)
    assert "+4000 ms" in notes
    assert f"{prefix}20" not in notes


def test_history_speaks_of_replicas(printed):
    changes = ["copies from 2 to 3", "all fragments converted to copies"]
    rings = [PastRing(epoch, "reached", [change], 0, 0) for epoch, change in enumerate(changes, 2)]
    text = printed(RingHistory("n1", rings), "history")
    assert "replication factor from 2 to 3" in text
    assert "all fragments converted to replicas" in text


def test_machines_and_their_nodes_share_one_table(printed):
    found = changing_status(["box10-1", "box2-1", "lone"])
    nodes = [replace(one, machine=one.node.rpartition("-")[0]) for one in found.nodes]
    sizes = {"disks": 1, "share": 1 / 3, "bytes": 1, "disk_bytes": 1, "free_bytes": 1}
    machines = [MachineStatus(one.machine, "z", [one.node], [], is_draining=False, **sizes) for one in nodes[:2]]
    found = replace(found, nodes=[replace(one, zone="z") for one in nodes], machines=machines)
    for options, names in (((), "box2 box10 lone"), (("--nodes",), "box2 box2-1 box10 box10-1 lone")):
        assert re.findall(r"^ *(\S+)  +up", printed(found, "status", *options), re.MULTILINE) == names.split()


@pytest.mark.parametrize("prefix", PREFIXES, ids=len)
def test_plan_for_many_nodes_leads_with_its_effects(printed, prefix):
    plan = make_plan(ring_of(names_of(prefix, 32)), [Change("leave", f"{prefix}29")], 2)
    gains = Counter(move.to for move in plan.moves)
    nodes = [
        PlannedNode(name, name, 1, load, plan.after.loads.get(name, 0), gains[name], gains[name] << 30)
        for name, load in plan.before.loads.items()
    ]
    transfers = [PlannedTransfer(move.sources[0], move.to, 1) for move in plan.moves]
    found = RingPlan(
        "n1", 1, "stable", 1, plan.hash, [f"leave {prefix}29"], 256, 3, 2, len(plan.moves), plan.moves_min,
        sum(one.incoming_bytes for one in nodes), plan.imbalance, [], nodes, transfers, [],
    )  # fmt: skip
    text = printed(found, "plan")
    assert re.search(r"^moves: about 24.0 GiB \(3.1% of all replicas\).*\nbalance: .*\nrisk: ", text, re.MULTILINE)
    assert ("3.1% -> 0.0%" in text, "27 others" in text) == (True, True)
    assert len(text.splitlines()) <= (15 if prefix == "n" else 30)


def test_messages_sort_by_number_but_the_ring_does_not():
    ring = ring_of(["n1", "n2", "n10"])
    with pytest.raises(ChangeRefused, match="members are n1, n2, n10"):
        make_plan(ring, [Change("leave", "n9")], 2)
    after = make_plan(ring, [Change("weight", "n1", weight=2)], 2).after
    assert [one.node for one in after.members] == ["n1", "n10", "n2"]


def test_status_does_not_advise_joining_a_node_that_has_left(printed):
    found = replace(changing_status(["n1"]), waiting=dict.fromkeys(["n10", "n2", "n3"], "host:1"), former=["n3"])
    assert re.findall(r"ring stage join (\w+)", printed(found, "status")) == ["n2", "n10"]
