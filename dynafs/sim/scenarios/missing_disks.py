"""Slips with disks in every layout, under the checkers `restorable` and `truthful`; see `membership.lost_writes`."""

import asyncio
import random
from itertools import product
from typing import get_args

import msgspec

from dynafs.config.sections import DAY_S
from dynafs.local.ports.progress import Doubt
from dynafs.sim.client import Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.majorities.slips import COLLECT_S, Kind, Slip, SlipRun
from dynafs.sim.run import skip_tombstone_grace
from dynafs.sim.scenarios.coded_stage import THREE, set_code
from dynafs.sim.scenarios.stage import MIDDLE, Stage, chunk_count, expect, scenario

LAYOUTS = {
    "one_node": WorldOptions(nodes=1, n=1, r=1, w=1, partitions=8),
    "one_replica": WorldOptions(nodes=2, n=1, r=1, w=1, partitions=8),
    "two_replicas": WorldOptions(nodes=3, n=2, r=1, w=2, partitions=8),
    "three_replicas": WorldOptions(partitions=8),
    "four_nodes": WorldOptions(nodes=4, partitions=8),
    "erasure_coding": THREE,
}
#: The kind and the number of nodes of each layout's seed 0. The seeds after it go through all other slips.
FIRST_SLIPS: dict[str, tuple[Kind, int]] = {
    "one_node": ("old index", 1),
    "one_replica": ("empty disk", 1),
    "two_replicas": ("no chunks", 2),
    "three_replicas": ("empty index", 3),
    "four_nodes": ("empty disk", 3),
    "erasure_coding": ("old index", 3),
}
#: Virtual seconds after a refill in which the status settles.
SETTLE_S = 80


async def _begin(stage: Stage) -> SlipRun:
    run = SlipRun(stage.world, stage.history)
    await run.boot()
    if stage.world.zones:
        await set_code(stage)
    return run


async def _expect_healthy(run: SlipRun) -> None:
    alarms = await run.status.alarms()
    expect(not alarms, f"the status still reports {alarms}")


