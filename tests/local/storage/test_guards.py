"""Checksums and conditions of the store that matter only after damage or a failure."""

import errno
import os
from contextlib import closing

import pytest

from dynafs.errors import ChunkMismatch, StoreError
from dynafs.local.ports.progress import Position
from dynafs.local.storage.directory import is_in_use
from dynafs.local.storage.held_index import hold_index, release_index
from dynafs.local.storage.position_file import PositionFile
from dynafs.local.storage.posix_disk import PosixSegments
from dynafs.local.storage.recovery import scan_segment
from tests.support.disks import SimBox
from tests.support.overtaking import overtake
from tests.support.storage.contents import put

pytestmark = pytest.mark.everyday

POSITION = Position("ab" * 8, 7)


async def test_scrub_reads_find_a_flipped_bit(box):
    store = box.open()
    await put(store, b"intact")
    damaged = await put(store, b"damaged")
    box.flip_last_byte()
    assert await store.check_chunks(await store.scan_chunks(b"", 10)) == [damaged]


async def test_recovery_takes_no_entry_whose_key_is_damaged(posix_box):
    store = posix_box.open()
    intact = await put(store, b"intact")
    await put(store, b"damaged")
    await posix_box.close()
    (path,) = posix_box.path.glob("segments/*")
    path.write_bytes(path.read_bytes().replace(b"b\0pdamaged", b"b\0qdamaged"))
    with closing(PosixSegments(path.parent).open(1)) as file:
        assert [entry.header.chunk_id for entry in scan_segment(file, 1, 0)] == [intact]


async def test_failed_append_leaves_the_earlier_chunks_of_its_segment(posix_box, monkeypatch):
    def fail(*_):
        raise OSError(errno.EIO, "Input/output error")

    store = posix_box.open()
    earlier = await put(store, b"earlier")
    with monkeypatch.context() as patch:
        patch.setattr(os, "pwritev", fail)
        with pytest.raises(StoreError):
            await put(store, b"later")
    await posix_box.close()
    assert await posix_box.open().read_chunk(earlier) == b"earlier"


def test_damaged_position_is_not_believed(tmp_path):
    path = tmp_path / "position"
    with closing(PositionFile(path, tmp_path)) as file:
        file.note(POSITION)
    path.write_bytes(b"\0" + path.read_bytes()[1:])
    with closing(PositionFile(path, tmp_path)) as file:
        assert file.noted is None


def test_logs_that_were_exchanged_between_two_starts_are_both_kept(tmp_path):
    log = tmp_path / "index/000004.log"
    log.parent.mkdir()
    for text in ("first", "second"):
        log.write_text(text)
        hold_index(tmp_path, POSITION)
        log.unlink()
    release_index(tmp_path, POSITION)
    assert {one.read_text() for one in tmp_path.rglob("*.log")} == {"first", "second"}


async def test_directory_is_in_use_while_its_store_is_open(posix_box):
    posix_box.open()
    assert is_in_use(posix_box.path)
    await posix_box.close()
    assert not is_in_use(posix_box.path)


async def test_other_bytes_under_the_id_of_a_stored_chunk_do_not_replace_it(box):
    store = box.open()
    chunk_id = await put(store, b"right")
    with pytest.raises(ChunkMismatch):
        await store.put_chunk(chunk_id, b"v" * 16, b"b\0p", b"wrong", is_verified=True)
    assert await store.read_chunk(chunk_id) == b"right"


async def test_two_moves_of_a_chunk_write_it_once():
    box = SimBox()
    store = box.open()
    chunk_id = await put(store, b"body")
    size_bytes = box.segment_bytes()
    await store.close_segment(1)
    overtake(box.disk, "read", lambda: store.move_chunks([chunk_id], 1))
    await store.move_chunks([chunk_id], 1)
    assert box.segment_bytes() == 2 * size_bytes
    await box.close()


async def test_late_report_of_damage_spares_the_copy_that_has_replaced_it():
    box = SimBox()
    store = box.open()
    chunk_id = await put(store, b"body")
    await store.close_segment(1)
    box.flip_last_byte()
    overtake(box.disk, "read", lambda: put(store, b"body"))
    with pytest.raises(StoreError, match="damaged"):
        await store.move_chunks([chunk_id], 1)
    await put(store, b"wait for the commit")
    assert await store.read_chunk(chunk_id) == b"body"
    await box.close()


async def test_no_more_records_reach_the_disk_while_its_syncs_fail():
    box = SimBox()
    store = box.open()
    await store.put_fact("first", b"synced")
    box.platter.sync_failures = 100
    for key in (b"b\0failed", b"b\0later"):
        with pytest.raises(StoreError):
            await store.put_record(key, b"record")
    box.life.end()
    assert box.platter.index.get("records", b"b\0later") is None
