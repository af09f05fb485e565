"""The shortcuts of the routine walk lose nothing. No script here requests a walk, which would take none of them."""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from msgspec.structs import replace

from dynafs.core.files import FileName
from dynafs.errors import ChunkCorrupt
from dynafs.local.storage.index.stored import stored_record
from dynafs.sim.client import Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import HEALING, SimNode
from dynafs.sim.scenarios.coded_stage import THREE, put_coded, stored_file
from dynafs.sim.scenarios.stage import MIDDLE, Stage, expect, restart_with, resume_jobs, scenario, stop_jobs, until

DAY_S = 86_400.0
#: Virtual seconds in which messages arrive and a walk of a few records ends.
SETTLE_S = 3.0


async def _walk(stage: Stage) -> None:
    """Let every node make a routine walk."""
    await asyncio.sleep(SETTLE_S)
    for name in stage.world.running:
        stage.world.nodes[name].services.walker.job.run_soon()
    await asyncio.sleep(SETTLE_S)


def _write_row(node: SimNode, family: str, key: bytes, value: bytes | None) -> None:
    """Change the index behind the store's back. A value of None removes the row."""
    batch = node.platter.index.batch()
    if value is None:
        batch.delete(family, key)
    else:
        batch.put(family, key, value)
    node.platter.index.apply(batch)


def _lose_reference(stage: Stage, name: str, path: str) -> Callable[[], object]:
    """Remove the reference to the first chunk of a file; return a test for its return."""
    version, ids = stored_file(stage, path)
    node = stage.world.nodes[name]
    _write_row(node, "references", ids[0] + version.upload_id, None)
    return lambda: node.store.reference(ids[0], version.upload_id)


async def _lose_piece(stage: Stage, name: str, piece_id: bytes) -> Callable[[], object]:
    """Have a copy or fragment rot and go into quarantine; return a test for its return."""
    node = stage.world.nodes[name]
    node.platter.rot(node.disk.rng, piece_id)
    stage.world.after_fault()
    with suppress(ChunkCorrupt):
        await node.store.read_chunk(piece_id)
    await until(lambda: node.store.chunk_state(piece_id) != "present")
    return lambda: node.store.chunk_state(piece_id) == "present"


@scenario(faults=("rot",))
async def unchanged_store_is_still_repaired(stage: Stage) -> None:
    """No record changes after a walk. The next ones restore a reference and a copy, and remove a tombstone that has
    come due."""
    world = stage.world
    gone = FileName("demo", "gone").key
    for path in ("f", "g", "gone"):
        expect(await stage.put("n1", path, path, MIDDLE), "a write fails")
    expect(await stage.client.delete("n1", Target("demo", "gone")), "a delete fails")
    await _walk(stage)
    stop_jobs(stage, "anti-entropy", "collection", "scrub")
    has_reference = _lose_reference(stage, "n2", "f")
    has_copy = await _lose_piece(stage, "n3", stored_file(stage, "g")[1][0])
    await _walk(stage)
    expect(has_reference(), "a reference is not restored")
    expect(has_copy(), "a copy is not restored")
    world.sleep(2 * HEALING.tombstone_grace_s / DAY_S)
    await _walk(stage)
    expect(not any(node.store.read_record(gone) for node in world.nodes.values()), "a tombstone outlasts its grace")
    resume_jobs(stage)


@scenario()
async def file_is_written_after_a_walk(stage: Stage) -> None:
    """A file that the last whole walk has not seen gets its references confirmed."""
    await _walk(stage)
    stop_jobs(stage, "anti-entropy", "collection")
    expect(await stage.put("n1", "f", "v", MIDDLE), "a write fails")
    await asyncio.sleep(SETTLE_S)
    has_reference = _lose_reference(stage, "n2", "f")
    await _walk(stage)
    expect(has_reference(), "the walk does not notice a new file")
    resume_jobs(stage)


@scenario(THREE, faults=("rot",))
async def walk_rebuilds_a_fragment(stage: Stage) -> None:
    """A holder loses a fragment while no record changes, and its stripe can still be read."""
    await put_coded(stage)
    await _walk(stage)
    stop_jobs(stage, "anti-entropy", "collection", "scrub", "fragments", "conversion")
    slots = stage.world.nodes["n1"].services.cluster.view.slots(stored_file(stage, "f")[1][0])
    has_fragment = await _lose_piece(stage, *slots[stage.world.options.seed % len(slots)])
    await _walk(stage)
    expect(has_fragment(), "a fragment is not rebuilt")
    resume_jobs(stage)


@scenario(WorldOptions(nodes=4))
async def small_stray_is_handed_over(stage: Stage) -> None:
    """A record without chunks lies on a node that does not own it, and has no hint."""
    world = stage.world
    key = FileName("demo", "f").key
    expect(await stage.put("n1", "f", "v"), "a write fails")
    await _walk(stage)
    stranger = world.nodes[stage.non_owner("f")].store
    await stranger.put_record(key, world.nodes[stage.owners("f")[0]].store.read_record(key))
    await _walk(stage)
    expect(not stranger.read_record(key), "the stray is still there")


@scenario(faults=("rotten_record",))
async def record_rots_in_an_unchanged_store(stage: Stage) -> None:
    """A bit flips in the contents of a small file, which changes no tree. The node reports it once its shortlist has
    expired."""
    world = stage.world
    key = FileName("demo", "f").key
    lifetime_s = 30.0
    expect(await stage.put("n1", "f", "v"), "a write fails")
    await asyncio.sleep(SETTLE_S)
    await restart_with(stage, replace(HEALING, tree_rebuild_interval_s=lifetime_s))
    stop_jobs(stage, "anti-entropy")
    await _walk(stage)
    node = world.nodes["n2"]
    sound = node.store.read_record(key)
    status = node.services.walker.job.status
    inline = stored_record(sound).versions[0].inline or b""
    _write_row(node, "records", key, sound.replace(inline, bytes([inline[0] ^ 1]) + inline[1:]))
    await asyncio.sleep(lifetime_s)
    await _walk(stage)
    expect("damaged" in status.last_error, f"the damage is not found: {status.last_error!r}")
    _write_row(node, "records", key, sound)
    await restart_with(stage, HEALING)
