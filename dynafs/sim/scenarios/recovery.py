"""Recovery: nodes that were down, and disks that decay, fill up or are lost."""

import asyncio

from dynafs.core.files import FileName
from dynafs.sim.checks.checkers import Converged, holds
from dynafs.sim.client import Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.stage import LARGE, SMALL, Stage, expect, rot_all, scenario


@scenario()
async def crash_of_all_nodes(stage: Stage) -> None:
    """The power fails everywhere while clients write. Acknowledged writes are there afterwards."""
    writes = [
        asyncio.create_task(stage.put(f"n{i % 3 + 1}", f"f{i}", f"v{i}", (SMALL, LARGE)[i % 2])) for i in range(8)
    ]
    await asyncio.sleep(0.015)
    stage.world.cut_power(*stage.world.names)
    await asyncio.gather(*writes)
    stage.world.start()
    await stage.world.wait_connected()
    for number, write in enumerate(writes):
        expect(await stage.get("n1", f"f{number}"), "a file cannot be read after the power came back")
        if write.result():
            expect(stage.last(f"f{number}") == f"v{number}", f"f{number} was acknowledged and is gone")


@scenario()
async def lost_disk(stage: Stage) -> None:
    """A node that acknowledged a write returns with an empty disk, while only an owner that missed the write is
    reachable.

    The empty node must not answer that the file does not exist: it rejects reads until it has pulled its peers'
    records.
    """
    await stage.put("n1", "f", "old", LARGE)
    stage.world.partition(["n1", "n2"], ["n3"])
    await asyncio.sleep(4.0)
    expect(await stage.put("n1", "f", "new", LARGE), "two owners of three cannot write")
    stage.world.cut_power("n2")
    stage.world.nodes["n2"].replace_disk()
    stage.world.start("n2")
    stage.world.network.heal()
    stage.world.partition(["n1"], ["n2", "n3"])
    for _ in range(20):
        expect(not await stage.get("n3", "f"), "an empty owner and one that missed the write answered a read")
        await asyncio.sleep(1.0)
    stage.world.network.heal()
    await stage.world.wait_connected()
    expect(await stage.get("n3", "f") and stage.last("f") == "new", "the acknowledged write is lost")
    expect(stage.world.nodes["n2"].store.read_record(FileName("demo", "f").key), "the empty node got no record")


@scenario(WorldOptions(nodes=3))
async def founding_without_one_member(stage: Stage) -> None:
    """A new cluster serves requests as soon as a majority is up.

    The member that starts later gets the writes it missed.
    """
    stage.world.cut_power("n3")
    for node in stage.world.nodes.values():
        if node.is_running:
            stage.world.cut_power(node.name)
        node.replace_disk()
    stage.world.start("n1", "n2")
    await stage.world.wait_connected("n1", "n2")
    expect(await stage.put("n1", "f", "v"), "two of three new nodes cannot write")
    expect(await stage.get("n2", "f"), "two of three new nodes cannot read")
    stage.world.start("n3")
    await stage.world.wait_connected()
    expect(stage.world.nodes["n3"].store.read_record(FileName("demo", "f").key), "the late member got no record")


@scenario()
async def node_away_for_a_while(stage: Stage) -> None:
    """A node misses writes, overwrites and deletes. It gets all of them after its return, without any read."""
    deleted = ["deleted", "deleted too", "deleted also", "deleted as well"]
    for name in ("kept", "overwritten", *deleted):
        await stage.put("n1", name, f"{name}.1", LARGE)
    stage.world.cut_power("n3")
    expect(await stage.put("n1", "overwritten", "overwritten.2", LARGE), "two owners of three cannot overwrite")
    expect(await stage.put("n2", "new", "new.1", LARGE), "two owners of three cannot write")
    for name in deleted:
        expect(await stage.client.delete("n1", Target("demo", name)), "two owners of three cannot delete")
    # Long enough for a walk, which must not forget the delete meanwhile.
    await asyncio.sleep(40.0)
    stage.world.start("n3")
    await stage.world.wait_connected()
    for _ in range(60):
        if holds(Converged(), stage.world, stage.history):
            return
        await asyncio.sleep(1.0)
    expect(condition=False, message="the node still misses writes after a minute")


