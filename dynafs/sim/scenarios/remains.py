"""The remains of interrupted uploads: an operator can free them at once, and otherwise they hold nothing up."""

import asyncio
from collections.abc import Iterable
from dataclasses import replace

import msgspec

from dynafs.api.operating.reclaim import Reclaim
from dynafs.core.ring.change import CODE_OFF, Change
from dynafs.core.ring.fragments import SLOTS, Place
from dynafs.core.wire.erasure import encode
from dynafs.core.wire.segments import chunk_id_of
from dynafs.sim.client import SimClient, Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import HEALING
from dynafs.sim.reclaiming import reclaim
from dynafs.sim.scenarios.coded_stage import THREE, put_coded, set_code
from dynafs.sim.scenarios.late_commits import ENTRY_NODE, FILE, WITH_ENTRY_NODE, wait_before
from dynafs.sim.scenarios.orphans import FOUND_S
from dynafs.sim.scenarios.reclaim import long_grace
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import LARGE, MIDDLE, Stage, chunk_count, expect, restart_with, scenario, until

WEEK_S = 600
#: Every upload here counts as larger than what a power cut can keep out of an index.
CAPS = {"ORPHAN_GRACE_S": WEEK_S, "LONG_WAIT_STEP_S": 10, "UNINDEXED_BYTES_MAX": 2048}
CUT_KEY = Target("demo", "cut").file.key


async def _free(client: SimClient) -> Reclaim:
    """Do what `dynafs space orphans --free --yes` does."""
    await reclaim(client, "n2")
    preview = (await client.ask("n2", lambda services: services.reclaims.orphans())).preview
    found = await client.ask("n2", lambda services: services.reclaims.free_orphans(preview))
    while found.is_running:
        await asyncio.sleep(1.0)
        found = await client.ask("n2", lambda services: services.reclaims.ask(starts=False))
    return found


async def _stall(stage: Stage, client: SimClient, node: str, goes_on: asyncio.Event) -> asyncio.Task[bool]:
    """Begin an upload that stands still before its commit."""
    wait_before(stage.world.nodes[node].services.committer, "commit", goes_on.wait, stage)
    upload = asyncio.create_task(client.put(node, FILE, f"through {node}", LARGE))
    await asyncio.sleep(2.0)
    return upload


async def _interrupt(stage: Stage, client: SimClient) -> None:
    """Kill the entry node of an upload, and start it again."""
    upload = await _stall(stage, client, "n1", asyncio.Event())
    stage.world.kill("n1")
    expect(not await upload, "the upload was acknowledged by a dead node")
    stage.world.start()
    await stage.world.wait_connected()


def _expect_no_alarm(stage: Stage) -> None:
    tallies = [node.services.collector.backstop.tally for node in stage.world.nodes.values()]
    expect(not any(tally.is_alarming for tally in tallies), "the remains of an upload raise an alarm")


@scenario(WorldOptions(nodes=4, caps=CAPS))
async def operator_frees_fresh_remains(stage: Stage) -> None:
    """Only the entry node of an upload crashes. With default timers, a reclaim keeps the remains, and an operator
    frees them. Another upload is running all that time."""
    async with long_grace(stage) as client:
        goes_on = asyncio.Event()
        running = await _stall(stage, client, "n3", goes_on)
        kept = chunk_count(stage)
        await _interrupt(stage, client)
        stored = chunk_count(stage)
        await reclaim(client, "n2")
        expect(chunk_count(stage) == stored > kept, "a reclaim frees orphans without consent")
        _expect_no_alarm(stage)
        await _free(client)
        expect(chunk_count(stage) == kept, f"{chunk_count(stage)} chunks are stored instead of {kept}")
        goes_on.set()
        expect(await running, "the running upload fails")


@scenario(replace(WITH_ENTRY_NODE, caps=CAPS))
async def upload_of_an_outsider_is_no_orphan(stage: Stage) -> None:
    """An upload runs at a node outside the ring, which the members have not met since they restarted. Its chunks stay,
    and the operator learns when to try again."""
    world = stage.world
    async with long_grace(stage) as client:
        goes_on = asyncio.Event()
        running = await _stall(stage, client, ENTRY_NODE, goes_on)
        stored = chunk_count(stage)
        members = stage.owners(FILE.path)
        world.partition(members)
        world.kill(*members)
        world.start()
        await asyncio.sleep(10.0)
        found = await _free(client)
        expect(chunk_count(stage) == stored, "the chunks of a running upload were freed")
        expect(all(3000 < one.undecided_s <= 3600 for one in found.nodes), f"the wait is not reported: {found}")
        world.network.heal()
        await world.wait_connected()
        goes_on.set()
        expect(await running, "the running upload fails")


