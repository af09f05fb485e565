"""The ring gives up its holders only when no member has a fragment that could still be read."""

import asyncio
from functools import partial

import pytest
from msgspec.structs import replace

from dynafs.background.conversion.piece import Outcome
from dynafs.core.ring.change import Change
from dynafs.core.ring.fragments import CODE, DATA_SLOTS
from dynafs.core.wire.messages.chunks import StatChunks
from dynafs.core.wire.messages.fragments import ListFragments
from dynafs.core.wire.messages.references import ConfirmReferences
from dynafs.errors import ChunkUnavailable, PeerError
from dynafs.sim.scenarios.ring import change
from tests.support.scripted_chunks import UPLOAD, turn_code_on
from tests.support.scripted_conversion import WORLD, Piece, planted, turn_code_off
from tests.support.scripted_nodes import broken, followed, on_nodes, once, run_on_nodes
from tests.support.simulated.removals import run
from tests.support.world_steps import renew_ring


@pytest.fixture(autouse=True)
def small_stripes_and_pages(monkeypatch):
    monkeypatch.setattr("dynafs.core.ring.fragments.CODED_SIZE_BYTES_MIN", 512)
    monkeypatch.setattr("dynafs.cluster.replica.fragments.PAGE_ROWS", 2)


async def run_once(nodes):
    """Run the job of n1, and return whether the ring still has holders."""
    job = nodes["n1"].conversion.job
    job.run_now()
    await asyncio.sleep(0.5)
    job.pause()
    return nodes["n1"].cluster.view.has_holders


async def refilling(call):
    answer = await call.send()
    return answer._replace(message=replace(answer.message, is_refilling=True))


@on_nodes(**WORLD)
async def test_one_fragment_on_any_page_of_any_member_keeps_the_holders(nodes):
    await turn_code_off(nodes)
    first, *others, last = sorted((Piece(nodes) for _ in range(12)), key=lambda piece: piece.chunk.id)
    for piece in others[:5]:
        await piece.plant(piece.new)
    for piece, node in ((first, "n2"), (last, "n3")):
        place = next(place for place in piece.old if place.node == node)
        await piece.plant([place])
        assert await run_once(nodes)
        await piece.remove(place)
    assert not await run_once(nodes)


@on_nodes(**WORLD)
async def test_holders_stay_while_a_member_is_refilling_or_does_not_answer(nodes):
    await turn_code_off(nodes)
    for fate in (refilling, broken):
        with nodes.script(ListFragments, n3=fate):
            assert await run_once(nodes)
    assert not await run_once(nodes)
    # Only a request with the version waits for the writes of earlier rings.
    assert {call.request.ring_version for call in nodes.calls(ListFragments)} == {nodes["n1"].cluster.view.version - 1}


@on_nodes(**WORLD)
async def test_node_without_fragments_asks_again_by_itself(nodes):
    await turn_code_off(nodes)
    with nodes.script(ListFragments, n3=[refilling] * 3):
        nodes["n1"].conversion.job.resume()
        await asyncio.sleep(4 * nodes.world.healing.handoff_interval_s)
    assert not nodes["n1"].cluster.view.has_holders


@on_nodes(**WORLD)
async def test_lists_from_before_a_ring_change_lead_to_no_proposal(nodes):
    await turn_code_off(nodes)
    with nodes.script(ListFragments, n3=[followed(partial(renew_ring, nodes["n2"])), broken]):
        assert await run_once(nodes)
    assert not nodes["n1"].conversion.job.status.last_error


@on_nodes(**WORLD)
async def test_holders_stay_while_the_code_is_on(nodes):
    await turn_code_on(nodes)
    assert await run_once(nodes)
    assert not nodes.calls(ListFragments)


@on_nodes(nodes=4, founders=3, zones="abcd", partitions=8)
async def test_node_outside_the_ring_leaves_the_holders_to_the_members(nodes):
    await turn_code_off(nodes)
    await nodes["n4"].consensus.catch_up(["n1"])
    await run(nodes["n4"].conversion.job)
    assert (nodes["n4"].cluster.view.has_holders, nodes.calls(ListFragments)) == (True, [])


@on_nodes(**WORLD)
async def test_nothing_is_converted_during_a_ring_change(nodes):
    await turn_code_off(nodes)
    piece = await planted(nodes)
    await change(nodes.stage, Change("code", "", code=CODE))
    assert not nodes["n1"].cluster.view.is_stable
    assert await run_once(nodes)
    assert (piece.is_kept, piece.present(piece.new), nodes["n1"].conversion.job.status.last_error) == (True, [], "")


