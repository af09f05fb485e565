"""Puts of chunks that the store has already: the stored copy counts only if it is intact."""

import asyncio
import errno
import os
import shutil
import threading

import pytest

from dynafs.core.wire.segments import ENTRY_HEADER_SIZE_BYTES, KEY_SIZE_BYTES_MAX, MAGIC, chunk_id_of
from dynafs.errors import StoreError
from tests.support.compression import text
from tests.support.storage.failing_disks import failing
from tests.support.waiting import WAIT_S_MAX

BODY = text(50_000)
CHUNK_ID, KEY = chunk_id_of(BODY), b"b\0monday"
FIRST, SECOND = b"1" * 16, b"2" * 16


def flip(segment, offset) -> None:
    data = bytearray(segment.read_bytes())
    data[offset] ^= 1
    segment.write_bytes(data)


DAMAGE = {
    "body": lambda segment: flip(segment, -100),
    "magic": lambda segment: flip(segment, 0),
    "chunk id": lambda segment: flip(segment, 20),
    "key": lambda segment: flip(segment, ENTRY_HEADER_SIZE_BYTES),
    "truncated": lambda segment: os.truncate(segment, 1000),
    "removed": lambda segment: segment.unlink(),
}


async def stored(box, form="plain", key=KEY):
    """Return a store with one chunk, which it has read once."""
    store = box.open()
    await store.put_chunk(CHUNK_ID, FIRST, key, BODY)
    if form == "compressed":
        await store.close_segment(1)
        await store.move_chunks([CHUNK_ID], 1)
        await store.remove_segment(1)
        assert box.rows.index.chunk(CHUNK_ID).is_compressed
    assert await store.read_chunk(CHUNK_ID) == BODY
    return store


@pytest.mark.parametrize("form", ["plain", "compressed"])
@pytest.mark.parametrize("damage", DAMAGE)
async def test_put_replaces_a_damaged_copy(posix_box, damage, form) -> None:
    """The new copy is whole: it is found again without the index."""
    store = await stored(posix_box, form)
    DAMAGE[damage](*(posix_box.path / "segments").iterdir())
    await store.put_chunk(CHUNK_ID, SECOND, KEY, BODY)
    assert await store.read_chunk(CHUNK_ID) == BODY
    assert [one.upload_id for one in await store.references_to([CHUNK_ID], 10)] == [FIRST, SECOND]
    assert store.scan_quarantine(b"", 10) == []
    await posix_box.close()
    shutil.rmtree(posix_box.path / "index")
    assert await posix_box.open().read_chunk(CHUNK_ID) == BODY


@pytest.mark.parametrize("number", [errno.EIO, errno.ENXIO], ids=errno.errorcode.get)
async def test_put_replaces_a_copy_that_cannot_be_read(posix_box, monkeypatch, number) -> None:
    store = await stored(posix_box)
    with monkeypatch.context() as patch:
        patch.setattr(os, "preadv", failing(number))
        await store.put_chunk(CHUNK_ID, SECOND, KEY, BODY)
    (posix_box.path / "segments/00000001.segment").write_bytes(b"")
    assert await store.read_chunk(CHUNK_ID) == BODY


async def test_put_fails_if_the_damaged_copy_cannot_be_replaced(posix_box, monkeypatch) -> None:
    store = await stored(posix_box)
    posix_box.flip_last_byte()
    monkeypatch.setattr(os, "pwritev", failing(errno.ENOSPC))
    with pytest.raises(StoreError):
        await store.put_chunk(CHUNK_ID, SECOND, KEY, BODY)


async def test_many_puts_at_once_store_one_good_copy(box) -> None:
    store = await stored(box)
    size_bytes = box.segment_bytes()
    box.flip_last_byte()
    await asyncio.gather(*(store.put_chunk(CHUNK_ID, bytes([number]) * 16, KEY, BODY) for number in range(20)))
    assert await store.read_chunk(CHUNK_ID) == BODY
    assert box.segment_bytes() == 2 * size_bytes


@pytest.mark.parametrize("form", ["plain", "compressed"])
@pytest.mark.parametrize(
    "key", [KEY, b"b\0" + MAGIC * 30, b"b\0".ljust(KEY_SIZE_BYTES_MAX, b"k")], ids=["short", "magic", "longest"]
)
async def test_intact_copy_is_not_stored_again(posix_box, form, key) -> None:
    store = await stored(posix_box, form, key)
    size_bytes = posix_box.segment_bytes()
    await store.put_chunk(CHUNK_ID, SECOND, KEY, memoryview(BODY))
    assert posix_box.segment_bytes() == size_bytes


async def test_slow_read_of_the_stored_copy_delays_only_its_own_put(posix_box, monkeypatch) -> None:
    store, preadv = await stored(posix_box), os.preadv
    is_reading, may_return = threading.Event(), threading.Event()

    def slow(*arguments):
        is_reading.set()
        assert may_return.wait(WAIT_S_MAX)
        return preadv(*arguments)

    monkeypatch.setattr(os, "preadv", slow)
    again = store.put_chunk(CHUNK_ID, SECOND, KEY, BODY)
    assert await asyncio.to_thread(is_reading.wait, WAIT_S_MAX)
    await store.put_chunk(chunk_id_of(b"other"), SECOND, KEY, b"other")
    assert not again.done()
    may_return.set()
    await again


async def test_closing_the_store_finishes_a_put(box) -> None:
    again = (await stored(box)).put_chunk(CHUNK_ID, SECOND, KEY, BODY)
    await box.close()
    assert again.result() is None


@pytest.mark.parametrize("is_damaged", [False, True], ids=["intact", "damaged"])
@pytest.mark.parametrize("keeps_release", [False, True], ids=["upload", "repair"])
async def test_only_an_upload_renews_a_released_reference(box, keeps_release, is_damaged) -> None:
    store = await stored(box)
    if is_damaged:
        box.flip_last_byte()
    released = store.release_reference(CHUNK_ID, FIRST)
    await asyncio.gather(released, store.put_chunk(CHUNK_ID, FIRST, KEY, BODY, keeps_release=keeps_release))
    assert store.reference(CHUNK_ID, FIRST).is_released == keeps_release


async def test_release_outlasts_the_replacement_of_a_damaged_copy(box) -> None:
    store = await stored(box)
    box.flip_last_byte()
    await asyncio.gather(store.put_chunk(CHUNK_ID, SECOND, KEY, BODY), store.release_reference(CHUNK_ID, SECOND))
    assert store.reference(CHUNK_ID, SECOND).is_released
