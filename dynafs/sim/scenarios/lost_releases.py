"""Deletes whose release never reaches a chunk. `Unattended` fails a run in which such a chunk becomes an orphan."""

import asyncio
from typing import Any

from msgspec.structs import replace

from dynafs.background.garbage_collection.recorded_deletes import PERIODS_KEPT
from dynafs.core.ring.change import Change
from dynafs.core.wire.messages.message import Message
from dynafs.core.wire.messages.records import StoreRecord
from dynafs.sim.assembling import copy
from dynafs.sim.client import SimClient, Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import HEALING
from dynafs.sim.scenarios.availability import make_available
from dynafs.sim.scenarios.orphans import FOUND_S, WITH_A_WEEK
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import (
    LARGE,
    MIDDLE,
    SMALL,
    Stage,
    chunk_count,
    expect,
    restart_with,
    resume_jobs,
    scenario,
    stop_jobs,
    until,
)

#: Virtual seconds in which a calm cluster forgets a delete.
FORGOTTEN_S = (PERIODS_KEPT + 1) * (HEALING.reference_age_s / 2 + HEALING.collection_interval_s)


async def _store(stage: Stage) -> None:
    for path in ("overwritten", "deleted"):
        expect(await stage.put("n1", path, f"{path}.1", MIDDLE), "a write fails")


async def _remove(stage: Stage) -> None:
    expect(await stage.put("n1", "overwritten", "small"), "a write fails")
    expect(await stage.client.delete("n1", Target("demo", "deleted")), "a delete fails")


async def _handed_off(stage: Stage) -> None:
    await until(lambda: not any(node.platter.index.tables["hints"] for node in stage.world.nodes.values()), 0.1)


async def _cut_power(stage: Stage) -> None:
    """Cut the power of the running nodes, and start them again."""
    running = stage.world.running
    stage.world.cut_power(*running)
    stage.world.start(*running)
    await stage.world.wait_connected()


@scenario(WorldOptions(nodes=4))
async def hinted_chunks_are_deleted(stage: Stage) -> None:
    """Files are written and removed while a node is off. After handoff, their chunks are released on all nodes."""
    world = stage.world
    world.kill("n4")
    await _store(stage)
    await _remove(stage)
    world.start()
    await world.wait_connected()
    await _handed_off(stage)
    for node in world.nodes.values():
        references = await node.store.scan_references(b"", 100)
        expect(all(reference.has_ended for reference in references), f"{node.name} has missed a release")


@scenario(WorldOptions(nodes=4))
async def hint_outlasts_its_reference(stage: Stage) -> None:
    """Two files share their chunks, and handoff is late. One file is deleted, collected and forgotten meanwhile. The
    other one reaches the node that was off, and leaves nothing there when it is deleted too."""
    world = stage.world
    world.kill("n4")
    stop_jobs(stage, "handoff")
    for path in ("first", "second"):
        expect(await stage.put("n1", path, "same", MIDDLE), "a write fails")
    expect(await stage.client.delete("n1", Target("demo", "first")), "a delete fails")
    world.start()
    await asyncio.sleep(FORGOTTEN_S)
    resume_jobs(stage)
    await _handed_off(stage)
    expect(await stage.get("n4", "second"), "a read fails")
    expect(await stage.client.delete("n1", Target("demo", "second")), "a delete fails")


@scenario(WorldOptions(nodes=6))
async def copy_relies_on_the_hints_of_its_source(stage: Stage) -> None:
    """Fallbacks take a file and its copy, which gets no hints. The file is deleted and collected before the handoff.
    Once no hint is left, the owners have the copy's chunks all the same."""
    world = stage.world
    await make_available(stage, "loose", "last-writer-wins", r=2)
    world.kill(*stage.owners("any"))
    await asyncio.sleep(10.0)
    stop_jobs(stage, "handoff")
    entry = world.running[0]
    expect(await stage.client.put(entry, Target("loose", "source"), "v", 3 * LARGE), "a write fails")
    expect(await copy(stage.client, entry, Target("loose", "copy"), "source", "copied"), "a copy fails")
    expect(await stage.client.delete(entry, Target("loose", "source")), "a delete fails")
    await restart_with(stage, replace(HEALING, reference_age_s=10 * HEALING.reference_age_s))
    stop_jobs(stage, "handoff", "walk", "anti-entropy")
    await asyncio.sleep(FORGOTTEN_S)
    for node in world.nodes.values():
        node.services.handoff.job.resume()
    await _handed_off(stage)
    chunks = {name: node.platter.index.tables["chunks"] for name, node in world.nodes.items()}
    for chunk_id in set().union(*chunks.values()):
        expect(any(chunk_id in chunks[owner] for owner in world.owners(chunk_id)), "a chunk has reached no owner")
    await restart_with(stage, HEALING)


