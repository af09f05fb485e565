"""Quorums while nodes, links and clocks fail."""

import asyncio

from dynafs.cluster.timing.hedging import BURST, EARNED_PER_S, SHARE
from dynafs.sim.client import Target
from dynafs.sim.environment.network import NetworkConditions
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.stage import (
    LARGE,
    MIDDLE,
    SMALL,
    Stage,
    chunk_count,
    expect,
    resume_jobs,
    scenario,
    stop_jobs,
)


@scenario(WorldOptions(nodes=5))
async def steady_load(stage: Stage) -> None:
    """Six clients read and write through five nodes, each once a second, without faults. Every request succeeds."""

    async def work(number: int) -> None:
        for index in range(60):
            node = stage.world.names[(number + index) % 5]
            path = f"f{(number * 7 + index * 3) % 10}"
            if index % 3:
                expect(await stage.get(node, path), "a read failed though nothing is wrong")
            else:
                size = LARGE if index % 15 == 0 else SMALL
                expect(await stage.put(node, path, f"{number}.{index}", size), "a write failed though nothing is wrong")
            await asyncio.sleep(1.0)

    await asyncio.gather(*(work(number) for number in range(6)))


@scenario(WorldOptions(nodes=4))
async def coordinator_dies_between_chunks_and_manifest(stage: Stage) -> None:
    """The node that takes an upload crashes when some chunks are stored and the record is not.

    The client's connection breaks, and the file keeps its old contents.
    """
    await stage.put("n1", "f", "old", LARGE)
    chunks_before = chunk_count(stage)
    upload = asyncio.create_task(stage.put("n1", "f", "new", LARGE))
    for _ in range(1000):
        if chunk_count(stage) < chunks_before + 3:
            await asyncio.sleep(0.0005)
    stage.world.kill("n1")
    expect(not await upload, "the upload was acknowledged by a dead node")
    expect(await stage.get("n2", "f"), "the file cannot be read with one node down")
    expect(stage.last("f") == "old", "a manifest that was never written is visible")


@scenario()
async def write_quorum_lost_mid_write(stage: Stage) -> None:
    """Two of three owners disappear while a write is on its way.

    The write fails with outcome unknown or not written, and reads are rejected. When the owners are back, all nodes
    return the same value.
    """
    await stage.put("n1", "f", "old")
    write = asyncio.create_task(stage.put("n1", "f", "new", LARGE))
    await asyncio.sleep(0.01)
    stage.world.cut_power("n2", "n3")
    expect(not await write, "a write was acknowledged with two of three owners gone")
    expect(not await stage.get("n1", "f"), "a read was answered by one owner of three")
    stage.world.start()
    await stage.world.wait_connected()
    expect(await stage.get("n2", "f"), "the file stays unreadable after its owners came back")
    seen = stage.last("f")
    expect(await stage.get("n3", "f"), "the file stays unreadable after its owners came back")
    expect(stage.last("f") == seen, "two reads in a row see different values")


@scenario(WorldOptions(nodes=6))
async def fallbacks_are_no_owners(stage: Stage) -> None:
    """Two of three owners are down and enough other nodes are up. A strong write is rejected all the same: the two
    owners could return before their hints are delivered, and would miss the write."""
    await stage.put("n1", "f", "old")
    owners = stage.owners("f")
    stage.world.cut_power(*owners[:2])
    await asyncio.sleep(4.0)
    expect(not await stage.put(stage.non_owner("f"), "f", "new"), "a strong write was acknowledged by one owner")
    expect(not await stage.get(stage.non_owner("f"), "f"), "a strong read was answered by one owner")
    stage.world.start()
    await stage.world.wait_connected()
    expect(await stage.get(stage.non_owner("f"), "f"), "the file cannot be read though all owners are back")
    for name in owners[:2]:
        stage.world.nodes[name].platter.used_share = 0.96
    await asyncio.sleep(1.0)
    expect(not await stage.put(owners[2], "f", "newer"), "a write that two of three owners refused was acknowledged")


@scenario()
async def slow_replica(stage: Stage) -> None:
    """One owner's disk and links become hundreds of times slower. Reads and writes continue at the speed of the other
    two.

    Chunks for the slow owner stay in the sender's budget until they are confirmed or time out, which limits the amount
    written at full speed. Records have no such limit.
    """
    await stage.put("n1", "f", "v0", LARGE)
    stage.world.nodes["n3"].disk_conditions.slowness = 500.0
    for other in ("n1", "n2"):
        stage.world.network.slow["n3", other] = stage.world.network.slow[other, "n3"] = 500.0
    for number in range(1, 21):
        started_s = stage.world.loop.time()
        expect(await stage.put("n1", "f", f"v{number}", MIDDLE if number < 4 else SMALL), "a slow replica stops writes")
        expect(await stage.get("n2", "f"), "a slow replica stops reads")
        expect(stage.world.loop.time() - started_s < 2.0, "a write and a read wait for the slow replica")


