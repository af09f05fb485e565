"""Used and free space, and how much more fits."""

import random
import shutil

import pytest

from dynafs.admin.ring_changes.capacity import capacity_of
from dynafs.admin.survey.node_status import NodeReport
from dynafs.client import DynafsClient
from dynafs.core.ring import Member, place
from dynafs.core.ring.change import Change
from dynafs.core.ring.plan import make_plan
from dynafs.core.ring.transition import RingState
from dynafs.core.ring.view import RingView
from dynafs.core.wire.messages.ring import DiskSpace, DiskStatus, NodeStatus
from tests.support.cli.in_process import dynafs

DOWN, OLD = NodeReport(problem="peer_unreachable"), NodeReport()


def node(writable, file_system="", stored=0, saved=None, *, is_whole=True):
    space = DiskSpace(9000, 5000, writable, file_system)
    return NodeReport(NodeStatus(0, 0, stored, 0, is_whole=is_whole, disk=DiskStatus(space=space, saved_bytes=saved)))


def members(names):
    return tuple(Member(name, name) for name in names)


@pytest.mark.parametrize(
    ("n", "reports", "fits", "limited_by", "unknown"),
    [
        (1, [node(900)], 900, "a", ""),
        (3, [node(900), node(300), node(900)], 300, "b", ""),
        (3, [node(900), node(300), node(900), node(900)], 400, "b", ""),
        (3, [node(900, "x"), node(900, "x"), node(600, "y")], 450, "ab", ""),
        (3, [node(900), node(900), node(0)], 0, "c", ""),
        (3, [node(900), DOWN, OLD], None, "", "bc"),
        (3, [node(900), node(0), DOWN], 0, "b", "c"),
        (1, [DOWN], None, "", "a"),
        (2, [node(900, stored=500), node(1000, stored=100, is_whole=False)], 600, "b", ""),
    ],
)
def test_the_first_file_system_to_fill_sets_the_limit(n, reports, fits, limited_by, unknown):
    named = dict(zip("abcd", reports, strict=False))
    found = capacity_of(RingView(RingState.first(place(members(named), 16, n))), named)
    assert (found.fits_bytes, found.limited_by, found.unknown) == (fits, [*limited_by], [*unknown])


def test_data_that_has_yet_to_move_takes_room():
    old = place(members("a"), 16, 1)
    view = RingView(RingState.first(old).moving_to(place(members("ab"), 16, 1, old, epoch=2)))
    assert capacity_of(view, {"a": node(900, stored=800), "b": node(500, stored=100)}).fits_bytes == 400


def test_compressed_data_needs_its_plain_size_where_it_arrives():
    old = place(members("a"), 16, 1)
    view = RingView(RingState.first(old).moving_to(place(members("ab"), 16, 1, old, epoch=2)))
    source = node(900, stored=200, saved=600)
    assert capacity_of(view, {"a": source, "b": node(500, stored=100)}).fits_bytes == 400


async def test_small_files_count_as_used(cluster):
    async with DynafsClient(cluster.url()) as client:
        for i in range(50):
            await client.put("demo", str(i), random.Random(i).randbytes(2000), w=3)
        used = [one.bytes for one in (await client.ring_status()).nodes]
    assert 100_000 < min(used) <= max(used) < 200_000


async def test_status_of_nodes_on_one_file_system(cluster, tmp_path):
    async with DynafsClient(cluster.url()) as client:
        status = await client.ring_status()
    total = shutil.disk_usage(tmp_path).total
    assert {one.disk_bytes for one in status.nodes} == {total}
    above_mark = (1 - cluster.settings("n1").storage.hard_mark) * total
    free = min(one.free_bytes for one in status.nodes)
    assert status.capacity.fits_bytes == pytest.approx((free - above_mark) / 3, abs=1)
    await cluster.stop("n3")
    _, out, _ = await dynafs("ring", "status", url=cluster.url())
    _, _, _, _, down, *_, shared, unknown = out.splitlines()
    assert (down.split()[:2], down.count("?")) == (["n3", "down"], 3)
    assert "room for" not in out
    assert "unknown until all nodes answer" in (await dynafs("status", url=cluster.url()))[1]
    assert shared == "n1, n2 share a file system"
    assert unknown.startswith("free space is unknown for n3")


@pytest.mark.parametrize(
    ("zones", "sizes", "used_by_others", "code", "has_gain"),
    [
        ("aaaa", [1, 10, 10, 10], 0, "", True),
        ("aaaa", [1, 10, 10, 10], 0, "4+2", True),
        ("aabc", [1, 10, 10, 10], 0, "", True),
        ("abcc", [1, 10, 10, 10], 0, "", False),
        ("aaa", [1, 10, 10], 0, "", False),
        ("aaaaaa", [1, 10, 10, 10, 10, 10], 0, "4+2", False),
        ("aaaa", [1, 10, 10, 10], 9, "", False),
        ("aaaa", [14, 15, 15, 15], 0, "", False),
    ],
)
def test_other_weights_are_offered_only_with_the_room_that_they_give(zones, sizes, used_by_others, code, has_gain):
    def capacity(ring):
        return capacity_of(RingView(RingState.first(ring)), reports)

    ring = place(tuple(Member(f"n{i}", zone) for i, zone in enumerate(zones)), 256, 3)
    ring = make_plan(ring, [Change("code", "", code=code)], 1).after if code else ring
    reports, weights = {}, []
    for name, size in zip(ring.zones, sizes, strict=True):
        free = (size - (used_by_others if name == "n1" else 0)) << 30
        reports[name] = NodeReport(NodeStatus(0, 0, 0, 0, disk=DiskStatus(space=DiskSpace(size << 30, free, free, ""))))
        weights.append(Change("weight", name, weight=size))
    promised, after = capacity(ring).reweighted_fits_bytes, capacity(make_plan(ring, weights, 1).after)
    assert (promised is not None, after.reweighted_fits_bytes) == (has_gain, None)
    assert not has_gain or 0.9 < promised / (after.coded_fits_bytes or after.fits_bytes) <= 1
