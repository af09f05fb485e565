"""Erasure coding: writes, reads and references of stripes."""

import asyncio

from dynafs.core.ring.fragments import SLOTS, Place, slot_of
from dynafs.core.wire.fragments import origin_of, pack_fragment, payload_of
from dynafs.core.wire.messages.chunks import ReadChunk, StoreChunk
from dynafs.core.wire.messages.message import Message
from dynafs.sim.assembling import copy
from dynafs.sim.client import Target
from dynafs.sim.coding.at_rest import body_at
from dynafs.sim.coding.pieces import slot_places
from dynafs.sim.scenarios.coded_stage import (
    THREE,
    Obstacle,
    last_confirmations,
    nodes_with,
    put_coded,
    set_code,
    stored_file,
    stores_fragment,
)
from dynafs.sim.scenarios.stage import MIDDLE, Stage, expect, resume_jobs, scenario, stop_jobs


def _expect_referenced(stage: Stage, path: str) -> None:
    """Without its references, a node that is collecting may remove a piece just before the file is committed."""
    world = stage.world
    version, chunk_ids = stored_file(stage, path)

    def count(places: list[Place]) -> int:
        return sum(world.nodes[node].store.reference(one, version.upload_id) is not None for node, one in places)

    for chunk_id in chunk_ids:
        slots = count(slot_places(world.ring_state.ring, chunk_id))
        copies = count([Place(node, chunk_id) for node in world.names])
        expect(slots == SLOTS or copies >= world.options.w, f"{path} refers to {slots} fragments and {copies} copies")


@scenario(THREE)
async def sixth_fragment_cannot_be_stored(stage: Stage) -> None:
    """Five fragments count neither for a write nor for a conversion. Whole copies stay until the sixth is stored."""

    def is_sixth(node: str, request: Message) -> bool:
        return isinstance(request, StoreChunk) and stores_fragment(node, request) and slot_of(request.chunk_id) == 5

    await set_code(stage)
    sixth = Obstacle(stage, "fails", is_sixth)
    expect(await stage.put("n1", "f", "v", MIDDLE), "a write fails for want of one fragment")
    await asyncio.sleep(0.5)
    _convert_at_once(stage)
    await asyncio.sleep(15.0)
    sixth.lift()


@scenario(THREE)
async def holder_hangs(stage: Stage) -> None:
    """A holder stays connected, but answers no request for a chunk. No client waits for its timeout."""
    world = stage.world
    await put_coded(stage)
    hung = Obstacle(stage, "holds", lambda node, one: node == "n3" and isinstance(one, ReadChunk | StoreChunk))
    began_s = world.loop.time()
    expect(await stage.get("n1", "f"), "a read fails")
    expect(await stage.client.get("n2", Target("demo", "f"), 100, 1000), "a range fails")
    expect(await stage.put("n1", "g", "w", MIDDLE), "a write fails")
    expect(world.loop.time() - began_s < world.settings("n1").timeouts.request_s, "a request waits for the holder")
    hung.lift()


@scenario(THREE)
async def wrong_fragment_has_a_valid_checksum(stage: Stage) -> None:
    """A read of the chunk finds the fragment that does not fit its id, does without it, and replaces it."""
    await put_coded(stage)
    place = slot_places(stage.world.ring_state.ring, stored_file(stage, "f")[1][0])[0]
    store = stage.world.nodes[place.node].store
    right = body_at(stage.world, place)
    reference = store.reference_of(place.piece_id)
    assert reference is not None
    assert right is not None
    wrong = pack_fragment(origin_of(right), 0, bytes(payload_of(right))[::-1])
    stage.world.nodes[place.node].platter.rotted.add(place.piece_id)
    await store.drop_reference(reference)
    await store.put_chunk(place.piece_id, reference.upload_id, reference.key, wrong)
    expect(await stage.get(place.node, "f"), "a read fails with five good fragments")
    await asyncio.sleep(1.0)
    expect(body_at(stage.world, place) == right, "the wrong fragment stays")


@scenario(THREE)
async def coded_file_is_copied(stage: Stage) -> None:
    """A copy refers to all six fragments. While a holder is down, it gets whole copies."""
    await put_coded(stage)
    expect(await copy(stage.client, "n1", Target("demo", "g"), "f", "g"), "a copy fails")
    expect(not nodes_with(stage, "copies"), "a copy moves bytes with all holders up")
    _expect_referenced(stage, "g")
    stage.world.kill("n3")
    await asyncio.sleep(1.0)
    expect(await copy(stage.client, "n1", Target("demo", "h"), "f", "h"), "a copy fails with a holder down")
    stage.world.start()
    _expect_referenced(stage, "h")


@scenario(THREE)
async def equal_upload_meets_a_conversion(stage: Stage) -> None:
    """An upload falls back on the whole copies that a conversion is about to drop. It keeps its references."""
    await stage.put("n1", "f", "same", 1024)
    converting = Obstacle(stage, "holds reply", last_confirmations())
    await set_code(stage)
    _convert_at_once(stage)
    await converting.met()
    await asyncio.sleep(1.0)
    failing = Obstacle(stage, "fails", stores_fragment)
    expect(await stage.put("n1", "g", "same", 1024), "a write fails for want of fragments")
    failing.lift()
    converting.lift()
    await asyncio.sleep(1.0)
    _expect_referenced(stage, "g")


@scenario(THREE)
async def shared_stripe_loses_a_reference(stage: Stage) -> None:
    """A holder knows only the deleted one of two equal files, as after a rebuilt index. It keeps its fragments."""
    await put_coded(stage, 1024)
    await stage.put("n1", "g", "v", 1024)
    stop_jobs(stage, "walk")
    node = stage.world.nodes["n3"]
    upload_id = stored_file(stage, "g")[0].upload_id
    for piece_id in list(node.platter.index.tables["chunks"]):
        reference = node.store.reference(piece_id, upload_id)
        assert reference is not None
        await node.store.drop_reference(reference)
    await stage.client.delete("n1", Target("demo", "f"))
    await asyncio.sleep(100.0)
    _expect_referenced(stage, "g")
    resume_jobs(stage)


def _convert_at_once(stage: Stage) -> None:
    for node in stage.world.nodes.values():
        node.services.conversion.job.run_soon()
