"""Disks that go back in time. Snapshots are block-level ones here, which only the memory of peers reveals."""

import asyncio

from dynafs.core.causality.stamp import Stamp, hybrid_time
from dynafs.core.files import BucketPolicy, FileName
from dynafs.core.ring.change import Change
from dynafs.core.wire.messages.records import PrepareRecord
from dynafs.core.wire.records import decode_record
from dynafs.local.ports.progress import PEER_POSITION_FACT, Doubt
from dynafs.sim.checks.checkers import TombstonesGone
from dynafs.sim.checks.history import History
from dynafs.sim.client import SimClient, Target
from dynafs.sim.environment.medium import Platter
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.run import REAP_MAX_S, wait_for
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import LARGE, SMALL, Stage, expect, resume_jobs, scenario, stop_jobs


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


@scenario(needs_operator=True)
async def rollback_is_found_late(stage: Stage) -> None:
    """Nodes learn of a rollback when their ring job is idle already. They vote again as soon as they are refilled."""
    await stage.put("n1", "f", "old")
    await asyncio.sleep(5.0)
    nodes = [stage.world.nodes[name].services for name in ("n2", "n3")[stage.world.options.seed % 2 :]]
    for services in nodes:
        services.rollbacks.note_loss("a late reply remembers a later state of the disk")
    await stage.world.wait_connected()
    await asyncio.sleep(5.0)
    expect(all(services.register.is_voting for services in nodes), "a refilled node does not vote on the ring")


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
async def replaced_disk_is_started_again(stage: Stage) -> None:
    """A disk was replaced under its node's name, and is started to rescue a file that has just been deleted."""
    await stage.put("n1", "f", "deleted by mistake", LARGE)
    snapshots = await _snapshots(stage, "n3")
    key = FileName("demo", "f").key
    record = snapshots["n3"].index.tables["records"][key]
    stage.world.kill("n3")
    stage.world.nodes["n3"].replace_disk()
    stage.world.start("n3")
    await stage.world.wait_connected()
    expect(await stage.client.delete("n1", Target("demo", "f")), "the file cannot be deleted")
    await asyncio.sleep(2.0)
    expect(not stage.world.nodes["n3"].platter.aside, "a disk that began empty was set aside")
    _restore(stage, snapshots)
    await stage.world.wait_connected()
    expect(await stage.get("n3", "f") and stage.last("f") is None, "a deleted file is back")
    await asyncio.sleep(60.0)
    kept = [folder.index.record(key) for folder in snapshots["n3"].aside]
    expect(kept == [record], "the old disk has erased the file")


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


async def _move_uncleanly(stage: Stage, *names: str) -> None:
    """Restart nodes on copies that lack nothing, but count as rolled back because they were taken while running."""
    snapshots = await _snapshots(stage, *names)
    for snapshot in snapshots.values():
        snapshot.doubt = Doubt.LIVE_COPY
    _restore(stage, snapshots)


async def _fill_disks(stage: Stage, *names: str) -> None:
    """Put these nodes, and no others, above the hard mark."""
    for name, node in stage.world.nodes.items():
        node.platter.used_share = 0.96 if name in names else 0.0
    await asyncio.sleep(1.0)


async def _reap_a_tombstone(stage: Stage) -> None:
    await stage.put("n2", "deleted", "deleted")
    await stage.client.delete("n2", Target("demo", "deleted"))
    stage.world.sleep(days=30)
    await wait_for(TombstonesGone(), REAP_MAX_S, stage.world, stage.history)


@scenario()
async def full_disk_is_rolled_back(stage: Stage) -> None:
    """A node above its hard mark refills. Collection waits for that, so it could never get its space back otherwise."""
    await _fill_disks(stage, "n3")
    expect(await stage.put("n1", "f", "v"), "two owners of three cannot write")
    await _move_uncleanly(stage, "n3")
    await _fill_disks(stage, "n3")
    await stage.world.wait_connected()


@scenario()
async def only_intact_disk_is_full(stage: Stage) -> None:
    """A full node has reaped tombstones, but refused a file for longer than they last. That proves no delete."""
    await _fill_disks(stage, "n1")
    expect(await stage.put("n2", "f", "v", LARGE), "two owners of three cannot write")
    await _reap_a_tombstone(stage)
    await _move_uncleanly(stage, "n2", "n3")
    await stage.world.wait_connected()
    await _fill_disks(stage)
    expect(await stage.get("n2", "f") and stage.last("f") == "v", "the last copies of a file were removed")


