"""Disks that go back in time. Snapshots are block-level ones here, which only the memory of peers reveals."""

import asyncio

from dynafs.ring.change import Change
from dynafs.sim.checks.checkers import TombstonesGone
from dynafs.sim.client import Target
from dynafs.sim.environment.medium import Platter
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.run import REAP_MAX_S, wait_for
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import LARGE, Stage, expect, scenario


async def _snapshots(stage: Stage, *names: str) -> dict[str, Platter]:
    await asyncio.sleep(1.0)
    return {name: stage.world.nodes[name].platter.snapshot() for name in names}


def _restore(stage: Stage, snapshots: dict[str, Platter]) -> None:
    for name, snapshot in snapshots.items():
        stage.world.kill(name)
        stage.world.nodes[name].platter = snapshot
    stage.world.start(*snapshots)


async def _expect_no_stale_read(stage: Stage) -> None:
    """Only n1, which is down, has the last write."""
    for _ in range(20):
        for node in ("n2", "n3"):
            expect(not await stage.get(node, "f"), "a rolled-back owner and one that missed the write answered a read")
        await asyncio.sleep(1.0)
    stage.world.start()
    await stage.world.wait_connected()
    expect(await stage.get("n3", "f") and stage.last("f") == "new", "the acknowledged write is lost")


async def _change_ring(stage: Stage) -> None:
    await asyncio.sleep(5.0)
    await change(stage, Change("zone", "n1", zone="other"))
    await settled(stage)


@scenario()
async def snapshot_is_restored(stage: Stage) -> None:
    """A node returns from a snapshot and runs alone for a while. The first peer that it meets has missed the last
    write, but remembers a later state of its disk."""
    await stage.put("n1", "f", "old", LARGE)
    snapshots = await _snapshots(stage, "n3")
    await stage.put("n1", "other", "other")
    await asyncio.sleep(2.0)
    stage.world.cut_power("n2")
    expect(await stage.put("n1", "f", "new", LARGE), "two owners of three cannot write")
    stage.world.kill("n1")
    _restore(stage, snapshots)
    await asyncio.sleep(200.0)
    stage.world.start("n2")
    await _expect_no_stale_read(stage)


@scenario(WorldOptions(r=1, w=3))
async def snapshot_is_read_alone(stage: Stage) -> None:
    """With R = 1, a restored node gets a read before it has connected to its peers."""
    await stage.put("n1", "other", "other")
    snapshots = await _snapshots(stage, "n3")
    expect(await stage.put("n1", "f", "new"), "three owners cannot write")
    await asyncio.sleep(2.0)
    _restore(stage, snapshots)
    expect(not await stage.get("n3", "f") or stage.last("f") == "new", "an unchecked disk answered a read alone")


@scenario()
async def log_loses_confirmed_writes(stage: Stage) -> None:
    """The index of a node loses its last writes. No peer that is up knows of them, and the node is restarted again."""
    await stage.put("n1", "f", "old", LARGE)
    stage.world.kill("n2")
    snapshots = await _snapshots(stage, "n3")
    expect(await stage.put("n1", "f", "new", LARGE), "two owners of three cannot write")
    stage.world.kill("n1")
    snapshots["n3"].noted = stage.world.nodes["n3"].platter.noted
    _restore(stage, snapshots)
    await asyncio.sleep(stage.world.options.seed % 10 * 0.004)
    stage.world.kill("n3")
    stage.world.start("n2", "n3")
    await _expect_no_stale_read(stage)


@scenario()
async def snapshots_older_than_tombstones(stage: Stage) -> None:
    """One or two nodes of three return from snapshots with files whose tombstones are gone. The files stay deleted."""
    for name in ("kept", "deleted", "again"):
        await stage.put("n1", name, f"{name}.1", LARGE)
    snapshots = await _snapshots(stage, *("n2", "n3")[stage.world.options.seed % 2 :])
    for name in ("deleted", "again"):
        await stage.client.delete("n1", Target("demo", name))
    await wait_for(TombstonesGone(), REAP_MAX_S, stage.world, stage.history)
    await stage.put("n2", "again", "again.2", LARGE)
    await asyncio.sleep(1.0)
    _restore(stage, snapshots)
    await stage.world.wait_connected()
    expect(await stage.get("n3", "deleted") and stage.last("deleted") is None, "a deleted file is back")
    expect(all(snapshot.aside for snapshot in snapshots.values()), "records were removed without being set aside")
    await _change_ring(stage)


@scenario()
async def last_copies_are_on_snapshots(stage: Stage) -> None:
    """Two nodes are rolled back, and the third has missed a file for longer than tombstones last. The file stays."""
    await asyncio.sleep(1.0)
    stage.world.kill("n1")
    await stage.put("n2", "f", "only here", LARGE)
    snapshots = await _snapshots(stage, "n2", "n3")
    stage.world.sleep(days=30)
    await asyncio.sleep(100.0)
    for name, snapshot in snapshots.items():
        snapshot.noted = stage.world.nodes[name].platter.noted
    _restore(stage, snapshots)
    stage.world.start()
    await stage.world.wait_connected()
    expect(await stage.get("n1", "f") and stage.last("f") == "only here", "the last copies of a file were removed")
    await _change_ring(stage)
