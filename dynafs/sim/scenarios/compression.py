"""Compression: chunks change their form in the background, and no reader can tell."""

import asyncio
from contextlib import closing, suppress

from dynafs.core.wire.segments import MAGIC
from dynafs.local.storage.recovery import forget_places, read_chunk_at, rebuild
from dynafs.sim.checks.segments import places_on, saved_bytes_on
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import SimNode
from dynafs.sim.scenarios.stage import LARGE, Stage, expect, resume_jobs, rot_all, scenario, stop_jobs

TEXT = WorldOptions(has_text=True, caps={"CLOSE_SIZE_BYTES_MIN": 1, "BATCH_BYTES_MAX": 8192})
PATHS = tuple(f"f{number}" for number in range(8))
#: Time in which a quiet node has compressed what it stores.
COMPRESSED_S = 15.0


async def _write(stage: Stage, version: int = 1) -> None:
    for path in PATHS:
        expect(await stage.put("n1", path, f"{path}.{version}", LARGE), "a write fails")


async def _write_and_compress(stage: Stage) -> None:
    await _write(stage)
    await asyncio.sleep(COMPRESSED_S)
    for name, node in stage.world.nodes.items():
        forms = {place.is_compressed for place in places_on(node.platter).values()}
        expect(forms == {False, True}, f"{name} does not have chunks in both forms")


async def _read(stage: Stage, version: int = 1) -> None:
    for path in PATHS:
        expect(await stage.get("n2", path) and stage.last(path) == f"{path}.{version}", f"{path} is lost")


def _unreadable(node: SimNode) -> list[bytes]:
    """Return the indexed chunks that an export of the node's disk could not read."""
    found = []
    for chunk_id, place in places_on(node.platter).items():
        if place.segment in node.platter.files:
            with closing(node.disk.segments.open(place.segment)) as file:
                if read_chunk_at(file, chunk_id, place) is not None:
                    continue
        found.append(chunk_id)
    return found


async def _operations_passed(node: SimNode, count: int) -> None:
    """Wait until a node's disk has begun so many more operations, or has come to rest."""
    last = node.disk.operations + count
    reached = asyncio.Event()
    node.disk.on_operation = lambda number: reached.set() if number >= last else None
    with suppress(TimeoutError):
        await asyncio.wait_for(reached.wait(), 2.0)


@scenario(TEXT)
async def compression_comes_to_rest(stage: Stage) -> None:
    """Text and random files are written. The nodes compress the text once they are quiet, and then leave their segments
    alone, also after a restart."""
    await _write_and_compress(stage)
    nodes = stage.world.nodes.values()
    before = [places_on(node.platter) for node in nodes]
    await asyncio.sleep(100)
    stage.world.kill(*stage.world.names)
    stage.world.start()
    await asyncio.sleep(100)
    expect([places_on(node.platter) for node in nodes] == before, "chunks were moved again")
    expect(all(node.store.saved_bytes() for node in nodes), "a node reports no savings")
    await _read(stage)


@scenario(TEXT, faults=("power_cut",))
async def power_cuts_during_compression(stage: Stage) -> None:
    """The power fails everywhere after a few disk operations of compression, a few more each time, until it is done.
    No disk loses a chunk."""
    world = stage.world
    stop_jobs(stage, "compaction")
    await _write(stage)
    await asyncio.sleep(1.0)
    stored = {name: set(places_on(node.platter)) for name, node in world.nodes.items()}
    for count in range(1 + world.options.seed % 3, 40, 3):
        for node in world.nodes.values():
            node.services.compactor.job.run_now()
        await _operations_passed(world.nodes["n1"], count)
        world.cut_power(*world.names)
        world.start()
        for name, node in world.nodes.items():
            expect(stored[name] <= set(places_on(node.platter)) and not _unreadable(node), f"{name} has lost a chunk")
        await world.wait_connected()
    expect(all(saved_bytes_on(node.platter) for node in world.nodes.values()), "a node has compressed nothing")
    await _read(stage)


@scenario(TEXT, faults=("rot",))
async def bit_rot_in_compressed_chunks(stage: Stage) -> None:
    """A bit flips in every chunk of one node, in either form. They are replaced and compressed again."""
    await _write_and_compress(stage)
    node = stage.world.nodes["n2"]
    chunk_ids = rot_all(stage, "n2")
    await _read(stage)
    node.services.scrubber.job.run_now()
    await asyncio.sleep(100)
    expect(sorted(places_on(node.platter)) == chunk_ids and not _unreadable(node), "a chunk is still damaged")
    expect(not node.platter.index.tables["quarantine"], "a chunk is still in quarantine")
    expect(saved_bytes_on(node.platter), "the repaired chunks are not compressed")


@scenario(TEXT)
async def damaged_header_hides_no_chunk(stage: Stage) -> None:
    """The second header of every segment is damaged before the segments are compressed. All chunks move."""
    stop_jobs(stage, "compaction")
    await _write(stage)
    await asyncio.sleep(1.0)
    for node in stage.world.nodes.values():
        for file in node.platter.files.values():
            if (offset := file.content.find(MAGIC, 1)) > 0:
                file.content[offset] = file.synced[offset] = 0
    resume_jobs(stage)
    await asyncio.sleep(COMPRESSED_S)
    for name, node in stage.world.nodes.items():
        expect(saved_bytes_on(node.platter), f"{name} has compressed nothing")
        expect(not _unreadable(node), f"{name} has lost a chunk")
    await _read(stage)


@scenario(TEXT)
async def index_is_rebuilt_from_compressed_segments(stage: Stage) -> None:
    """All nodes stop, and their chunk indexes are rebuilt from the segments alone. Every chunk is found in its place,
    and an export could read it."""
    await _write_and_compress(stage)
    stage.world.kill(*stage.world.names)
    for name, node in stage.world.nodes.items():
        before = places_on(node.platter)
        forget_places(node.disk.index)
        rebuild(node.disk.index, node.disk.segments)
        expect(places_on(node.platter) == before, f"the rebuilt index of {name} differs")
        expect(not _unreadable(node), f"an export of {name} would miss a chunk")
    stage.world.start()
    await stage.world.wait_connected()
    await _read(stage)