@scenario(WorldOptions(nodes=5))
async def delete_outlasts_an_absence(stage: Stage) -> None:
    """The nodes without a file's record miss its delete, and the others lose their memory. It still counts much later,
    and is forgotten afterwards."""
    world = stage.world
    expect(await stage.put("n1", "f", "v", MIDDLE), "a write fails")
    await asyncio.sleep(1.0)
    owners = stage.owners("f")
    await stage.get(owners[0], "f")
    world.kill(*(name for name in world.names if name not in owners))
    expect(await stage.client.delete(owners[0], Target("demo", "f")), "a delete fails")
    await _cut_power(stage)
    await asyncio.sleep(FORGOTTEN_S)
    world.start()
    await asyncio.sleep(FORGOTTEN_S)
    for node in world.nodes.values():
        expect(not await node.store.ended_uploads.scan(b"", 1), f"{node.name} remembers a delete for ever")


@scenario(WorldOptions(nodes=2, founders=1, n=1, r=1, w=1))
async def only_witness_of_a_delete_leaves(stage: Stage) -> None:
    """A power cut takes the releases of the only member, which is then replaced."""
    await _store(stage)
    await _remove(stage)
    await _cut_power(stage)
    stop_jobs(stage, "collection")
    await change(stage, Change("join", "n2"), Change("leave", "n1"))
    await settled(stage)
    stage.world.kill("n1")
    stage.world.nodes["n2"].services.collector.job.resume()
    await asyncio.sleep(FOUND_S)


@scenario(WorldOptions(nodes=4))
async def overtaken_write_leaves_no_orphans(stage: Stage) -> None:
    """A conditional and a blind write overtake a record. It counts as overwritten, and no owner stores it."""
    world = stage.world
    target = Target("demo", "f")
    entry = stage.non_owner("f")
    owner = stage.owners("f")[0]
    expect(await stage.put(entry, "f", "first"), "a write fails")
    peers: Any = world.nodes[entry].peers
    call = peers.call

    def delay_records(peer: str, message: Message, *body: Any, **options: Any) -> Any:
        if isinstance(message, StoreRecord):
            world.network.clogged.setdefault((entry, peer), world.loop.time() + 0.8)
        return call(peer, message, *body, **options)

    peers.call = delay_records
    slow = asyncio.create_task(SimClient(world, stage.history, "slow").put(entry, target, "slow", MIDDLE))
    await until(lambda: world.network.clogged)
    await stage.get(owner, "f")
    expect(await stage.client.put(owner, target, "swapped", SMALL, is_swap=True), "a conditional write fails")
    expect(await stage.put(owner, "f", "last"), "a write fails")
    expect(await slow, "the overtaken write fails")


@scenario(WITH_A_WEEK, needs_operator=True)
async def old_records_return_unnoticed(stage: Stage) -> None:
    """All nodes fall back to a tombstone and to an older version, and both names are written again. None of that is a
    delete of the versions that were lost, so their chunks keep their week."""
    nodes = stage.world.nodes.values()
    expect(await stage.put("n1", "deleted", "first"), "a write fails")
    await _remove(stage)
    await asyncio.sleep(1.0)
    old = dict(stage.world.nodes["n1"].platter.index.tables["records"])
    await _store(stage)
    await asyncio.sleep(1.0)
    kept = chunk_count(stage)
    await asyncio.gather(*(node.store.put_record(key, data) for node in nodes for key, data in old.items()))
    for path in ("overwritten", "deleted"):
        expect(await stage.put("n1", path, f"{path}.2"), "a write fails")
    await asyncio.sleep(FOUND_S)
    expect(chunk_count(stage) == kept, f"{chunk_count(stage)} chunks are left of {kept}")
    await asyncio.sleep(FOUND_S)