@scenario()
async def intact_owners_disagree(stage: Stage) -> None:
    """One intact owner lacks an old version that the other has. Removing it as a zombie would delete it everywhere,
    because the record of its newer sibling stays and covers it."""
    world = stage.world
    target = Target("both", "f")
    policy = BucketPolicy(r=2, w=2, consistency="available", conflict="keep-both")
    await world.nodes["n1"].services.buckets.make("both", policy)
    writer = SimClient(world, History())
    await _fill_disks(stage, "n1")
    await writer.put("n2", target, "old", SMALL)
    await _reap_a_tombstone(stage)
    await writer.put("n3", target, "new", SMALL)
    key = FileName("both", "f").key
    before = world.nodes["n2"].store.read_record(key)
    expect(len(decode_record(before).files) == 2, "the writes are no siblings")
    await _move_uncleanly(stage, "n3")
    await world.wait_connected()
    expect(world.nodes["n3"].store.read_record(key) == before, "a live sibling was removed")


@scenario()
async def rolled_back_owners_hold_promises(stage: Stage) -> None:
    """Two rolled-back owners have promised a stamp above a version that only the third has. No quorum can lift the
    promises before they have refilled."""
    world = stage.world
    await stage.put("n1", "f", "old")
    await _fill_disks(stage, "n2", "n3")
    await stage.put("n1", "f", "half written")
    world.kill("n1")
    await stage.get("n2", "f")
    await _fill_disks(stage)
    key = FileName("demo", "f").key
    prepare = PrepareRecord(key, Stamp(hybrid_time(world.nodes["n2"].clock.wall_ms()), "n2"), world.ring_state.version)
    for name in ("n2", "n3"):
        await world.nodes[name].services.record_service.prepare("n2", prepare)
    await _move_uncleanly(stage, "n2", "n3")
    world.start()
    await world.wait_connected()


@scenario(faults=("lost_disk",))
async def backup_meets_a_new_cluster(stage: Stage) -> None:
    """All disks are lost, and the empty nodes start as a new cluster. One then gets its backup, from a release that
    stored no positions. The others have never deleted anything, so its old files are no zombies."""
    world = stage.world
    await stage.put("n1", "f", "v", LARGE)
    snapshots = await _snapshots(stage, "n1")
    for name in ("n2", "n3"):
        del snapshots["n1"].index.tables["node"][(PEER_POSITION_FACT + name).encode()]
    world.kill(*world.names)
    world.sleep(days=30)
    for node in world.nodes.values():
        node.replace_disk()
    world.start()
    await asyncio.sleep(10.0)
    _restore(stage, snapshots)
    await asyncio.sleep(60.0)
    expect(await stage.get("n1", "f") and stage.last("f") == "v", "the files of the backup were removed")


@scenario(WorldOptions(nodes=6, founders=5), faults=("lost_disk",))
async def rolled_back_owner_is_no_source(stage: Stage) -> None:
    """The only owner with the last write is down while it is being replaced. An owner that missed the write and one
    that was rolled back are not enough to pull from."""
    world = stage.world
    holder, stale, restored = stage.owners("f")
    await stage.put(holder, "f", "old")
    snapshots = await _snapshots(stage, restored)
    stop_jobs(stage, "handoff")
    world.kill(stale)
    expect(await stage.put(holder, "f", "new"), "two owners of three cannot write")
    await asyncio.sleep(2.0)
    world.kill(holder)
    _restore(stage, snapshots)
    world.start(stale)
    await asyncio.sleep(10.0)
    await change(stage, Change("replace", holder, by="n6"))
    await asyncio.sleep(30.0)
    stop_jobs(stage, "anti-entropy", "walk")
    for name in (stale, "n6"):
        world.network.cut([holder], [name])
        world.network.cut([name], [holder])
    world.start(holder)
    for _ in range(30):
        await asyncio.sleep(1.0)
        await stage.get("n6", "f")
    resume_jobs(stage)


@scenario()
async def all_owners_confirm_after_a_rollback(stage: Stage) -> None:
    """A refilled owner refuses stamps up to the largest clock skew. A write with W = 3 goes above them, although the
    other two owners are enough for its promises."""
    await _move_uncleanly(stage, "n3")
    await stage.world.wait_connected()
    expect(await stage.client.put("n1", Target("demo", "f", w=3), "v", SMALL), "a write fails with all owners serving")


