"""Weights by size, on file systems of unequal sizes."""

import os

import pytest

from dynafs.client import DynafsClient
from tests.support.cli.in_process import dynafs
from tests.support.local_cluster import LocalCluster
from tests.support.machines import check_files, write_files
from tests.support.waiting import until, until_equal


async def weights_of(machine, count):
    return [one.weight for one in (await machine.settled(count)).nodes]


async def test_a_machine_weighs_its_first_disks_and_a_replaced_one(box, mounts):
    disks = [mounts.disk("a", size_mib=256), mounts.disk("b", size_mib=1024), mounts.disk("c")]
    await box.start(disks)
    assert await weights_of(box, 3) == [1, 4, 2]
    await write_files(box)
    mounts.unmount(disks[0])
    await box.logged("machine.disk_unusable")
    await box.ok("machine", "init-disk", mounts.disk("larger", at="a", size_mib=2048))
    await until_equal([8, 4, 2], lambda: weights_of(box, 3), 180)
    await check_files(box)


async def test_a_machine_that_joins_is_weighed_unless_a_weight_is_given(box, machines, mounts):
    await box.start([mounts.disk("a")], event="node.login")
    async with box.client() as client:
        token = (await client.issue_join_token()).token
        disks = [mounts.disk("b", size_mib=128), mounts.disk("c", size_mib=1024)]
        await machines("new").start(disks, "--join", token, event="machine.waiting")

        async def waiting():
            return (await client.ring_status()).waiting_machines

        await until_equal({"new": ["new-1", "new-2"]}, waiting)
        for words, due in (
            ("join new", {"new-1": 0.25, "new-2": 2}),
            ("join new --weight 1", {"new-1": 1, "new-2": 1}),
            ("replace box new-2", {"new-2": 2}),
            ("replace box new-2 --weight 1", {"new-2": 1}),
        ):
            await box.ok("ring", "stage", *words.split())
            assert {one.node: one.weight for one in (await client.ring_plan()).nodes} == {"box": 1} | due
            await client.clear_staged()


@pytest.fixture
async def unequal(tmp_path, mounts):
    """Four nodes with equal weights, from their settings."""
    cluster = LocalCluster(tmp_path, 4, storage={"soft_mark": 0.9, "hard_mark": 0.95, "reserve_mark": 0.98})
    for name in cluster.names:
        mounts.disk(name, size_mib=48 if name == "n1" else 480)
    await cluster.start()
    yield cluster
    await cluster.stop()


async def test_the_next_step_for_a_small_full_disk_moves_its_data(unequal):
    async def run(line):
        return "".join((await dynafs(*line.split(), url=unequal.url()))[1:])

    async def is_full():
        await client.put("data", os.urandom(8).hex(), os.urandom(1 << 20))
        return (await client.status()).disks[0].state == "full"

    async with DynafsClient(unequal.url(), is_ring_aware=False) as client:
        assert "MiB after `dynafs ring stage weights`" in await run("status")
        await until(is_full, 120)
        assert (await client.status()).next_step == "run `dynafs ring stage weights`, then `dynafs ring commit`"
        assert "weight of n1 to 0.1" in await run("ring stage weights")
        await run("jobs --node n2 --pause ring")
        await run("ring commit --yes")
        assert (await client.status()).disks[0].state == "full"
        assert "wait: n1 gives up data" in await run("status --json")
        await run("jobs --node n2 --start ring")
        await run("ring transfers --wait")
        assert [one.weight for one in (await client.ring_status()).nodes] == [0.1, 1, 1, 1]
    assert "stage weights" not in await run("status")
    assert "follow the sizes of the disks already" in await run("ring stage weights")
    await unequal.stop("n4")
    assert "size of n4 is unknown" in await run("ring stage weights")
