"""A conversion removes a piece only after every place of the other form has its bytes and its live references."""

import asyncio
import random
from functools import partial

import pytest
from msgspec.structs import replace

from dynafs.background.conversion.piece import PAGE_REFERENCES, Outcome
from dynafs.background.repair.rescue import KEPT_FACT
from dynafs.core.wire.fragments import FragmentOrigin, pack_fragment
from dynafs.core.wire.messages.chunks import StatChunks, StoreChunk
from dynafs.core.wire.messages.references import ConfirmReferences
from dynafs.errors import ChunkUnavailable, DynafsError, PeerError, PeerUnreachable, StoreFull
from tests.support.scripted_chunks import KEY, SIZE_BYTES, UPLOAD, turn_code_on
from tests.support.scripted_conversion import WORLD, Piece, in_both_directions, planted, turn_code_off
from tests.support.scripted_nodes import OWNERS, broken, delayed, each, followed, on_nodes, served, settle
from tests.support.world_steps import renew_ring

OTHER_UPLOAD = b"v" * 16


@pytest.fixture(autouse=True)
def small_stripes(monkeypatch):
    monkeypatch.setattr("dynafs.core.ring.fragments.CODED_SIZE_BYTES_MIN", 512)


def after_last_confirmation(nodes, meanwhile):
    """Let something happen between n3's last confirmation and its reply. The first one only asks what it lacks."""

    async def after_all_others():
        await settle()
        await meanwhile()

    return nodes.script(ConfirmReferences, n3=[served, followed(after_all_others)])


def replying(**fields):
    async def fate(call):
        answer = await call.send()
        return answer._replace(message=replace(answer.message, **fields))

    return fate


@in_both_directions
async def test_other_form_gets_the_bytes_and_all_live_references_and_only_the_own_pieces_go(nodes):
    piece = Piece(nodes)
    uploads = [bytes([number]) * 16 for number in range(2 * PAGE_REFERENCES + 2)]
    await asyncio.gather(*(piece.plant(piece.old, upload_id) for upload_id in uploads))
    released = [uploads[0], uploads[-1]]
    for place in piece.own:
        await asyncio.gather(*(piece.store.release_reference(place.piece_id, upload_id) for upload_id in released))

    assert await piece.convert() is Outcome.CONVERTED
    assert piece.present(piece.old) == [place for place in piece.old if place.node != "n1"]
    assert await piece.is_new_form_intact()
    for place in piece.new:
        assert await piece.uploads_at(place) == uploads[1:-1]
        assert {reference.key for reference in await piece.references_at(place)} == {KEY}


@in_both_directions
async def test_piece_stays_if_the_ring_changes_after_the_last_confirmation(nodes):
    piece = await planted(nodes)
    with after_last_confirmation(nodes, partial(renew_ring, nodes["n1"])):
        assert await piece.convert() is not Outcome.CONVERTED
    assert piece.is_kept
    assert await piece.convert() is Outcome.CONVERTED


@in_both_directions
async def test_places_that_have_a_newer_ring_neither_store_nor_confirm(nodes):
    for kind, fates in ((StoreChunk, []), (ConfirmReferences, [served])):
        piece = await planted(nodes)
        with nodes.script(kind, n3=[*fates, delayed(0.5), delayed(0.5)]):
            converting = asyncio.create_task(piece.convert())
            await settle()
            await renew_ring(nodes["n2"])
            assert isinstance(await converting, DynafsError)
        assert piece.is_kept
        assert any(place.node == "n3" for place in piece.present(piece.new)) == (kind is ConfirmReferences)


@in_both_directions
async def test_confirmations_expire_but_the_supply_may_take_any_time(nodes):
    limit_s = nodes["n1"].cluster.limits.decided_s
    for late_s, outcome in ((limit_s, Outcome.PENDING), (limit_s - 1, Outcome.CONVERTED)):
        piece = await planted(nodes)
        with (
            nodes.script(StoreChunk, n2=delayed(limit_s)),
            after_last_confirmation(nodes, partial(asyncio.sleep, late_s)),
        ):
            assert await piece.convert() is outcome
        assert bool(piece.present(piece.own)) == (outcome is Outcome.PENDING)


@in_both_directions
async def test_piece_stays_if_one_place_loses_its_piece_before_it_has_confirmed_all_references(nodes):
    for confirmed in (0, 1):
        piece = await planted(nodes)
        await piece.plant(piece.old, OTHER_UPLOAD)

        async def after_the_loss(call, piece=piece):
            await settle()
            await piece.remove(piece.new[-1])
            return await call.send()

        with nodes.script(ConfirmReferences, **{piece.new[-1].node: [served, *[served] * confirmed, after_the_loss]}):
            await piece.convert()
        assert piece.store.chunk_state(piece.id) == "present"
        assert await piece.uploads_at(piece.own[0]) == [UPLOAD, OTHER_UPLOAD]


@in_both_directions
async def test_piece_stays_if_one_place_fails_at_any_step(nodes):
    for kind, passed in ((ConfirmReferences, 0), (StoreChunk, 0), (StatChunks, 0), (ConfirmReferences, 1)):
        piece = await planted(nodes)
        with nodes.script(kind, n3=[*[served] * passed, broken]):
            error = await piece.convert()
        assert isinstance(error, PeerError)
        assert (error.node, piece.is_kept) == ("n3", True)
        await settle()