@scenario()
async def node_away_beyond_the_grace(stage: Stage) -> None:
    """A node misses deletes, and stays down until their tombstones are old. The files do not return with it."""
    paths = [f"deleted {number}" for number in range(4)]
    for path in paths:
        await stage.put("n1", path, f"{path}.1")
    await asyncio.sleep(1.0)
    stage.world.kill("n3")
    for path in paths:
        expect(await stage.client.delete("n1", Target("demo", path)), "two owners of three cannot delete")
    stage.world.sleep(days=1)
    for node in stage.world.running:
        stage.world.nodes[node].services.jobs["walk"].run_now()
    await asyncio.sleep(10.0)
    stage.world.start("n3")
    await stage.world.wait_connected()
    for path in paths:
        expect(await stage.get("n3", path), "a deleted file cannot be looked up")


@scenario()
async def bit_rot_on_one_copy(stage: Stage) -> None:
    """A bit flips in every chunk on one disk. No client receives it, and reads restore good copies."""
    await stage.put("n1", "f", "v", LARGE)
    await asyncio.sleep(1.0)
    rotten = rot_all(stage, "n2")
    for node in stage.world.names:
        expect(await stage.get(node, "f"), "a file cannot be read though two copies are good")
    await asyncio.sleep(1.0)
    states = {stage.world.nodes["n2"].store.chunk_state(chunk_id) for chunk_id in rotten}
    expect(states == {"present"}, f"after being read, rotten copies are {states}")


@scenario()
async def bit_rot_on_two_copies(stage: Stage) -> None:
    """Two of three copies of every chunk become corrupt.

    The last good one is found, and the others are rebuilt from it.
    """
    await stage.put("n1", "f", "v", LARGE)
    await asyncio.sleep(1.0)
    rot_all(stage, "n1")
    rot_all(stage, "n2")
    for node in stage.world.names:
        expect(await stage.get(node, "f"), "a file cannot be read though one copy of each chunk is good")


@scenario(faults=("full_disk",))
async def full_disk(stage: Stage) -> None:
    """One disk is full.

    The other two owners take writes. When space is freed, the node catches up without a restart.
    """
    await stage.put("n1", "f", "v0", LARGE)
    stage.world.nodes["n3"].platter.is_full = True
    expect(await stage.put("n1", "f", "v1", LARGE), "one full disk of three stops writes")
    expect(await stage.get("n3", "f") and stage.last("f") == "v1", "the node with the full disk cannot serve a read")
    stage.world.nodes["n3"].platter.is_full = False
    expect(await stage.put("n3", "f", "v2", LARGE), "the node does not recover when space is freed")


@scenario(WorldOptions(nodes=4))
async def disk_that_fills_up(stage: Stage) -> None:
    """Disks reach their hard mark. Such a node stores no new contents, but still takes uploads for others, and serves
    reads and deletes. When all disks have reached it, the cluster rejects new contents; when space is freed, it accepts
    them again."""
    await stage.put("n1", "f", "v0", LARGE)
    await stage.put("n1", "g", "v0", LARGE)
    stage.world.nodes["n2"].platter.used_share = 0.96
    await asyncio.sleep(1.0)
    expect(await stage.put("n2", "f", "v1", LARGE), "a node with a full disk takes no uploads for others")
    expect(await stage.put("n1", "f", "v2", LARGE), "one full disk of four stops writes")
    expect(await stage.get("n2", "f") and stage.last("f") == "v2", "a node with a full disk cannot serve a read")
    for node in stage.world.nodes.values():
        node.platter.used_share = 0.96
    await asyncio.sleep(1.0)
    for name in stage.world.names:
        expect(not await stage.put(name, "f", "v3"), "a small file is taken though every disk is full")
        expect(await stage.get(name, "f") and stage.last("f") == "v2", "a file cannot be read though nothing is lost")
    expect(await stage.client.delete("n3", Target("demo", "g")), "nothing can be deleted when every disk is full")
    for node in stage.world.nodes.values():
        node.platter.used_share = 0.5
    await asyncio.sleep(1.0)
    expect(await stage.put("n4", "f", "v4", LARGE), "nothing can be written though space was freed")


