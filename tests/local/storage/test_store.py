"""The contract of a store, on the real disk and on the simulated one.

What is put is there, also after reopening; what is damaged is not served.
"""

import asyncio
import os

import pytest

from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import ChunkCorrupt, ChunkMismatch, ChunkMissing
from dynafs.local.storage import LocalStore
from tests.support.storage.contents import UPLOAD, put

pytestmark = pytest.mark.everyday


async def with_a_rotten_chunk(box) -> tuple[LocalStore, bytes, bytes]:
    """Return a store with a damaged, quarantined chunk, the chunk's bytes and its id."""
    store = box.open()
    body = os.urandom(10_000)
    chunk_id = await put(store, body)
    box.flip_last_byte()
    with pytest.raises(ChunkCorrupt):
        await store.read_chunk(chunk_id)
    return store, body, chunk_id


async def test_chunks_and_records_survive_reopening(box) -> None:
    """All data is available after closing and reopening the store."""
    store = box.open()
    bodies = [os.urandom(size) for size in (1, 100, 400_000, 700_000, 300_000)]
    ids = [await put(store, body) for body in bodies]
    await store.put_record(b"b\0p", b"record")
    await box.close()
    store = box.open()
    assert [bytes(await store.read_chunk(one)) for one in ids] == bodies
    assert store.read_record(b"b\0p") == b"record"
    assert [store.chunk_state(one) for one in ids] == ["present"] * 5


async def test_damage_is_found_however_often_the_chunk_was_read(box) -> None:
    """Also by reads that compare a checksum from memory."""
    store, body = box.open(), os.urandom(10_000)
    chunk_id = await put(store, body)

    async def read() -> bytearray:
        return store.read_chunk_now(chunk_id) or await store.read_chunk(chunk_id)

    assert [await read() for _ in range(3)] == [body] * 3
    box.flip_last_byte()
    with pytest.raises(ChunkCorrupt):
        await read()


async def test_promises_survive_reopening(box) -> None:
    """Of all buckets with any; also that of a bucket's own record."""
    promised = (b"\0b", b"a\0p", b"b\0p", b"b\0q", b"c.d\0p")
    store = box.open()
    for key in promised:
        await store.put_promise(key, key[::-1])
    await box.close()
    store = box.open()
    assert [store.promise(key) for key in promised] == [key[::-1] for key in promised]
    assert [store.promise(key) for key in (b"\0x", b"a\0x", b"a.\0p", b"z\0p")] == [b""] * 4


async def test_rows_that_were_just_read_or_written_are_not_outdated(box) -> None:
    """Also after more of them than the store remembers."""
    store, keys = box.open(), [b"b\0%d" % i for i in range(300)]
    for version in (b"1", b"2", b""):
        before = [store.read_record(key) for key in keys]
        writes = [store.put_record(key, version) for key in keys] + [store.put_promise(key, version) for key in keys]
        assert [store.read_record(key) for key in keys] == before
        assert {store.latest_record(key) for key in keys} == {store.promise(key) for key in keys} == {version}
        await asyncio.gather(*writes)
        for _ in range(2):
            assert {store.read_record(key) for key in keys} == {store.promise(key) for key in keys} == {version}


async def test_chunk_that_does_not_hash_to_its_name_is_refused_alone(box) -> None:
    """A chunk with the wrong id fails alone, not the other writes of its batch."""
    store = box.open()
    good, bad = os.urandom(1000), os.urandom(1000)
    results = await asyncio.gather(
        store.put_chunk(chunk_id_of(good), UPLOAD, b"k", good),
        store.put_chunk(chunk_id_of(bad), UPLOAD, b"k", b"tampered"),
        return_exceptions=True,
    )
    assert results[0] is None
    assert isinstance(results[1], ChunkMismatch)
    assert store.chunk_state(chunk_id_of(bad)) == "missing"
    assert bytes(await store.read_chunk(chunk_id_of(good))) == good


