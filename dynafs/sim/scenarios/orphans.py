"""The backstop of garbage collection: chunks outlast missing records, and ordinary leftovers still go."""

import asyncio
from functools import partial

from dynafs.core.wire.messages.chunks import StoreChunk
from dynafs.core.wire.segments import chunk_id_of
from dynafs.services import Services
from dynafs.sim.client import Target
from dynafs.sim.environment.medium import PlatterIndex
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import HEALING
from dynafs.sim.scenarios.collection import FREED_S
from dynafs.sim.scenarios.stage import (
    LARGE,
    MIDDLE,
    Stage,
    chunk_count,
    expect,
    resume_jobs,
    scenario,
    stop_jobs,
    until,
)

#: Virtual seconds until a reference without a version has grown old and expired.
FOUND_S = 1.5 * HEALING.reference_age_s + 2 * FREED_S
WEEK_S = 400
WITH_A_WEEK = WorldOptions(caps={"ORPHAN_GRACE_S": WEEK_S, "LONG_WAIT_STEP_S": 10})
PATHS = ("a", "b", "c")


async def _store(stage: Stage) -> int:
    """Store some files, and return the number of chunks."""
    for path in PATHS:
        expect(await stage.put("n1", path, f"{path}.1", MIDDLE), "a write fails")
    await asyncio.sleep(1.0)
    return chunk_count(stage)


def _is_alarmed(stage: Stage) -> bool:
    return any(node.services.collector.backstop.tally.is_alarming for node in stage.world.nodes.values())


async def _restart(stage: Stage) -> None:
    stage.world.kill(*stage.world.running)
    stage.world.start()
    await stage.world.wait_connected()


@scenario(needs_operator=True)
async def records_vanish_unnoticed(stage: Stage) -> None:
    """All nodes lose the records of stored files, and none notices. The chunks stay, also through a reclaim and beside
    the delete of another file, and the nodes raise an alarm. It ends when the records are back."""
    kept = await _store(stage)
    await asyncio.sleep(2 * HEALING.walk_interval_s)
    nodes = list(stage.world.nodes.values())
    records = {key: data for key, data in nodes[0].platter.index.tables["records"].items() if key.startswith(b"demo\0")}
    await asyncio.gather(*(node.store.put_record(key, b"") for node in nodes for key in records))
    await asyncio.sleep(FOUND_S)
    expect(await stage.put("n1", "gone", "gone.1", MIDDLE), "a write fails")
    expect(await stage.client.delete("n1", Target("demo", "gone")), "a delete fails")
    for node in nodes:
        node.services.reclaimer.start()
    await asyncio.sleep(FREED_S)
    expect(chunk_count(stage) == kept, f"{chunk_count(stage)} chunks are stored instead of {kept}")
    expect(_is_alarmed(stage), "no node reports the orphans")
    await asyncio.gather(*(node.store.put_record(key, data) for node in nodes for key, data in records.items()))
    await asyncio.sleep(FREED_S)
    expect(not _is_alarmed(stage), "the alarm outlasts the return of the records")


@scenario(WITH_A_WEEK, is_forked=True)
async def all_start_without_their_indexes(stage: Stage) -> None:
    """All nodes start with their segments and nothing else, and later restart. The chunks stay. Once the loss is
    accepted, they raise no second alarm, and go after the long wait."""
    world = stage.world
    await _restart(stage)
    kept = await _store(stage)
    world.kill(*world.names)
    for node in world.nodes.values():
        node.platter.index = PlatterIndex(node.platter)
        node.platter.noted = node.platter.noted_durably = None
        node.platter.segments_mark = None
    for _ in range(2):
        await _restart(stage)
        await asyncio.sleep(FOUND_S)
        expect(chunk_count(stage) == kept, f"{chunk_count(stage)} chunks are left of {kept}")
        expect(all(node.services.lost_writes.is_noted for node in world.nodes.values()), "a node reports no loss")
    world.accept_losses()
    await asyncio.sleep(WEEK_S - 1)
    expect(chunk_count(stage) == kept, "the chunks of an accepted loss were collected early")
    expect(not _is_alarmed(stage), "an accepted loss raises a second alarm")
    await asyncio.sleep(FOUND_S)
    expect(chunk_count(stage) == 0, f"{chunk_count(stage)} chunks are left of an accepted loss")