@in_both_directions
async def test_nothing_is_sent_while_one_place_is_nearly_full_or_down(nodes):
    piece, stored = await planted(nodes), await planted(nodes)
    await stored.plant(stored.new)
    with nodes.script(ConfirmReferences, n3=replying(is_nearly_full=True)):
        error = await piece.convert()
        assert await stored.convert() is Outcome.CONVERTED, "a place that has its piece needs no space"
    assert isinstance(error, StoreFull)
    assert "space on n3" in error.message

    await nodes.stop("n3")
    error = await piece.convert()
    assert isinstance(error, PeerUnreachable)
    assert (error.node, nodes.calls(ConfirmReferences)) == ("n3", [])
    assert not piece.present([place for place in piece.new if place.node != "n3"])


@in_both_directions
async def test_place_that_cannot_read_its_piece_gets_it_again_and_must_then_read_it(nodes):
    unreadable = replying(states=["chunk_corrupt"], hashes=b"")
    for is_lasting in (False, True):
        piece = await planted(nodes)
        await piece.plant(piece.new)
        with nodes.script(StatChunks, n3=unreadable if is_lasting else [unreadable]):
            outcome = await piece.convert()
        assert set(nodes.asked(StoreChunk)) == {"n3"}
        assert all(call.body == piece.bodies[call.request.chunk_id] for call in nodes.calls(StoreChunk))
        assert piece.is_kept == is_lasting
        assert outcome.node == "n3" if is_lasting else outcome is Outcome.CONVERTED


@on_nodes(**WORLD)
async def test_wrong_fragment_with_a_valid_checksum_is_replaced_before_the_copy_goes(nodes):
    await turn_code_on(nodes)
    piece = await planted(nodes)
    wrong = pack_fragment(FragmentOrigin(piece.chunk.id, SIZE_BYTES), 5, bytes(256))
    await piece.chunk.plant_fragments([5], wrong)
    assert await piece.convert() is Outcome.CONVERTED
    assert await piece.is_new_form_intact()


@on_nodes(**WORLD)
async def test_fragments_of_a_stripe_that_cannot_be_decoded_stay(nodes):
    await turn_code_off(nodes)
    piece = Piece(nodes)
    await piece.plant(piece.own)
    assert isinstance(await piece.convert(), ChunkUnavailable)
    assert piece.present([*piece.old, *piece.new]) == piece.own


@in_both_directions
async def test_damaged_piece_is_converted_from_those_of_other_nodes(nodes):
    piece = await planted(nodes)
    nodes.world.nodes["n1"].platter.rot(random.Random(0), piece.id)
    assert await piece.convert() is Outcome.CONVERTED
    assert await piece.is_new_form_intact()


@on_nodes(**WORLD)
async def test_compressible_chunk_stays_whole_unless_its_stripe_was_begun(nodes):
    await turn_code_on(nodes)
    piece = await planted(nodes, size_bytes=8192, is_compressible=True)
    assert await piece.convert() is Outcome.COMPRESSIBLE
    assert (piece.is_kept, piece.present(piece.new)) == (True, [])
    await piece.plant(piece.new[:1])
    assert await piece.convert() is Outcome.CONVERTED
    assert await piece.is_new_form_intact()


@in_both_directions
async def test_reference_that_is_added_or_renewed_meanwhile_keeps_the_piece(nodes):
    for upload_id in (UPLOAD, b"a" * 16):
        piece = await planted(nodes)
        with after_last_confirmation(nodes, partial(piece.store.confirm_reference, piece.id, upload_id, KEY)):
            assert await piece.convert() is Outcome.PENDING
        assert await piece.uploads_at(piece.own[0]) == [upload_id]


@in_both_directions
async def test_references_at_the_places_are_renewed_so_that_no_drop_there_removes_them(nodes):
    piece = await planted(nodes)
    await piece.plant(piece.new)
    earlier = {place: await piece.references_at(place) for place in piece.new}
    await settle()
    assert await piece.convert() is Outcome.CONVERTED
    assert not nodes.calls(StoreChunk)
    for place, (reference,) in earlier.items():
        await piece.store_at(place).drop_reference(reference)
    assert piece.present(piece.new) == piece.new


@in_both_directions
async def test_release_reaches_the_other_form_only_if_a_delete_has_made_it(nodes):
    for is_guess in (False, True):
        piece = await planted(nodes)

        async def release(piece=piece, is_guess=is_guess):
            await asyncio.gather(
                *(piece.store.release_reference(one, UPLOAD, is_guess=is_guess) for _, one in piece.own)
            )

        with after_last_confirmation(nodes, release):
            assert await piece.convert() is Outcome.PENDING
        assert [await piece.uploads_at(place) for place in piece.new] == [[UPLOAD] if is_guess else []] * len(piece.new)


@in_both_directions
async def test_release_during_the_supply_reaches_the_other_form(nodes):
    piece = await planted(nodes)

    async def release():
        await asyncio.gather(*(piece.store.release_reference(piece_id, UPLOAD) for _, piece_id in piece.own))

    with nodes.script(StoreChunk, **each(OWNERS, followed(release))):
        assert await piece.convert() is Outcome.PENDING
    assert not any([await piece.uploads_at(place) for place in piece.new])


@in_both_directions
async def test_piece_without_a_live_reference_is_left_to_collection(nodes):
    piece = await planted(nodes)
    await piece.store.release_reference(piece.id, UPLOAD, is_guess=True)
    assert await piece.convert() is Outcome.PENDING
    assert (piece.is_kept, piece.present(piece.new)) == (True, [])


@on_nodes(nodes=4, founders=3, zones="abcd", partitions=8)
async def test_node_outside_the_ring_sets_its_store_aside_before_it_removes_a_copy(nodes):
    await turn_code_on(nodes)
    await nodes["n4"].consensus.catch_up(["n1"])
    piece = Piece(nodes)
    await piece.chunk.plant("n4")
    assert await piece.convert("n4") is Outcome.CONVERTED
    assert nodes.world.nodes["n4"].store.fact(KEPT_FACT)