@scenario()
async def every_replica_slow(stage: Stage) -> None:
    """All links become slow at once during many reads. The reads succeed, and hedged requests stay within their budget:
    more requests to a slow cluster would make it slower."""
    paths = [f"f{number}" for number in range(30)]
    for path in paths:
        await stage.put("n1", path, "v0")
    for one in stage.world.names:
        for other in stage.world.names:
            stage.world.network.slow[one, other] = 200.0
    began_s = stage.world.loop.time()
    hedges = stage.world.nodes["n1"].services.cluster.hedges
    for _ in range(3):
        found = await asyncio.gather(*(stage.get("n1", path) for path in paths * 5))
        expect(all(found), "a read failed though all owners answer")
    earned = BURST + SHARE * hedges.reads + EARNED_PER_S * (stage.world.loop.time() - began_s)
    expect(hedges.refused, "no read was late")
    expect(hedges.sent <= earned, f"{hedges.sent} hedges were sent and {earned:.0f} earned")


@scenario(WorldOptions(nodes=5))
async def minority_partition(stage: Stage) -> None:
    """One owner is cut off.

    The others continue; the isolated one rejects requests, and converges after the partition.
    """
    await stage.put("n1", "f", "v0")
    isolated = stage.owners("f")[0]
    others = [name for name in stage.world.names if name != isolated]
    stage.world.partition([isolated], others)
    await asyncio.sleep(4.0)
    expect(await stage.put(others[0], "f", "v1"), "a majority cannot write")
    expect(await stage.get(others[1], "f"), "a majority cannot read")
    expect(not await stage.get(isolated, "f"), "an isolated node answers a strong read")
    expect(not await stage.put(isolated, "f", "v2"), "an isolated node acknowledges a write")
    stage.world.network.heal()
    await stage.world.wait_connected()
    expect(await stage.get(isolated, "f"), "the node cannot read after the partition healed")
    expect(stage.last("f") != "v0", "a read returns a value from before the partition")


@scenario(WorldOptions(nodes=5))
async def majority_partition(stage: Stage) -> None:
    """An entry node that reaches only one owner rejects all requests for the file. The side with two owners serves
    them."""
    await stage.put("n1", "f", "v0", LARGE)
    owners = stage.owners("f")
    outside = [name for name in stage.world.names if name not in owners]
    stage.world.partition([owners[0], outside[0]], [owners[1], owners[2], outside[1]])
    await asyncio.sleep(4.0)
    expect(not await stage.put(outside[0], "f", "lost"), "one owner of three acknowledged a write")
    expect(not await stage.get(owners[0], "f"), "one owner of three answered a strong read")
    expect(await stage.put(outside[1], "f", "v1"), "two owners of three cannot write")
    expect(await stage.get(owners[1], "f") and stage.last("f") == "v1", "two owners of three cannot read")


@scenario(WorldOptions(nodes=3, clock_offsets_ms={"n1": 30_000, "n2": -20_000}))
async def clock_scramble(stage: Stage) -> None:
    """Clocks differ by up to fifty seconds and jump. A later write wins nevertheless, through any node."""
    for number in range(20):
        node = stage.world.names[number % 3]
        expect(await stage.put(node, "f", f"v{number}"), "a write is refused though clocks are within bounds")
        expect(await stage.get(stage.world.names[(number + 1) % 3], "f"), "the file cannot be read")
        expect(stage.last("f") == f"v{number}", f"an earlier write replaced v{number}")
        stage.world.nodes[node].clock.offset_ms = (-1) ** number * 25_000
    stage.world.nodes["n1"].clock.offset_ms = 600_000
    expect(not await stage.put("n1", "f", "far ahead"), "a clock ten minutes ahead stamped a write")
    expect(await stage.put("n2", "f", "right"), "a node with a wrong clock stops the others from writing")
    expect(await stage.get("n3", "f") and stage.last("f") == "right", "the file cannot be read")


@scenario(WorldOptions(nodes=5, founders=4, network=NetworkConditions(repeated=0.5, late=0.1, late_s=8.0)))
async def duplicate_and_late_messages(stage: Stage) -> None:
    """Half of all messages arrive twice, and a tenth of them seconds late.

    No write happens twice, and no old value returns.
    """
    for number in range(15):
        # The node outside the ring forwards its writes, and the member coordinates them.
        entry_node = "n5" if number % 3 else stage.non_owner("f")
        if number % 4 == 3:
            await stage.client.delete(entry_node, Target("demo", "f"))
        else:
            await stage.put(entry_node, "f", f"v{number}")
        await stage.get(stage.world.names[number % 5], "f")


@scenario(WorldOptions(nodes=4))
async def half_written_is_read(stage: Stage) -> None:
    """Two of three owners rejected a write, so it was not acknowledged. A read that returns it nevertheless must first
    repair it at a quorum, so that no later read returns an older value."""
    stop_jobs(stage, "anti-entropy", "walk", "handoff")
    first, *others = stage.owners("f")
    for number in range(4):
        expect(await stage.put(first, "f", f"v{number}"), "a write is refused though nothing is wrong")
        for name in others:
            stage.world.nodes[name].platter.used_share = 0.96
        await asyncio.sleep(1.0)
        expect(
            not await stage.put(first, "f", f"w{number}"), "a write that two of three owners refused was acknowledged"
        )
        for name in others:
            stage.world.nodes[name].platter.used_share = 0.0
        await asyncio.sleep(1.0)
        expect(await stage.get(first, "f"), "the file cannot be read though all owners are up")
        stage.world.network.cut([first], others)
        stage.world.network.cut(others, [first])
        await asyncio.sleep(4.0)
        expect(await stage.get(others[0], "f"), "two owners of three cannot read")
        stage.world.network.heal()
        await stage.world.wait_connected()
    resume_jobs(stage)