@scenario(WITH_A_WEEK, is_forked=True)
async def all_start_on_old_images(stage: Stage) -> None:
    """All but the segments is rolled back to snapshots of the running nodes. The later chunks outlast the long wait."""
    world = stage.world
    await _restart(stage)
    expect(await stage.put("n1", "early", "early.1", MIDDLE), "a write fails")
    await asyncio.sleep(2.0)
    images = {name: node.platter.snapshot() for name, node in world.nodes.items()}
    kept = await _store(stage)
    world.kill(*world.names)
    for name, node in world.nodes.items():
        images[name].take_segments(node.platter)
        node.platter = images[name]
    await _restart(stage)
    await asyncio.sleep(WEEK_S + FOUND_S)
    expect(chunk_count(stage) == kept, f"{chunk_count(stage)} chunks are left of {kept}")
    expect(all(node.services.lost_writes.is_noted for node in world.nodes.values()), "a node reports no loss")
    world.accept_losses()


@scenario(WITH_A_WEEK)
async def leftovers_wait_a_week(stage: Stage) -> None:
    """A power cut interrupts the only upload into a store. Its chunks stay for the long wait, which a restart does not
    begin anew, and then go without an alarm."""
    upload = asyncio.create_task(stage.put("n1", "f", "v", LARGE))
    await until(lambda: chunk_count(stage) >= 5)
    stage.world.cut_power(*stage.world.names)
    expect(not await upload, "the upload was acknowledged by a dead node")
    await _restart(stage)
    left = chunk_count(stage)
    await asyncio.sleep(WEEK_S)
    expect(chunk_count(stage) >= left, "chunks were collected early without a delete")
    expect(not _is_alarmed(stage), "the remains of an upload raise an alarm")
    await _restart(stage)
    await asyncio.sleep(FOUND_S)
    expect(chunk_count(stage) == 0, f"{chunk_count(stage)} chunks are left after the wait")


@scenario()
async def all_deletes_are_missed(stage: Stage) -> None:
    """While a node is down, all files are deleted, and their releases are lost. The tombstones are reaped before it
    looks at its chunks. It frees them by itself."""
    world = stage.world
    await _store(stage)
    await asyncio.sleep(2 * HEALING.walk_interval_s)
    world.kill("n3")
    for path in PATHS:
        expect(await stage.client.delete("n1", Target("demo", path)), "a delete fails")
    await asyncio.sleep(HEALING.tombstone_grace_s)
    await _restart(stage)
    stop_jobs(stage, "collection")
    await asyncio.sleep(3 * HEALING.walk_interval_s)
    resume_jobs(stage)
    await asyncio.sleep(FOUND_S)
    expect(chunk_count(stage) == 0, f"{chunk_count(stage)} chunks are left of deleted files")


@scenario()
async def hint_outlives_a_failed_upload(stage: Stage) -> None:
    """An upload is never committed. Much later, its hint reaches an owner that has the chunk already."""
    body = stage.history.new_body("never committed", MIDDLE)
    chunk_id = chunk_id_of(body)
    upload_id = bytes(range(16))
    key = Target("demo", "failed").file.key
    stop_jobs(stage, "handoff")
    for node, hint_for in (("n1", "n2"), ("n2", ""), ("n3", "")):
        request = StoreChunk(chunk_id, upload_id, key, hint_for)
        await stage.client.ask("n1", partial(_send, node, request, body))
    await asyncio.sleep(HEALING.reference_age_s / 3)
    resume_jobs(stage)
    stage.world.nodes["n1"].services.jobs["handoff"].run_now()
    await asyncio.sleep(FOUND_S)
    expect(not _is_alarmed(stage), "the remains of a failed upload are taken for a vanished object")


async def _send(node: str, request: StoreChunk, body: bytes, services: Services) -> None:
    await services.cluster.call(node, request, body)
