"""Removals: a copy, a fragment or a hint goes only after what replaces it was read."""

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from msgspec.structs import replace

from dynafs.core.files import FileName
from dynafs.core.ring.change import CODE_OFF, Change
from dynafs.core.ring.fragments import Place, slot_of
from dynafs.core.wire.fragments import origin_of, pack_fragment, payload_of
from dynafs.core.wire.messages.chunks import StoreChunk
from dynafs.errors import ChunkCorrupt
from dynafs.sim.client import Target
from dynafs.sim.coding.at_rest import body_at
from dynafs.sim.coding.pieces import slot_places
from dynafs.sim.coding.survival import UNNOTICED_S
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.coded_stage import (
    POLL_S,
    THREE,
    THREE_AND_ONE,
    Obstacle,
    last_confirmations,
    nodes_with,
    put_coded,
    set_code,
    stored_file,
    stores_fragment,
)
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import LARGE, Stage, expect, restart_with, resume_jobs, scenario, stop_jobs, until

ONE_CHUNK = 1024
#: The jobs that would find or repair damage before a removal meets it.
HEALERS = ("scrub", "walk", "anti-entropy", "fragments")


def _rot(stage: Stage, places: Iterable[Place]) -> None:
    for name, piece_id in places:
        node = stage.world.nodes[name]
        node.platter.rot(node.disk.rng, piece_id)
    stage.world.after_fault()


async def _falsify(stage: Stage, place: Place) -> None:
    """Replace a fragment by other bytes with a valid checksum."""
    node = stage.world.nodes[place.node]
    right = body_at(stage.world, place)
    reference = node.store.reference_of(place.piece_id)
    assert reference is not None
    assert right is not None
    wrong = pack_fragment(origin_of(right), slot_of(place.piece_id), bytes(payload_of(right))[::-1])
    node.platter.rotted.add(place.piece_id)
    await node.store.put_chunk(place.piece_id, reference.upload_id, reference.key, wrong)


def _slots(stage: Stage) -> list[Place]:
    """Return the places of the fragments of demo/f, which has one chunk."""
    return slot_places(stage.world.ring_state.ring, stored_file(stage, "f")[1][0])


async def _put_in_both_forms(stage: Stage) -> None:
    """Write demo/f as a stripe, and the same bytes as whole copies of demo/g."""
    await put_coded(stage, ONE_CHUNK)
    stop_jobs(stage, "conversion", *HEALERS)
    failing = Obstacle(stage, "fails", stores_fragment)
    expect(await stage.put("n1", "g", "v", ONE_CHUNK), "a write fails for want of fragments")
    failing.lift()
    await until(lambda: nodes_with(stage, "copies") == stage.world.names, POLL_S)


def _convert_on(stage: Stage, *names: str) -> None:
    for name in names:
        stage.world.nodes[name].services.conversion.job.run_now()


@scenario(THREE, faults=("rot",))
async def copies_meet_rotten_fragments(stage: Stage) -> None:
    """Up to three fragments have rotted unnoticed. The copies of an equal upload repair them before they go."""
    await _put_in_both_forms(stage)
    _rot(stage, _slots(stage)[: 1 + stage.world.options.seed % 3])
    await asyncio.sleep(UNNOTICED_S + 1)
    _convert_on(stage, *stage.world.names)
    await until(lambda: not nodes_with(stage, "copies"), POLL_S)
    stage.world.after_fault()
    expect(all(body_at(stage.world, one) for one in _slots(stage)), "copies went for rotten fragments")
    resume_jobs(stage)


@scenario(THREE, faults=("rot",))
async def copies_meet_wrong_fragments(stage: Stage) -> None:
    """Three fragments are wrong in spite of their checksums. The copies of an equal upload replace them."""
    await _put_in_both_forms(stage)
    right = {one: body_at(stage.world, one) for one in _slots(stage)}
    for place in _slots(stage)[3:]:
        await _falsify(stage, place)
    _convert_on(stage, *stage.world.names)
    await until(lambda: not nodes_with(stage, "copies"), POLL_S)
    expect(all(body_at(stage.world, one) == body for one, body in right.items()), "copies went for wrong fragments")
    resume_jobs(stage)


