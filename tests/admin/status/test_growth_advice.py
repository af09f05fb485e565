"""Following the next step of `dynafs status` from one node to three ends with three replicas."""

import re

import pytest

from tests.support.lost_nodes import change_ring, run, wait_for
from tests.support.operating.new_nodes import newcomer


@pytest.fixture
async def cluster(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    return cluster


async def start(cluster, *names):
    for name in names:
        await newcomer(cluster, name, "n1", zone=name).start()
        await wait_for(cluster, "status", f"Next: .*join {name}")


async def follow(cluster):
    step = (await wait_for(cluster, "status", "Next: (.*)"))[1]
    for command in re.findall("`dynafs ([^`]+)`", step):
        await run(cluster, command.replace("commit", "commit --yes"))
    await run(cluster, "ring transfers --wait")


@pytest.mark.parametrize("rounds", [["n2 n3"], ["n2", "n3"]], ids=["together", "one by one"])
async def test_joins_come_with_their_replicas(cluster, rounds):
    for names in rounds:
        await start(cluster, *names.split())
        await follow(cluster)
        assert cluster.nodes["n1"].services.ring.n == len(cluster.nodes)


async def test_advice_that_is_half_followed_names_the_rest(cluster):
    await start(cluster, "n2", "n3")
    await run(cluster, "ring stage join n2")
    await follow(cluster)
    assert cluster.nodes["n1"].services.ring.n == 3


async def test_three_nodes_with_one_replica_need_no_further_machines(cluster):
    await start(cluster, "n2", "n3")
    await run(cluster, "ring stage join n2")
    await change_ring(cluster, "join n3")
    step = (await wait_for(cluster, "status", "Next: (.*copies 3.*)"))[1]
    assert "add disks" not in step


async def test_plans_with_two_replicas_say_that_reads_need_both(cluster):
    await start(cluster, "n2")
    await run(cluster, "ring stage join n2")
    assert "reads and writes need both" in await run(cluster, "ring stage copies 2")
    await follow(cluster)
    assert "reads and writes need both" in await run(cluster, "ring stage weight n2 2")


async def test_two_replicas_are_not_the_end_of_the_advice(cluster):
    await start(cluster, "n2")
    await follow(cluster)
    assert "add a third" in (await wait_for(cluster, "status", "^healthy.*Next: (.*)"))[1]
    await start(cluster, "n3")
    await change_ring(cluster, "join n3")
    assert "add a third" not in (await wait_for(cluster, "status", "Next: (.*copies 3.*)"))[1]
    await follow(cluster)
    assert cluster.nodes["n1"].services.ring.n == 3