@on_nodes(**WORLD)
async def test_run_begins_no_further_piece_after_a_ring_change(nodes):
    await turn_code_on(nodes)
    pieces = [await planted(nodes) for _ in range(3)]
    with nodes.script(StatChunks, n3=followed(once(partial(renew_ring, nodes["n2"])))):
        await run_once(nodes)
    assert all(piece.is_kept for piece in pieces)
    assert sum(bool(piece.present(piece.new)) for piece in pieces) == 1
    assert len({call.request.chunk_ids[:8] for call in nodes.calls(ConfirmReferences)}) == 1


async def orphaned(nodes, count):
    """Return a piece that no version lists, of whose old form so many pieces are stored."""
    piece = Piece(nodes)
    others = [place for place in piece.old if place not in piece.own]
    await piece.plant([*piece.own, *others][:count])
    for _, piece_id in piece.own:
        await piece.store.release_reference(piece_id, UPLOAD, is_guess=True)
    return piece


async def find_orphans(nodes):
    for _ in range(2):
        for name in nodes.world.names:
            nodes[name].collector.job.run_now()
        await asyncio.sleep(nodes.world.healing.collection_grace_s + 5)
    assert nodes["n1"].collector.backstop.tally.chunks


async def is_listed(nodes, piece):
    """Return whether n1 reports a fragment to a node that wants to give up the holders."""
    request = ListFragments(piece.id[:-1], piece.id + b"\0", omits_remnants=True)
    return piece.id in bytes((await nodes["n2"].cluster.call("n1", request)).body)


@on_nodes(**WORLD)
async def test_orphaned_fragment_is_given_up_only_while_its_chunk_is_known_to_be_unreadable(nodes):
    await turn_code_off(nodes)
    short, decodable, copied = [await orphaned(nodes, count) for count in (DATA_SLOTS - 1, DATA_SLOTS, 2)]
    await copied.plant(copied.new[-1:])
    await find_orphans(nodes)
    assert not nodes["n1"].collector.backstop.is_held

    assert await decodable.convert() is await copied.convert() is Outcome.CONVERTED
    assert await decodable.is_new_form_intact()

    assert await is_listed(nodes, short)
    assert await short.convert() is Outcome.ORPHANED
    assert not await is_listed(nodes, short)
    with nodes.script(StatChunks, n3=broken):
        assert isinstance(await short.convert(), PeerError)
    assert await is_listed(nodes, short), "the silent holder may have the missing fragment"

    assert await short.convert() is Outcome.ORPHANED
    await renew_ring(nodes["n1"])
    assert await is_listed(nodes, short), "the finding belongs to the earlier ring"

    assert await short.convert() is Outcome.ORPHANED
    await nodes.stop("n3")
    await run(nodes["n1"].collector.job)
    assert nodes["n1"].collector.backstop.is_held
    assert await is_listed(nodes, short), "records may be missing, and with them a disk"
    assert await short.convert() is Outcome.PENDING
    assert short.present(short.own) == short.own


@pytest.mark.parametrize("sharers_max", [10, 1], ids=["read", "beyond those that are read"])
def test_fragment_is_no_orphan_while_one_of_its_references_is_in_use(monkeypatch, sharers_max):
    async def check(nodes):
        await turn_code_off(nodes)
        piece = await orphaned(nodes, 2)
        await find_orphans(nodes)
        await piece.plant(piece.own, b"v" * 16)
        assert isinstance(await piece.convert(), ChunkUnavailable)
        assert await is_listed(nodes, piece)

    monkeypatch.setattr("dynafs.background.conversion.orphans.SHARERS_MAX", sharers_max)
    run_on_nodes(check, **WORLD)


@on_nodes(**WORLD)
async def test_holders_go_in_spite_of_unreadable_orphans_which_stay(nodes):
    await turn_code_off(nodes)
    piece = await orphaned(nodes, 2)
    await find_orphans(nodes)
    assert not await run_once(nodes)
    assert await piece.convert() is Outcome.ORPHANED
    assert piece.present(piece.own) == piece.own


@on_nodes(**WORLD)
async def test_orphaned_copy_stays_whole(nodes):
    await turn_code_on(nodes)
    piece = await orphaned(nodes, 3)
    await find_orphans(nodes)
    assert await piece.convert() is Outcome.ORPHANED
    assert (piece.is_kept, piece.present(piece.new)) == (True, [])