@scenario(THREE, faults=("rot",))
async def fragments_meet_rotten_copies(stage: Stage) -> None:
    """The code is turned off, and two or three copies have rotted. The fragments repair them before they go."""
    await _put_in_both_forms(stage)
    await set_code(stage, CODE_OFF)
    chunk_id = stored_file(stage, "f")[1][0]
    _rot(stage, [Place(name, chunk_id) for name in stage.world.names[: 2 + stage.world.options.seed % 2]])
    await asyncio.sleep(UNNOTICED_S + 1)
    _convert_on(stage, *stage.world.names)
    await until(lambda: not nodes_with(stage, "fragments"), POLL_S)
    stage.world.after_fault()
    resume_jobs(stage)


@scenario(THREE)
async def conversion_is_slow(stage: Stage) -> None:
    """Sending the fragments takes a minute, and reading one takes longer than a request may. One run converts."""
    await stage.put("n1", "f", "v", ONE_CHUNK)
    stop_jobs(stage, "conversion", *HEALERS)
    await set_code(stage)
    store: Any = stage.world.nodes["n3"].store
    read = store.read_chunk
    job = stage.world.nodes["n1"].services.conversion.job

    async def read_slowly(piece_id: bytes) -> Any:
        await asyncio.sleep(2.5 * stage.world.settings("n1").timeouts.request_s)
        return await read(piece_id)

    store.read_chunk = read_slowly
    link = Obstacle(stage, "holds", stores_fragment)
    job.resume()
    await link.met()
    ended = job.status.runs + job.status.failures
    await asyncio.sleep(60.0)
    link.lift()
    await until(lambda: job.status.runs + job.status.failures > ended, POLL_S)
    expect("n1" not in nodes_with(stage, "copies"), "a slow link or disk keeps the conversion from finishing")
    store.read_chunk = read
    resume_jobs(stage)


@scenario(THREE)
async def file_is_deleted_during_a_slow_conversion(stage: Stage) -> None:
    """The fragments arrive after the release of their reference. They are released too, and do not wait to grow old."""
    await stage.put("n1", "f", "v", ONE_CHUNK)
    upload_id = stored_file(stage, "f")[0].upload_id
    link = Obstacle(stage, "holds", stores_fragment)
    await set_code(stage)
    await link.met()
    slots = _slots(stage)
    expect(await stage.client.delete("n1", Target("demo", "f")), "a delete fails")
    await asyncio.sleep(2.0)
    link.lift()
    await asyncio.sleep(1.0)
    references = [stage.world.nodes[node].store.reference(one, upload_id) for node, one in slots]
    expect(all(one and one.is_released for one in references), "the fragments of a deleted file count as used")


@scenario(THREE, faults=("rot", "lost_disk"))
async def confirmation_outlives_its_disk(stage: Stage) -> None:
    """The last owner freezes while six holders confirm. One loses its disk, and finds too few fragments to rebuild its
    own. The owner keeps its copy."""
    world = stage.world
    await stage.put("n1", "f", "v", ONE_CHUNK)
    world.nodes["n1"].services.conversion.job.pause()
    await set_code(stage)
    await until(lambda: nodes_with(stage, "copies") == ["n1"], POLL_S)

    stop_jobs(stage, *HEALERS)
    replies = Obstacle(stage, "holds reply", last_confirmations())
    _convert_on(stage, "n1")
    await replies.met()
    await asyncio.sleep(1.0)
    rotten = next(one for one in _slots(stage) if one.node == "n2")
    _rot(stage, [rotten])
    with suppress(ChunkCorrupt):
        await world.nodes["n2"].store.read_chunk(rotten.piece_id)
    world.kill("n3")
    world.nodes["n3"].replace_disk()
    world.start("n3")
    stop_jobs(stage, "conversion", "walk", "anti-entropy")
    # The new disk renews the ring. A frozen owner may wake before it hears of that.
    register: Any = world.nodes["n1"].services.register
    learn = register.learn
    register.learn = lambda *_: asyncio.sleep(0)
    refill = world.nodes["n3"].services.fragment_refill
    await until(lambda: refill.is_refilling, POLL_S)
    await until(lambda: not refill.is_refilling, POLL_S)
    expect("n3" not in nodes_with(stage, "fragments"), "three fragments were enough for a refill")
    supplies = Obstacle(stage, "fails", stores_fragment)
    replies.lift()
    await asyncio.sleep(1.0)
    expect("n1" in nodes_with(stage, "copies"), "a copy goes on the word of a disk that was lost since")
    supplies.lift()
    register.learn = learn
    resume_jobs(stage)


