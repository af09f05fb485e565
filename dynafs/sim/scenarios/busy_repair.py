"""Missing copies come back while clients keep every throttle at its smallest share."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from itertools import cycle

from dynafs.background.anti_entropy.tree_comparison import place_of
from dynafs.core.ring.change import Change
from dynafs.core.wire.messages.trees import TREE_KINDS
from dynafs.sim.environment.disk import DiskConditions
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import CHUNK_SIZE_BYTES
from dynafs.sim.scenarios.copies import HOME, raise_copies
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import MIDDLE, Stage, expect, resume_jobs, scenario, stop_jobs
from dynafs.sim.scenarios.transfers import DISTANT

#: A round trip takes as long as it does between nodes that are short of processor time.
BUSY = WorldOptions(partitions=64, network=DISTANT)
#: Each has about four chunks.
FILES = 40
#: Client latencies, one every LOOK_S. They spike, because a throttle takes steady ones for normal in the end.
LATENCIES_S = [0.002] * 30 + [0.1] * 30
LOOK_S = 0.04


async def _fill(stage: Stage) -> None:
    # The first walk would come within a minute, and copy a part of what is missing.
    stop_jobs(stage, "walk")
    for first in range(0, FILES, 4):
        puts = (stage.put("n1", f"f{number}", f"v{number}", MIDDLE) for number in range(first, first + 4))
        expect(all(await asyncio.gather(*puts)), "a write fails although a quorum is up")
    await asyncio.sleep(1.0)


@asynccontextmanager
async def _slow_clients(stage: Stage) -> AsyncIterator[None]:
    async def serve() -> None:
        for latency_s in cycle(LATENCIES_S):
            for name in stage.world.running:
                stage.world.nodes[name].services.throttle.add("busy", latency_s)
            await asyncio.sleep(LOOK_S)

    clients = asyncio.create_task(serve())
    try:
        await asyncio.sleep(3.0)
        yield
    finally:
        clients.cancel()
    resume_jobs(stage)


def _missing(stage: Stage, kind: str) -> int:
    """Return how many copies of records or chunks the owners in the newest ring lack."""
    world = stage.world
    tables = {name: node.platter.index.tables[kind] for name, node in world.nodes.items()}
    ring = world.ring_state.newest
    view = world.nodes["n1"].services.cluster.view
    items = {item for table in tables.values() for item in table}
    owners = {item: ring.owners[view.partition_of(place_of(kind, item))] for item in items}
    return sum(item not in tables[node] for item, nodes in owners.items() for node in nodes)


async def _expect_copies(stage: Stage, job: str, *, next_s: float, all_s: float) -> None:
    """Wait until all missing copies are back.

    next_s: the time limit for the first copy and for each further one. It checks that the chunks follow the records
        without a standstill.
    """
    world = stage.world
    stop_jobs(stage, "walk")
    began_s = copied_s = world.loop.time()
    left = total = sum(_missing(stage, kind) for kind in TREE_KINDS)
    expect(total >= FILES, f"only {total} copies are missing")
    shown: set[float] = set()
    while left:
        await asyncio.sleep(0.5)
        now_s = world.loop.time()
        before = left
        left = sum(_missing(stage, kind) for kind in TREE_KINDS)
        copied_s = now_s if left < before else copied_s
        statuses = [world.nodes[name].services.jobs[job].status for name in world.running]
        shown |= {one.progress for one in statuses if one.progress}
        expect(now_s - copied_s <= next_s, f"no copy for {next_s} s, with {left} of {total} missing: {statuses}")
        expect(now_s - began_s <= all_s, f"{left} of {total} copies are still missing after {all_s} s: {statuses}")
    expect(len(shown) >= 10, f"the job {job} shows no steady progress: {sorted(shown)}")


@scenario(BUSY, faults=("lost_disk",))
async def busy_cluster_refills_a_disk(stage: Stage) -> None:
    """The clients of the sources are slow, and so are those of the wiped node."""
    await _fill(stage)
    async with _slow_clients(stage):
        stage.world.kill("n3")
        stage.world.nodes["n3"].replace_disk()
        stage.world.start("n3")
        await _expect_copies(stage, "refill", next_s=15, all_s=100)


@scenario(replace(BUSY, nodes=4, founders=3))
async def busy_cluster_replaces_a_dead_node(stage: Stage) -> None:
    """The new node pulls from both survivors."""
    await _fill(stage)
    async with _slow_clients(stage):
        stage.world.kill("n3")
        await change(stage, Change("replace", "n3", by="n4"))
        await _expect_copies(stage, "ring", next_s=12, all_s=120)
        await settled(stage)


@scenario(replace(BUSY, nodes=4))
async def busy_cluster_loses_a_member(stage: Stage) -> None:
    """Each of the others pulls a part, beside the anti-entropy of what it has."""
    await _fill(stage)
    async with _slow_clients(stage):
        stage.world.kill("n4")
        await change(stage, Change("leave", "n4"))
        await _expect_copies(stage, "ring", next_s=8, all_s=45)
        await settled(stage)


@scenario(replace(HOME, partitions=BUSY.partitions, network=BUSY.network))
async def busy_node_gets_more_copies(stage: Stage) -> None:
    """Two nodes join, and pull from the same source."""
    await _fill(stage)
    async with _slow_clients(stage):
        await raise_copies(stage, 3)
        await _expect_copies(stage, "ring", next_s=8, all_s=100)
        await settled(stage)


@scenario(replace(BUSY, nodes=4, disk=DiskConditions(read_s=0.02), caps={"PAGE_HINTS": 1}))
async def busy_cluster_delivers_hints(stage: Stage) -> None:
    """Only handoff repairs. The hints fill many pages on slow disks."""
    stage.world.kill("n4")
    await _fill(stage)
    async with _slow_clients(stage):
        stage.world.start("n4")
        stop_jobs(stage, "anti-entropy")
        await _expect_copies(stage, "handoff", next_s=6, all_s=55)


@scenario(BUSY)
async def busy_cluster_repairs_an_absence(stage: Stage) -> None:
    """Three nodes have no fallback, so anti-entropy brings all that one has missed."""
    stage.world.kill("n3")
    await _fill(stage)
    async with _slow_clients(stage):
        stage.world.start("n3")
        await _expect_copies(stage, "anti-entropy", next_s=12, all_s=80)


@scenario(replace(BUSY, nodes=4, founders=3))
async def operator_limits_a_pull_below_its_least_share(stage: Stage) -> None:
    """The limit holds for all that the new owner gets, so anti-entropy must not send it the same data."""
    await _fill(stage)
    async with _slow_clients(stage):
        maintenance = stage.world.nodes["n1"].services.maintenance
        await change(stage, Change("replace", "n3", by="n4"))
        await maintenance.limit("ring", CHUNK_SIZE_BYTES // 2)
        await asyncio.sleep(80.0)
        count = len(stage.world.nodes["n4"].platter.index.tables["chunks"])
        expect(0 < count <= 40, f"{count} chunks came in 80 s, although the limit allows one in 2 s")
    await maintenance.limit("ring", 0)
    await settled(stage)


@scenario(BUSY)
async def walk_gives_way_further_than_repair(stage: Stage) -> None:
    """Its confirmations restore no copy."""
    await _fill(stage)
    async with _slow_clients(stage):
        job = stage.world.nodes["n1"].services.jobs["walk"]
        # This walk would end before the throttle has reached its lowest share.
        await asyncio.sleep(5.0)
        job.resume()
        job.run_soon()
        share = 1.0
        while not job.status.runs:
            share = min(share, job.status.share)
            await asyncio.sleep(0.01)
        expect(share < 0.1, f"the walk ignores slow clients: its share is {share}")