async def test_flipped_byte_on_disk_is_quarantined_and_a_good_copy_heals_it(box) -> None:
    """A damaged chunk is never returned, and an intact copy can replace it."""
    store, body, chunk_id = await with_a_rotten_chunk(box)
    await put(store, os.urandom(10))
    assert store.chunk_state(chunk_id) == "quarantined"
    with pytest.raises(ChunkMissing):
        await store.read_chunk(chunk_id)
    await put(store, body)
    assert store.chunk_state(chunk_id) == "present"
    assert bytes(await store.read_chunk(chunk_id)) == body


async def test_same_chunk_twice_is_stored_once(box) -> None:
    """A second reference to a chunk stores no second copy."""
    store = box.open()
    body = os.urandom(50_000)
    await put(store, body)
    await put(store, body, b"v" * 16)
    assert box.segment_bytes() < 60_000


async def test_latest_record_is_seen_before_it_is_durable(box) -> None:
    """Merges see the latest record at once; reads only see durable ones."""
    store = box.open()
    await store.put_record(b"k", b"v0")
    futures = [store.put_record(b"k", b"v%d" % i) for i in (1, 2)]
    assert store.latest_record(b"k") == b"v2"
    assert store.read_record(b"k") == b"v0"
    await futures[0]
    assert store.read_record(b"k") in (b"v1", b"v2")
    await futures[1]
    assert store.read_record(b"k") == store.latest_record(b"k") == b"v2"


async def test_record_on_its_way_hides_nothing_older_than_the_last_durable_one(box) -> None:
    """Readers get the last durable record until the next one is durable, whatever `latest_record` returned."""
    store = box.open()
    for number in range(3):
        store.latest_record(b"k")
        store.latest_record(b"j")
        store.latest_record(b"k")
        on_its_way = [store.put_record(b"k", b"v%d" % number)]
        assert store.read_record(b"k") == (b"v%d-again" % (number - 1) if number else b"")
        on_its_way.append(store.put_record(b"j", b"w%d" % number))
        await asyncio.gather(*on_its_way)
        again = store.put_record(b"k", b"v%d-again" % number)
        assert store.read_record(b"k") == b"v%d" % number
        await again


async def test_record_whose_writer_gave_up_is_still_built_upon(box) -> None:
    """Cancelling the wait for a write does not hide the write from the next merge."""
    store = box.open()
    future = store.put_record(b"k", b"v")
    future.cancel()
    await asyncio.sleep(0)
    assert store.latest_record(b"k") == b"v"
    await store.put_record(b"other", b"")
    assert store.read_record(b"k") == b"v"


async def test_same_bytes_put_twice_while_on_their_way_settle_once(box) -> None:
    """Two concurrent writes of the same bytes leave no inconsistent state."""
    store, problems = box.open(), []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: problems.append(context))
    data = b"v"
    await asyncio.gather(store.put_record(b"k", data), store.put_record(b"k", data))
    assert store.read_record(b"k") == store.latest_record(b"k") == data
    assert problems == []


async def test_listing_is_sorted_limited_and_seeks_past_prefixes(box) -> None:
    """Rows of one bucket are returned in order, after the cursor."""
    store = box.open()
    for path in ("a", "b/1", "b/2", "c", "\U0010ffff\U0010ffff"):
        await store.put_record(b"bucket\0" + path.encode(), b"record")
    await store.put_record(b"bucket2\0x", b"record")
    page = await store.list_records("bucket", "", "", b"", 3)
    assert ([row.path for row in page.records], page.is_end) == (["a", "b/1", "b/2"], False)
    page = await store.list_records("bucket", "", "", b"b/2", 10)
    assert ([row.path for row in page.records], page.is_end) == (["c", "\U0010ffff\U0010ffff"], True)


async def test_good_copy_that_arrives_with_the_quarantine_of_the_bad_one_is_kept(box) -> None:
    """An acknowledged chunk is present even if the same commit quarantines a damaged copy of it."""
    store, body, chunk_id = await with_a_rotten_chunk(box)
    # Nothing was awaited since the damage was detected, so both writes join the same commit.
    await store.put_chunk(chunk_id, UPLOAD, b"k", body)
    assert store.chunk_state(chunk_id) == "present"
    assert bytes(await store.read_chunk(chunk_id)) == body