async def _leave(stage: Stage, pieces: Iterable[tuple[Place, bytes]], *, is_guess: bool) -> None:
    """Store pieces of an upload that never commits.

    is_guess: leave their references as a node does that finds the pieces after a power cut.
    """
    for (node, piece_id), body in pieces:
        store = stage.world.nodes[node].store
        await store.put_chunk(piece_id, piece_id[:8] * 2, CUT_KEY, body)
        if is_guess:
            await store.release_reference(piece_id, piece_id[:8] * 2, is_guess=True)


async def _leave_stripe(stage: Stage, count: int, *, is_guess: bool) -> bytes:
    body = stage.history.new_body(f"{count} fragments, {is_guess}", 1024)
    chunk_id = chunk_id_of(body)
    places = stage.world.nodes["n1"].services.cluster.view.slots(chunk_id)[:count]
    await _leave(stage, zip(places, map(bytes, encode(chunk_id, body)), strict=False), is_guess=is_guess)
    return chunk_id


def _pieces_of(stage: Stage, chunk_id: bytes) -> list[bytes]:
    tables = [node.platter.index.tables["chunks"] for node in stage.world.nodes.values()]
    return [piece_id for table in tables for piece_id in table if piece_id[:8] == chunk_id[:8]]


@scenario(replace(THREE, caps=CAPS))
async def conversion_back_meets_orphans(stage: Stage) -> None:
    """The conversion ends long before the week. Whole stripes become copies, and parts of stripes stay as they are."""
    await put_coded(stage)
    kept = chunk_count(stage)
    whole = [await _leave_stripe(stage, SLOTS, is_guess=is_guess) for is_guess in (False, True)]
    short = [await _leave_stripe(stage, 2, is_guess=is_guess) for is_guess in (False, True)]
    await set_code(stage, CODE_OFF)
    await asyncio.sleep(WEEK_S / 2)
    expect(not stage.world.ring_state.ring.holders, "the conversion waits for orphans")
    expect(all(_pieces_of(stage, one) == [one] * 3 for one in whole), "an orphaned stripe has not become copies")
    expect(all(len(_pieces_of(stage, one)) == 2 for one in short), "orphaned fragments have not kept their week")
    _expect_no_alarm(stage)
    await until(lambda: chunk_count(stage) == kept // 2, poll_s=1.0)


@scenario(replace(THREE, caps=CAPS))
async def conversion_to_the_code_meets_orphans(stage: Stage) -> None:
    """A copy that a start has found in a segment keeps its week, and the conversion ends without it."""
    body = stage.history.new_body("cut", 1024)
    chunk_id = chunk_id_of(body)
    await _leave(stage, [(Place("n1", chunk_id), body)], is_guess=True)
    await set_code(stage)
    await asyncio.sleep(WEEK_S / 2)
    expect(stage.world.nodes["n1"].services.conversion.left_bytes == 0, "the conversion waits for an orphan")
    expect(_pieces_of(stage, chunk_id), "an orphan has not kept its week")
    await until(lambda: not chunk_count(stage), poll_s=1.0)


@scenario(WorldOptions(nodes=5, founders=3, caps=CAPS))
async def ring_changes_beside_remains(stage: Stage) -> None:
    """Two nodes join and one leaves soon after an upload was interrupted. The cluster becomes healthy and the former
    member empty, while the remains keep their week."""
    nodes = stage.world.nodes
    # As by default, references outlast a grace before they are old.
    await restart_with(stage, msgspec.structs.replace(HEALING, reference_age_s=FOUND_S))
    expect(await stage.put("n1", "kept", "kept", MIDDLE), "a write fails")
    await asyncio.sleep(1.0)
    kept = chunk_count(stage)
    await _interrupt(stage, stage.client)
    stored = chunk_count(stage)
    await change(stage, Change("join", "n4"), Change("join", "n5"), Change("leave", "n3"))
    await settled(stage)
    await asyncio.sleep(FOUND_S)
    _expect_no_alarm(stage)
    expect(not nodes["n3"].platter.index.tables["chunks"], "orphans keep a former member from becoming empty")
    expect(not any(node.platter.index.tables["hints"] for node in nodes.values()), "orphans keep hints")
    expect(chunk_count(stage) == stored, f"{chunk_count(stage)} chunks are stored instead of {stored}")
    status = await stage.client.ask("n1", lambda services: services.verdict())
    expect(not status.problems, f"the status has problems: {status.problems}")
    await until(lambda: chunk_count(stage) == kept, poll_s=1.0)
