"""Staging says what stands in the way of a change, before the commit."""

import json
import shutil

import pytest

from tests.support.lost_nodes import change_ring, run, trust_as_advised, wait_for
from tests.support.ports import free_port
from tests.support.processes import PatientCluster


@pytest.mark.parametrize(("copies", "change"), [(3, "leave n4"), (1, "weight n2 2")])
async def test_a_plan_names_the_dead_member_that_it_relies_on(make_cluster, copies, change):
    cluster = make_cluster(count=4, n=copies, r=min(copies, 2), w=min(copies, 2))
    await cluster.start()
    assert "relies" not in await run(cluster, f"ring stage {change}")
    await cluster.stop("n2")
    text = await run(cluster, "ring plan")
    assert "warning: the plan relies on n2, which is down" in text
    assert "all data keeps" not in text
    assert json.loads(await run(cluster, "ring plan --json"))["down"] == ["n2"]


async def test_a_plan_does_not_rely_on_the_dead_member_that_it_removes(make_cluster):
    cluster = make_cluster(count=4)
    await cluster.start()
    await cluster.stop("n2")
    assert "relies" not in await run(cluster, "ring stage leave n2")


@pytest.mark.parametrize("is_staged_early", [False, True])
async def test_an_initial_member_that_returns_empty_is_pointed_to_trust(make_cluster, is_staged_early):
    cluster = make_cluster(count=4)
    await cluster.start()
    await change_ring(cluster, "leave n2")
    await cluster.stop("n2")
    shutil.rmtree(cluster.path / "n2")
    if is_staged_early:
        await run(cluster, "ring stage join n2")
    await cluster.launch("n2")
    await wait_for(cluster, "ring check", "ring trust n2")
    refused = "ring commit --yes" if is_staged_early else "ring stage join n2"
    assert "`dynafs ring trust n2 " in await run(cluster, refused, code=1)
    await trust_as_advised(cluster, "n2")
    if not is_staged_early:
        assert "key none" not in await run(cluster, "ring stage join n2")
    # A node on an empty disk renews the ring once, and a commit at that moment is told to plan again.
    await wait_for(cluster, "ring commit --yes", "^(?!.*plan again)")
    assert "n2 joined" in await run(cluster, "ring transfers --wait")


async def test_a_repeated_change_is_called_staged(cluster):
    join = f"ring stage join n4 --address 127.0.0.1:{free_port()}"
    for line, reason in (
        (join, "n4 is already staged to join"),
        ("ring stage leave n3", "n3 is already staged to leave"),
    ):
        await run(cluster, line)
        assert reason in await run(cluster, line, code=1)
    assert "n1 is already a member" in await run(cluster, "ring stage join n1", code=1)


async def test_an_initial_member_returns_to_its_listed_zone_unless_told_otherwise(tmp_path):
    cluster = PatientCluster(tmp_path / "data", count=4)
    try:
        await cluster.start()
        await change_ring(cluster, "leave n2")
        assert " n2 default " in await run(cluster, "ring stage join n2 --zone default")
        await run(cluster, "ring clear")
        assert " n2 z2 " in await run(cluster, "ring stage join n2")
    finally:
        await cluster.stop()
