"""Compaction loses no chunk when the disk or the index fails in the middle of it."""

import os
import shutil

import pytest

from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import StoreFailed
from dynafs.local.storage.posix_disk import PosixFile
from tests.support.compression import run_compaction, text
from tests.support.store_rows import fail_index

KIB, MIB = 1 << 10, 1 << 20


async def put(store, *bodies):
    for body in bodies:
        await store.put_chunk(chunk_id_of(body), b"u" * 16, b"b\0p", body)
    return bodies


async def check(store, *bodies) -> None:
    for body in bodies:
        assert await store.read_chunk(chunk_id_of(body)) == body


async def drop(store, body) -> None:
    await store.drop_reference(store.reference_of(chunk_id_of(body)))


def before_next_call(monkeypatch, owner, name, action) -> None:
    """Run an action once, before the next call of a method."""
    method = getattr(owner, name)

    def patched(*arguments):
        monkeypatch.setattr(owner, name, method)
        action()
        return method(*arguments)

    monkeypatch.setattr(owner, name, patched)


def refuse() -> None:
    raise StoreFailed("the batch fails after its chunks were appended")


async def test_index_that_is_reopened_just_before_a_segment_is_removed(posix_box, monkeypatch) -> None:
    """Recovery then indexes the whole segment again, which points the moved chunks back at it."""
    store, index = posix_box.open(), posix_box.rows.index
    bodies = await put(store, text(600 * KIB), text(600 * KIB))
    before_next_call(monkeypatch, index, "sync", lambda: fail_index(index))
    await run_compaction(store)
    await check(store, *bodies)
    await run_compaction(store)
    assert 1 not in store.segment_sizes()
    await check(store, *bodies)


@pytest.mark.parametrize("step", ["truncate_segment", "remove_segment"])
async def test_index_that_is_reopened_after_a_segment_was_listed(posix_box, monkeypatch, step) -> None:
    """Recovery finds the entry of a failed write at the end of the segment, and prefers it to the confirmed one."""
    store, index = posix_box.open(), posix_box.rows.index
    kept, dead = await put(store, os.urandom(KIB), os.urandom(500 * KIB))
    retried = os.urandom(KIB)
    before_next_call(monkeypatch, index, "apply", refuse)
    with pytest.raises(StoreFailed):
        await put(store, retried)
    await store.close_segment(1)
    await put(store, retried)
    await drop(store, dead)
    if step == "truncate_segment":
        monkeypatch.setattr(store, "reached_mark", lambda: "soft")
    before_next_call(monkeypatch, store, step, lambda: fail_index(index))
    await run_compaction(store)
    await check(store, kept, retried)
    await run_compaction(store)
    assert 1 not in store.segment_sizes()
    await check(store, kept, retried)


async def test_index_that_has_failed_before_does_not_hold_up_compaction(posix_box) -> None:
    """On a full disk, it may have failed before every run."""
    store = posix_box.open()
    kept, dead = await put(store, os.urandom(KIB), os.urandom(MIB))
    await store.close_segment(1)
    await drop(store, dead)
    fail_index(posix_box.rows.index)
    assert (await run_compaction(store)).mended == 1
    await check(store, kept)


async def test_original_stays_in_use_if_its_copy_reads_back_wrong(posix_box, monkeypatch) -> None:
    store, write = posix_box.open(), PosixFile.write
    bodies = await put(store, text(MIB))

    def garbled(self, buffers, offset):
        return write(self, [*buffers[:-1], memoryview(bytes(len(buffers[-1])))], offset)

    with monkeypatch.context() as patch:
        patch.setattr(PosixFile, "write", garbled)
        assert (await run_compaction(store)).last_error
    await run_compaction(store)
    await check(store, *bodies)
    assert 1 not in store.segment_sizes()


async def test_older_index_finds_chunks_that_have_moved_since(posix_box, tmp_path) -> None:
    """It would skip the start of a segment that had the number of a removed one."""
    store = posix_box.open()
    kept, dead, newest = await put(store, os.urandom(KIB), os.urandom(MIB), os.urandom(MIB))
    await posix_box.close()
    shutil.copytree(posix_box.path / "index", tmp_path / "older")
    for body in (newest, dead):
        store = posix_box.open()
        await drop(store, body)
        assert (await run_compaction(store)).mended == 1
        await posix_box.close()
    shutil.rmtree(posix_box.path / "index")
    shutil.copytree(tmp_path / "older", posix_box.path / "index")
    await check(posix_box.open(), kept)
