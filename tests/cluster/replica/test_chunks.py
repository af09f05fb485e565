"""What a replica replies about its chunks and fragments."""

import asyncio
from itertools import product

import pytest

from dynafs.cluster.replica.fragments import END, FragmentService
from dynafs.core.files.manifest import split_ids
from dynafs.core.ring.fragments import SLOTS, fragment_id
from dynafs.core.wire.messages.chunks import NOWHERE, LocateChunks, ReadChunk, StatChunks, StoreChunk
from dynafs.core.wire.messages.fragments import ListFragments
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import ChunkCorrupt, ChunkMismatch, ChunkMissing, NameInvalid
from tests.support.simulated.replicas import OK, UPLOAD, on_nodes, upload

pytestmark = pytest.mark.everyday

BODY = b"0123456789"
CHUNK = chunk_id_of(BODY)
MISSING = bytes(32)


@on_nodes(1)
async def test_chunk_is_acknowledged_when_it_is_verified_and_durable(replica):
    key = replica.new_key()
    assert await replica.outcome(StoreChunk(CHUNK, UPLOAD, key), b"other") == ChunkMismatch
    assert await replica.outcome(StoreChunk(CHUNK, UPLOAD, b"\0\xfe"), BODY) == NameInvalid
    assert await replica.outcome(ReadChunk(CHUNK)) == ChunkMissing
    assert await replica.outcome(StoreChunk(CHUNK, UPLOAD, key), BODY) == OK
    await replica.restart()
    assert (await replica.ask(ReadChunk(CHUNK))).body == BODY
    assert replica.store.reference(CHUNK, UPLOAD).key == key


@on_nodes(1)
async def test_upload_undoes_a_release_and_a_repair_does_not(replica):
    key = replica.new_key()
    await replica.with_chunk(BODY, key)
    for is_repair in (True, False):
        await replica.store.release_reference(CHUNK, UPLOAD)
        await replica.ask(StoreChunk(CHUNK, UPLOAD, key, keeps_release=is_repair), BODY)
        assert replica.store.reference(CHUNK, UPLOAD).is_released == is_repair


@on_nodes(1)
async def test_reply_is_the_range_with_its_checksum_or_else_the_whole_chunk(replica):
    await replica.with_chunk(BODY)
    parts = {(0, 0): None, (4, 4): None, (0, 1): b"0", (2, 5): b"234", (7, 10): b"789", (7, 11): None}
    for cached, ((start, stop), part) in product((0.0, 1.0), parts.items()):
        replica.node.disk_conditions.cached = cached
        request = ReadChunk(CHUNK, start, stop)
        answer = await replica.ask(request)
        expected = (BODY, None) if part is None else (part, request.checksum_of(part))
        assert (answer.body, answer.message.checksum) == expected, (cached, start, stop)


@on_nodes(1)
async def test_states_show_damage_only_after_a_verification(replica):
    await replica.with_chunk(BODY)
    damaged = await replica.with_chunk(b"soon damaged")
    replica.rot(b"soon damaged")
    ids = CHUNK + MISSING + damaged
    assert (await replica.ask(StatChunks(ids))).message.states == ["present", "missing", "present"]
    requests = [StatChunks(ids, verify=True, wants_hashes=wants) for wants in (True, False)]
    with_hashes, without = await asyncio.gather(*map(replica.ask, requests))
    assert with_hashes.message.states == ["present", "missing", ChunkCorrupt.code]
    assert (with_hashes.message.hashes, without.message.hashes) == (CHUNK, b"")
    assert (await replica.ask(StatChunks(ids))).message.states == ["present", "missing", "quarantined"]

    # No earlier verification stands in for a new one.
    replica.rot(BODY)
    assert (await replica.ask(StatChunks(CHUNK, verify=True))).message.states == [ChunkCorrupt.code]


@on_nodes(1)
async def test_reply_counts_the_present_chunks_that_lack_an_uploads_reference(replica):
    ids = MISSING + b"".join(
        [await replica.with_chunk(b"%d" % one, upload_id=upload(min(one, 2))) for one in (1, 2, 3)]
    )
    for upload_id, lacking in [(b"", 0), (upload(1), 2), (upload(2), 1), (upload(3), 3)]:
        assert (await replica.ask(StatChunks(ids, upload_id=upload_id))).message.unreferenced == lacking
    nowhere, *places = (await replica.ask(LocateChunks(ids))).message.places
    assert nowhere == NOWHERE
    assert places == sorted(set(places))
    assert [size_bytes for _, _, size_bytes in places] == [1, 1, 1]


@on_nodes(1)
async def test_pages_of_fragments_are_complete_and_never_split_a_stripe(replica, monkeypatch):
    monkeypatch.setattr("dynafs.cluster.replica.fragments.PAGE_ROWS", 4)
    stripes = [[fragment_id(bytes([first]) * 32, slot) for slot in range(SLOTS)] for first in (1, 2, 3)]
    key = replica.new_key()
    ids = [b"\2" * 32, *(one for stripe in stripes for one in stripe)]
    await asyncio.gather(*(replica.store.put_chunk(one, UPLOAD, key, BODY, is_verified=True) for one in ids))
    services = replica.services
    service = FragmentService(
        replica.store, services.fence, services.disk, lambda after, _: after > b"\2", stripes[1].__contains__
    )

    async def pages(**fields):
        found = []
        after = b""
        while after != END:
            answer = await service.serve(ListFragments(after, END, **fields))
            found.append((list(split_ids(answer.body)), answer.message.is_refilling))
            after = answer.message.end
        return found

    assert await pages() == [(stripes[0], False), (stripes[1], False), (stripes[2], True), ([], True)]
    assert [page for page, _ in await pages(omits_remnants=True)] == [stripes[0], [], stripes[2], []]
    await replica.roll_back()
    assert all(is_refilling for _, is_refilling in await pages(ring_version=1))