@scenario()
async def snapshot_is_read_alone_in_one_bucket(stage: Stage) -> None:
    """As `snapshot-is-read-alone`, but only the bucket has R = 1."""
    await stage.world.nodes["n1"].services.buckets.make("demo", BucketPolicy(r=1, w=3))
    await snapshot_is_read_alone(stage)


TWO_REPLICAS = WorldOptions(nodes=2, n=2, r=1, w=2)


async def _replace_disks(stage: Stage, *names: str) -> None:
    for name in names:
        stage.world.kill(name)
        stage.world.nodes[name].replace_disk()
        stage.world.start(name)
        await stage.world.wait_connected()


async def _expect_delete_to_outlast_a_restore(stage: Stage, node: str, *paths: str) -> None:
    snapshots = await _snapshots(stage, node)
    for path in paths:
        expect(await stage.client.delete("n1", Target("demo", path)), "the object cannot be deleted")
    await asyncio.sleep(2.0)
    stage.world.sleep(days=1)
    await wait_for(TombstonesGone(), REAP_MAX_S, stage.world, stage.history)
    _restore(stage, snapshots)
    await stage.world.wait_connected()
    for path in paths:
        expect(await stage.get(node, path) and stage.last(path) is None, "a deleted object is back")


@scenario(faults=("lost_disk",))
async def disks_were_replaced_before_the_snapshot(stage: Stage) -> None:
    """All other owners had got new disks when the snapshot of a node was taken that coordinates no writes. They still
    show what was deleted since, whether it was written before or after their loss."""
    *others, restored = stage.world.names
    await stage.put("n1", "before", "before")
    await _replace_disks(stage, *others)
    await stage.put("n1", "after", "after")
    await _expect_delete_to_outlast_a_restore(stage, restored, "before", "after")


@scenario(TWO_REPLICAS, faults=("lost_disk",))
async def both_disks_were_replaced_before_the_snapshot(stage: Stage) -> None:
    """With two replicas, the restored disk is itself younger than the other owner's loss."""
    await stage.put("n1", "f", "v")
    await _replace_disks(stage, "n1", "n2")
    await _expect_delete_to_outlast_a_restore(stage, "n2", "f")


@scenario(TWO_REPLICAS, faults=("lost_disk",))
async def last_replica_is_restored_twice(stage: Stage) -> None:
    """The other owner was refilled without an object, and has reaped later tombstones. The disk with the last replica
    returns, and goes back in time again before repair has run. Only after repair does the other owner count again."""
    world = stage.world
    key = FileName("demo", "f").key
    await stage.put("n1", "other", "other")
    without = await _snapshots(stage, "n2")
    await stage.put("n1", "f", "v")
    last = await _snapshots(stage, "n2")
    world.kill("n1")
    world.nodes["n1"].replace_disk()
    _restore(stage, without)
    world.start()
    await world.wait_connected()
    await _reap_a_tombstone(stage)
    _restore(stage, last)
    stop_jobs(stage, "anti-entropy", "walk")
    await world.wait_connected()
    await _move_uncleanly(stage, "n2")
    await world.wait_connected()
    expect(world.nodes["n2"].store.read_record(key), "the last replica was removed")
    resume_jobs(stage)
    # For repair, and for the promises of the lost disk, which R = 1 has to wait out.
    await asyncio.sleep(60.0)
    await _expect_delete_to_outlast_a_restore(stage, "n2", "f")


@scenario()
async def idle_nodes_snapshot_has_its_true_age(stage: Stage) -> None:
    """After a fork, only a disk that is younger than tombstones keeps all its versions. Coordinating no writes does not
    make it older, and running alone does not make it younger."""
    world = stage.world
    await stage.put("n1", "f", "v")
    young = await _snapshots(stage, "n3")
    old = await _snapshots(stage, "n3")
    await stage.put("n1", "other", "other")
    await asyncio.sleep(2.0)
    _restore(stage, young)
    await asyncio.sleep(3.0)
    expect(not world.nodes["n3"].services.forked_heads.is_disk_old, "a snapshot of seconds ago counts as old")
    await world.wait_connected()
    world.kill(*world.names)
    world.sleep(days=1)
    _restore(stage, old)
    await asyncio.sleep(3.0)
    world.kill("n3")
    world.start()
    await asyncio.sleep(3.0)
    expect(world.nodes["n3"].services.forked_heads.is_disk_old, "a snapshot of yesterday counts as young")