@scenario(WorldOptions(nodes=3))
async def lost_disk_after_a_founding_in_two_halves(stage: Stage) -> None:
    """Two members could not reach each other when the cluster was founded. Later one loses its disk while only the
    other one is reachable, which missed a write. It must notice the loss all the same."""
    world = stage.world
    world.cut_power(*world.names)
    for node in world.nodes.values():
        node.replace_disk()
    world.network.cut(["n1"], ["n3"])
    world.network.cut(["n3"], ["n1"])
    world.start()
    await world.wait_connected("n1", "n2")
    await world.wait_connected("n2", "n3")
    world.network.heal()
    await world.wait_connected()
    await asyncio.sleep(600.0)
    await stage.put("n2", "f", "old")
    world.partition(["n1", "n2"], ["n3"])
    await asyncio.sleep(4.0)
    expect(await stage.put("n2", "f", "new"), "two owners of three cannot write")
    world.cut_power("n1")
    world.nodes["n1"].replace_disk()
    world.start("n1")
    world.network.heal()
    world.partition(["n2"], ["n1", "n3"])
    for _ in range(20):
        expect(not await stage.get("n3", "f"), "an empty owner and one that missed the write answered a read")
        await asyncio.sleep(1.0)


@scenario(WorldOptions(nodes=2, n=2, r=1, w=2), faults=("lost_disk",))
async def one_of_two_members_loses_its_disk_in_a_vote(stage: Stage) -> None:
    """It loses its disk just after the other one has accepted its proposal of a ring state. Both serve again."""
    world = stage.world
    await stage.put("n1", "f", "v")
    first = world.nodes["n1"]
    assert first.life is not None
    consensus = first.services.consensus
    task = world.loop.create_task(consensus.propose(consensus.state.cleared()), context=first.life.context.copy())
    while world.nodes["n2"].services.register.pending is None:  # noqa: ASYNC110  no event says so
        await asyncio.sleep(0.0001)
    world.cut_power("n1")
    task.cancel()
    first.replace_disk()
    world.start("n1")
    await asyncio.sleep(300.0)
    expect(await stage.get("n2", "f") and stage.last("f") == "v", "the file cannot be read")
    expect(await stage.put("n1", "f", "w"), "nothing can be written")


@scenario(WorldOptions(nodes=3))
async def clock_ahead_for_a_moment(stage: Stage) -> None:
    """The clock of a node is an hour ahead for ten seconds, in which clients write through it. Afterwards it serves as
    before, and so do the files."""
    target = Target("demo", "f")
    for name in stage.world.names:
        await stage.put(name, "f", "old")
    await stage.get("n1", "f")
    clock = stage.world.nodes["n1"].clock
    upload = asyncio.create_task(stage.client.put("n1", Target("demo", "g"), "slow", LARGE, 1024, 0.2))
    await asyncio.sleep(1.0)
    clock.offset_ms = 3_600_000
    await stage.client.put("n1", target, "new", 100, is_swap=True)
    await upload
    await asyncio.sleep(10.0)
    clock.offset_ms = 0
    for name in stage.world.names:
        expect(await stage.put(name, "f", f"by {name}"), f"{name} cannot write any more")
        expect(await stage.put(name, "g", f"by {name}"), f"{name} cannot write the file any more")