@scenario(THREE_AND_ONE, faults=("rot",))
async def new_holder_has_a_wrong_fragment(stage: Stage) -> None:
    """A fragment is wrong at its new holder, in spite of its checksum. The former holder repairs it."""
    await put_coded(stage, LARGE)
    stop_jobs(stage, "handoff", "scrub")
    await change(stage, Change("join", "n4", zone="d"))
    await settled(stage)
    world = stage.world
    moved = [Place("n4", one) for one in world.nodes["n4"].platter.index.tables["chunks"]]
    place = moved[0]
    right = body_at(world, moved[0])
    await _falsify(stage, place)
    for node in world.nodes.values():
        node.services.handoff.job.resume()
    await until(lambda: not any(body_at(world, place._replace(node=one)) for one in ("n1", "n2", "n3")), POLL_S)
    expect(body_at(world, place) == right, "the right fragment went for a wrong one")
    resume_jobs(stage)


@scenario(WorldOptions(nodes=4, zones="abcd", partitions=8), faults=("rot",))
async def hints_expire_beside_rotten_copies(stage: Stage) -> None:
    """An owner stays away, and the copies of the others rot. The fallbacks repair them before they give up."""
    world = stage.world
    await restart_with(stage, replace(world.healing, hint_age_s=15.0))
    stop_jobs(stage, *HEALERS)
    world.kill("n4")
    await asyncio.sleep(4.0)
    expect(await stage.put("n1", "f", "v", LARGE), "a write fails with one node away")
    await asyncio.sleep(1.0)
    hinted = [one for one in stored_file(stage, "f")[1] if "n4" in world.owners(one)]
    copies = [Place(node, one) for one in hinted for node in world.owners(one) if node != "n4"]
    _rot(stage, copies)
    await until(lambda: not any(node.platter.index.tables["hints"] for node in world.nodes.values()), POLL_S)
    await asyncio.sleep(1.0)
    world.after_fault()
    expect(all(body_at(world, one) for one in copies), "a hint expires before a majority has good copies")
    resume_jobs(stage)


@scenario(THREE, faults=("rot",))
async def owner_keeps_a_hint_for_a_slow_one(stage: Stage) -> None:
    """An owner delivers its hint at once, and keeps its copy. That has rotted, so the bytes come from the third."""
    world = stage.world
    stop_jobs(stage, *HEALERS)
    slow = Obstacle(stage, "fails", lambda node, one: node == "n3" and isinstance(one, StoreChunk))
    expect(await stage.put("n1", "f", "v", ONE_CHUNK), "two owners of three cannot write")
    await slow.met()
    slow.lift()
    version, (chunk_id,) = stored_file(stage, "f")
    body = body_at(world, Place("n1", chunk_id))
    assert body is not None
    # After this run, the next regular one is far off.
    world.nodes["n1"].services.handoff.job.run_soon()
    await asyncio.sleep(1.0)
    hint = StoreChunk(chunk_id, version.upload_id, FileName("demo", "f").key, hint_for="n3")
    await world.nodes["n2"].services.cluster.call("n1", hint, body)
    _rot(stage, [Place("n1", chunk_id)])
    await asyncio.sleep(2.0)
    expect(all(body_at(world, Place(one, chunk_id)) for one in world.names), "an owner still lacks a good copy")
    expect(not world.nodes["n1"].platter.index.tables["hints"], "a delivered hint stays")
    resume_jobs(stage)