def _slip_of(stage: Stage, layout: str) -> Slip:
    names = stage.world.names
    seed = stage.world.options.seed
    # With other disks in all nodes, nothing that is mounted shows a sign of the slip.
    unseen = [("empty disk", len(names)), ("old disk", len(names))]
    slips = [one for one in product(get_args(Kind), range(1, len(names) + 1)) if one not in unseen]
    kind, count = slips[(slips.index(FIRST_SLIPS[layout]) + seed // 2) % len(slips)]
    nodes = random.Random(f"{seed} reach").sample(names, count)  # noqa: S311
    return Slip(kind, nodes, has_writes=seed % 2 == 1)


def _register(layout: str) -> None:
    async def script(stage: Stage) -> None:
        """Some nodes boot with a disk or an index that is empty or old, or without their chunks, until collection has
        run. With everything back, all objects can be read, and the alarm ends unless it is about later writes."""
        run = await _begin(stage)
        slip = _slip_of(stage, layout)
        stage.world.trace.note("world", "slip", slip)
        await run.play(slip)
        # A snapshot cannot tell whether it has taken writes before its peers exposed it.
        may_hide_writes = slip.has_writes or slip.kind == "old disk"
        if not may_hide_writes or (len(slip.nodes) < stage.world.options.n and not stage.world.zones):
            await _expect_healthy(run)

    script.__name__ = f"slip_with_{layout}"
    scenario(LAYOUTS[layout], is_forked=True)(script)


for _layout in LAYOUTS:
    _register(_layout)


@scenario(LAYOUTS["three_replicas"], is_forked=True)
async def slip_beside_a_stale_owner(stage: Stage) -> None:
    """Two nodes boot without their disks, and the third has missed their last writes."""
    run = await _begin(stage)
    await run.play(Slip("empty disk", ["n1", "n2"], has_writes=True, absent=["n3"]))
    await _expect_healthy(run)


@scenario(LAYOUTS["three_replicas"], is_forked=True)
async def slip_outlasts_tombstones(stage: Stage) -> None:
    """The same lasts until tombstones are reaped. What the third node has missed then looks deleted, and the real
    disks set it aside. The status must say so."""
    run = await _begin(stage)
    slip = Slip("empty disk", ["n1", "n2"], absent=["n3"])
    await run.begin(slip)
    expect(await stage.put("n3", "f", "v"), "a write fails")
    expect(await stage.client.delete("n3", Target("demo", "f")), "a delete fails")
    # After a lost disk, stamps are ahead of the clocks.
    for _ in range(2):
        await skip_tombstone_grace(stage.world)
    await run.undo(slip)
    await run.watch(SETTLE_S)


@scenario(LAYOUTS["one_replica"], needs_operator=True)
async def collection_waits_for_lost_writes(stage: Stage) -> None:
    """One node has the file `lost-writes`. No node removes a chunk until the operator deletes it."""
    expect(await stage.put("n1", "f", "v", MIDDLE), "a write fails")
    stage.world.nodes["n2"].platter.loss_file = b""
    before = chunk_count(stage)
    expect(await stage.client.delete("n1", Target("demo", "f")), "a delete fails")
    await asyncio.sleep(COLLECT_S)
    expect(chunk_count(stage) == before, "chunks were collected on the word of a node that has lost writes")


@scenario(LAYOUTS["four_nodes"], is_forked=True)
async def replaced_disks_raise_no_alarm(stage: Stage) -> None:
    """Two disks die beside running nodes. The other two are replaced in turn, each while the whole cluster is off."""
    world = stage.world
    run = await _begin(stage)
    await run.write()
    for stopped, replaced in ((["n1", "n2"], ["n1", "n2"]), (world.names, ["n3"]), (world.names, ["n4"])):
        world.kill(*stopped)
        for name in replaced:
            world.nodes[name].replace_disk()
        await run.boot()
        await run.watch(SETTLE_S)
        await _expect_healthy(run)


@scenario(LAYOUTS["three_replicas"], is_forked=True)
async def only_old_copies_raise_the_alarm(stage: Stage) -> None:
    """All nodes crash, and start on complete copies. Later they start on copies from different times."""
    world = stage.world
    run = await _begin(stage)
    for is_old in (False, True):
        snapshot = world.nodes["n1"].platter.snapshot()
        await run.write()
        await asyncio.sleep(2.0)
        world.kill(*world.names)
        if is_old:
            world.nodes["n1"].platter = snapshot
        for node in world.nodes.values():
            node.platter.doubt = Doubt.LIVE_COPY
        await run.boot()
        await run.watch(SETTLE_S)
        alarms = await run.status.alarms()
        expect(bool(alarms) == is_old, f"the status reports {alarms}")


@scenario(WorldOptions(nodes=2, n=2, r=1, w=2, partitions=8), is_forked=True)
async def alarm_outlasts_replaced_disks(stage: Stage) -> None:
    """Both owners have lost writes. Replacing a disk removes its file `lost-writes`, but accepts nothing."""
    world = stage.world
    run = await _begin(stage)
    await run.write()
    world.kill(*world.names)
    world.nodes["n1"].platter.loss_file = b""
    world.nodes["n2"].replace_disk()
    await run.boot()
    await run.watch(SETTLE_S)
    expect(
        world.nodes["n2"].services.lost_writes.is_noted, "a disk that was refilled from a lossy one passes for whole"
    )


@scenario(THREE, is_forked=True)
async def lost_stripes_reach_the_status(stage: Stage) -> None:
    """Two of three disks go back in time. The third has all records, but too few fragments of the later objects."""
    world = stage.world
    # The walk would find them too, but a real one may be a day away.
    world.healing = msgspec.structs.replace(world.healing, walk_interval_s=DAY_S)
    run = await _begin(stage)
    snapshots = {}
    for name in ("n1", "n2"):
        snapshots[name] = world.nodes[name].platter.snapshot()
        await run.write()
    world.kill(*snapshots)
    for name, snapshot in snapshots.items():
        run.kept.unmounted.append(world.nodes[name].platter)
        world.nodes[name].platter = snapshot
    await run.boot()
    await run.watch(SETTLE_S)
    alarms = await run.status.alarms()
    expect(any("some objects are lost" in one for one in alarms), f"the status reports only {alarms}")
