"""Whole replicas of chunks: when their write counts, who gets a hint, and when a chunk counts as lost."""

import asyncio
from itertools import product

import pytest

from dynafs.cluster.coordinator.copies import repair_pieces
from dynafs.core.ring.fragments import Place
from dynafs.core.wire.messages.chunks import ChunkReply, ReadChunk, StoreChunk, StoreHint
from dynafs.core.wire.messages.message import Stored
from dynafs.core.wire.messages.references import ConfirmReferences
from dynafs.errors import ChunkUnavailable, WriteQuorumLost
from dynafs.local.ports import Answer
from tests.support.scripted_chunks import KEY, UPLOAD, Chunk
from tests.support.scripted_nodes import (
    AVAILABLE,
    OWNERS,
    STRONG,
    TIMEOUT_S,
    broken,
    delayed,
    each,
    hung,
    lost_write,
    on_nodes,
    outcome_of,
    served,
    settle,
    silent,
    subsets,
    timed,
    unsent,
)

pytestmark = pytest.mark.everyday


@on_nodes(nodes=4)
async def test_chunk_needs_w_owners_or_in_a_sloppy_quorum_any_w_nodes(nodes):
    for policy, failing in product((STRONG, STRONG.asking(w=3), AVAILABLE), subsets(OWNERS)):
        chunk = Chunk(nodes)
        with nodes.script(StoreChunk, **each(failing, broken)):
            outcome = await outcome_of(chunk.store(policy=policy))
            await asyncio.sleep(0.02)
        counting = set(nodes.world.names if policy.is_available else OWNERS) - failing
        if len(counting) >= policy.w:
            assert len(outcome.acked) >= policy.w, (policy, failing)
            assert set(outcome.acked) <= counting & set(chunk.copies()), (policy, failing)
        else:
            assert lost_write(outcome) == "not_written", (policy, failing)
        assert chunk.releases == 1


@on_nodes()
async def test_body_is_released_when_the_last_owner_has_it_or_at_once_after_a_failure(nodes):
    chunk = Chunk(nodes)
    with nodes.script(StoreChunk, n3=delayed(0.5)):
        await chunk.store()
    await settle()
    assert (chunk.releases, chunk.copies()) == (0, ["n1", "n2"])
    await asyncio.sleep(0.5)
    assert (chunk.releases, chunk.copies()) == (1, ["n1", "n2", "n3"])

    chunk = Chunk(nodes)
    with nodes.script(StoreChunk, n1=broken, n2=broken, n3=delayed(0.5)), pytest.raises(WriteQuorumLost):
        await chunk.store()
    await settle()
    assert chunk.releases == 1


@on_nodes()
async def test_slow_write_counts_only_once_its_owners_confirm_that_they_still_have_the_chunk(nodes):
    async def forgotten(_):
        return Answer(Stored())

    async def store(stores, **confirms):
        chunk = Chunk(nodes)
        with nodes.script(StoreChunk, n2=stores, n3=broken), nodes.script(ConfirmReferences, **confirms):
            outcome = await outcome_of(chunk.store())
        return outcome, nodes.asked(ConfirmReferences), chunk

    slow_s = 2 * TIMEOUT_S
    assert (await store(delayed(slow_s - 0.1)))[1] == []
    assert (await store(delayed(slow_s)))[1] == ["n1", "n2"]
    _, _, chunk = await store([delayed(slow_s, forgotten)])
    assert chunk.copies() == ["n1", "n2"]
    for stores, confirms, failures in (
        (forgotten, {}, {"n2": "chunk_missing"}),
        (served, {"n2": broken}, {"n2": "store_failed"}),
        (served, {"n1": hung}, {"n1": "peer_timeout"}),
    ):
        error, _, _ = await store(delayed(slow_s, stores), **confirms)
        assert (lost_write(error), error.failures) == ("not_written", failures)


