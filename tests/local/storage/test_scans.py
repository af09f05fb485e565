"""The scans of a store against sorted lists: page after page, each returns every row once, and no other."""

import asyncio

import pytest

from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import ChunkCorrupt
from dynafs.local.ports import Hint
from tests.support.storage.contents import put
from tests.support.storage.machine import Machine, settle, virtually

pytestmark = [pytest.mark.everyday, pytest.mark.parametrize("limit", [1, 2, 10])]

#: Ascending. Some are prefixes of others.
KEYS = [b"\0b", b"a\0p", b"a\0p\1", b"a\0pp", b"ab\0p"]
BODIES = sorted([b"one", b"two", b"three"], key=chunk_id_of)
IDS = [chunk_id_of(body) for body in BODIES]
UPLOADS = [b"1" * 16, b"2" * 16, b"3" * 16]


async def check_pages(scan, expected, limit, cursor_of=lambda row: row, first=b""):
    """Check that `scan(after, limit)` returns the next rows after each of the expected ones."""
    for number, after in enumerate([first, *map(cursor_of, expected)]):
        assert list(await scan(after, limit)) == expected[number : number + limit], after


async def store_with_references():
    store = Machine().store
    await asyncio.gather(*(put(store, body, upload_id) for body in BODIES for upload_id in UPLOADS))
    return store, [store.reference(chunk_id, upload_id) for chunk_id in IDS for upload_id in UPLOADS]


def row_of(reference):
    return reference.chunk_id + reference.upload_id


@virtually
async def test_records(limit):
    store = Machine().store
    rows = [(key, key[::-1]) for key in KEYS]
    await store.put_new_records(dict(rows))
    for number, after in enumerate([b"", *KEYS]):
        last = number + limit - 1
        expected = (rows[number : last + 1], KEYS[last] if last < len(KEYS) - 1 else None)
        assert await store.scan_records(after, limit) == expected


@virtually
async def test_sifted_records(limit):
    store = Machine().store
    wanted = [(KEYS[1], b"wanted"), (KEYS[2], b"wanted"), (KEYS[4], b"wanted")]
    await store.put_new_records(dict.fromkeys(KEYS, b"other") | dict(wanted))
    pages, after = [], b""
    while after is not None:
        pages.append(await store.sift_records(after, limit, lambda _, data: data == b"wanted", 2))
        after = pages[-1].after
    assert [row for page in pages for row in page.rows] == wanted
    assert [page.read_count for page in pages] == {1: [1] * 5, 2: [2, 2, 1], 10: [3, 2]}[limit]


@virtually
async def test_promises(limit):
    machine = Machine()
    assert await machine.store.scan_promises(b"", limit) == []
    await asyncio.gather(*(machine.store.put_promise(key, b"7") for key in KEYS))
    await check_pages(machine.restart().scan_promises, KEYS, limit)


@virtually
async def test_hints(limit):
    store = Machine().store
    hints = [Hint("n1", KEYS[1], IDS[0], UPLOADS[0], 5, 6, is_counted=True), *(Hint("n1", key) for key in KEYS)]
    others = [Hint("n", KEYS[1]), Hint("n10", KEYS[1])]
    await asyncio.gather(*map(store.put_hint, hints + others))
    assert await store.hint_targets() == ["n", "n1", "n10"]
    await check_pages(lambda after, limit: store.scan_hints("n1", after, limit), hints, limit, first=None)


@virtually
async def test_chunks(limit):
    store, _ = await store_with_references()
    chunks = await store.locate_chunks(IDS)
    assert [(chunk.chunk_id, chunk.size_bytes) for chunk in chunks] == [(chunk_id_of(one), len(one)) for one in BODIES]
    await check_pages(store.scan_chunks, chunks, limit, lambda chunk: chunk.chunk_id)
    assert await store.scan_chunks(b"", limit, before=IDS[2]) == chunks[:2][:limit]


@virtually
async def test_references(limit):
    store, references = await store_with_references()
    await check_pages(store.scan_references, references, limit, row_of)
    after_first = [one for one in references if one.chunk_id != IDS[1] and one.upload_id in UPLOADS[1 : 1 + limit]]
    assert await store.references_to([IDS[0], IDS[2]], limit, UPLOADS[0]) == after_first


@virtually
async def test_queue_of_collection(limit):
    store, references = await store_with_references()
    await store.queue_references(references[::2])
    entries = [(row_of(reference), reference, b"") for reference in references[::2]]
    await check_pages(store.scan_queue, entries, limit, lambda entry: entry[0])


@virtually
async def test_quarantine(limit):
    machine = Machine()
    for body in BODIES:
        machine.damage(await put(machine.store, body))
        with pytest.raises(ChunkCorrupt):
            await machine.store.read_chunk(chunk_id_of(body))
    await settle()

    async def scan(after, limit):
        return machine.store.scan_quarantine(after, limit)

    await check_pages(scan, IDS, limit)


@virtually
async def test_ended_uploads_with_their_ages(limit):
    machine = Machine()
    ended = machine.store.ended_uploads
    assert await ended.scan(b"", limit) == {}
    await machine.store.put_record(KEYS[1], b"record", ended=UPLOADS[:2])
    await ended.begin_period()
    await ended.add(UPLOADS[2:])
    await ended.remove(UPLOADS[1:2])
    await ended.remove([])
    for table in (ended, machine.cut_power().ended_uploads):
        assert await table.among(UPLOADS) == {UPLOADS[0], UPLOADS[2]}
        assert await table.scan(b"", limit) == dict([(UPLOADS[0], 1), (UPLOADS[2], 0)][:limit])
        assert await table.scan(UPLOADS[0], limit) == {UPLOADS[2]: 0}