@on_nodes()
async def test_newest_transfers_to_a_straggler_become_hints_when_they_exceed_their_memory(nodes):
    # Six of these fit into the stragglers' share of the 16 KiB for sending.
    chunks = [Chunk(nodes) for _ in range(8)]
    with nodes.script(StoreChunk, n3=delayed(3)), nodes.script(StoreHint, n1=[broken]):
        for chunk in chunks:
            await chunk.store()
        assert not nodes.calls(StoreHint)
        await asyncio.sleep(1)
    assert [chunk.releases for chunk in chunks] == [0] * 6 + [1] * 2
    assert {name: len(keys) for name, keys in (await nodes.hints("n3")).items()} == {"n1": 1, "n2": 1}
    await asyncio.sleep(3)
    assert ["n3" in chunk.copies() for chunk in chunks] == [True] * 6 + [False] * 2


@on_nodes(nodes=4)
async def test_one_good_replica_serves_a_read_and_owners_found_without_one_get_it(nodes):
    for holder, is_range in product(nodes.world.names, (False, True)):
        chunk = Chunk(nodes)
        await chunk.plant(holder)
        found = await (chunk.read_range(100, 200) if is_range else chunk.read())
        assert found == (chunk.body[100:200] if is_range else chunk.body)
        lacking = {"n1", *nodes.asked(ReadChunk)} & set(OWNERS) - {holder}
        await settle()
        assert chunk.copies() == sorted({holder, *lacking})
        assert all(call.request.keeps_release for call in nodes.calls(StoreChunk))

    chunk = Chunk(nodes)
    await chunk.plant("n4")
    with nodes.script(ReadChunk, n2=broken, n3=silent), nodes.script(StoreChunk, n1=broken):
        found, took_s = await timed(chunk.read())
        await settle()
    assert (found, took_s < 1, nodes.asked(StoreChunk)) == (chunk.body, True, ["n1"])


@on_nodes()
async def test_range_is_cut_from_a_whole_chunk_in_the_reply_only_if_that_has_its_hash(nodes):
    def whole(body):
        async def fate(_call):
            return Answer(ChunkReply(), body)

        return fate

    chunk = Chunk(nodes)
    damaged = whole(chunk.body[:-1] + bytes([chunk.body[-1] ^ 1]))
    with nodes.script(ReadChunk, n2=damaged, n3=damaged):
        error = await outcome_of(chunk.read_range(100, 200))
    assert error.failures == {"n1": "chunk_missing", "n2": "chunk_mismatch", "n3": "chunk_mismatch"}
    with nodes.script(ReadChunk, n2=damaged, n3=whole(chunk.body)):
        assert await chunk.read_range(100, 200) == chunk.body[100:200]


@on_nodes()
async def test_repair_counts_only_the_pieces_that_were_stored(nodes):
    chunk = Chunk(nodes)
    places = [Place(node, chunk.id) for node in OWNERS]
    with nodes.script(StoreChunk, n3=broken):
        count = await repair_pieces(nodes["n1"].cluster, StoreChunk(chunk.id, UPLOAD, KEY), chunk.body, places)
    assert (count, chunk.copies()) == (2, ["n1", "n2"])


@on_nodes()
async def test_chunk_is_lost_only_if_every_node_that_is_not_out_says_so(nodes):
    async def is_reported(read, **fates):
        chunk = Chunk(nodes)
        lost = []
        chunks.on_lost = lost.append
        with nodes.script(ReadChunk, **fates), pytest.raises(ChunkUnavailable):
            await read(chunk)
        assert lost in ([], [(chunk.id, UPLOAD, KEY)])
        return bool(lost)

    async def read_for_a_job(chunk):
        with chunks.reporting_loss(chunk.id, UPLOAD, KEY):
            await chunks.read_without_repair(chunk.id)

    chunks = nodes["n1"].chunks
    for read in (Chunk.read, lambda chunk: chunk.read_range(1, 2), read_for_a_job):
        assert await is_reported(read)
        assert not await is_reported(read, n3=unsent)
    await nodes.put_out("n3")
    assert await is_reported(Chunk.read, n3=unsent)
    assert not await is_reported(Chunk.read, n2=broken, n3=unsent)
    assert not chunks.is_lost(ChunkUnavailable("id", {"n3": "peer_unreachable"}))
