"""Power cuts and returning files do not make orphans of deleted chunks, and unknown chunks are still protected."""

import asyncio
import os
import random
from itertools import count

import pytest

from dynafs.core.wire.segments import chunk_id_of, encode_entry_header
from dynafs.local.ports.rows import GUESSED_MS
from dynafs.local.storage.posix_disk import PosixSegments
from dynafs.sim.environment.loop import run_virtually
from tests.support.disks import SimBox
from tests.support.storage.machine import replace_segment

#: The cases with many restarts run every day only where those are cheap.
each_disk = pytest.mark.parametrize("box", ["posix", "sim"], indirect=True)

UPLOAD = b"u" * 16
KEY = b"b\0k"
BODIES = [random.Random(number).randbytes(1000) for number in range(8)]
IDS = [chunk_id_of(body) for body in BODIES]
LIVE = (3, 5)
#: deleted, but not collected yet
RELEASED = 4


def entry(body):
    return encode_entry_header(chunk_id_of(body), UPLOAD, KEY, len(body)) + body


async def age(store):
    for chunk_id, body in zip(IDS, BODIES, strict=True):
        await store.put_chunk(chunk_id, UPLOAD, KEY, body)
    await store.release_reference(IDS[RELEASED], UPLOAD)
    for number, chunk_id in enumerate(IDS):
        if number not in (*LIVE, RELEASED):
            await store.drop_reference(store.reference(chunk_id, UPLOAD))
    await store.put_fact("synced", b"1")


async def compact(store):
    await store.close_segment(1)
    for chunk in sorted(await store.scan_chunks(b"", 10), key=lambda one: -one.offset):
        await store.truncate_segment(1, chunk.offset + chunk.stored_bytes)
        await store.move_chunks([chunk.chunk_id], 1)
    await store.remove_segment(1)
    await store.put_fact("synced", b"2")


async def assert_only_live_chunks_are_kept(store):
    references = [store.reference(chunk_id, UPLOAD) for chunk_id in IDS]
    assert tuple(number for number, one in enumerate(references) if one and not one.has_ended) == LIVE
    for number in LIVE:
        assert await store.read_chunk(IDS[number]) == BODIES[number]
    assert store.lost_files() == []


async def replace_file(box, contents, *, is_running):
    """Give the first segment these contents, or remove it, and let the store notice."""
    if not is_running:
        await box.close()
    if isinstance(box, SimBox):
        replace_segment(box.platter, 1, contents)
    elif contents is None:
        (box.path / "segments/00000001.segment").unlink()
    else:
        (box.path / "segments/00000001.segment").write_bytes(contents)
    await (box.store or box.open()).check_files()


@pytest.mark.parametrize("seed", range(3))
def test_power_cut_at_every_step_of_compaction_revives_nothing(seed, events):
    async def main(operation):
        box = SimBox(100 * seed + operation)
        await age(store := box.open())
        cut, last = asyncio.get_running_loop().create_future(), box.disk.operations + operation
        box.disk.on_operation = lambda number: number == last and cut.set_result(None)
        work = asyncio.create_task(compact(store))
        await asyncio.wait([work, cut], return_when=asyncio.FIRST_COMPLETED)
        box.life.end()
        box.platter.cut_power()
        work.cancel()
        try:
            await assert_only_live_chunks_are_kept(store := box.open())
            assert len(await store.scan_chunks(b"", 10)) == len(LIVE) + 1
        finally:
            box.life.end()
        return cut.done()

    assert next(operation for operation in count(1) if not run_virtually(main(operation))) > 10
    assert "store.segments_lost" not in {event["event"] for event in events}


def test_truncation_is_synced(tmp_path, monkeypatch):
    (tmp_path / "00000001.segment").write_bytes(bytes(100))
    synced_sizes = []
    monkeypatch.setattr(os, "fdatasync", lambda fd: synced_sizes.append(os.fstat(fd).st_size))
    PosixSegments(tmp_path).truncate(1, 40)
    assert synced_sizes == [40]


@each_disk
@pytest.mark.parametrize("is_running", [False, True])
@pytest.mark.parametrize("sizes", [[None], [0], [4500], [None, 2500, 5 * len(entry(BODIES[0])), None], []], ids=str)
async def test_returning_file_has_no_orphans_but_its_unknown_chunks(box, sizes, is_running):
    """Before it is complete, the file has each of `sizes`. Without any, compaction has removed it."""
    await age(box.open())
    contents = b"".join(map(entry, BODIES))
    if not sizes:
        await compact(box.store)
    for size in sizes:
        await replace_file(box, None if size is None else contents[:size], is_running=is_running)
    await replace_file(box, contents + entry(b"unknown"), is_running=is_running)
    await assert_only_live_chunks_are_kept(store := box.store)
    assert await store.read_chunk(chunk_id_of(b"unknown")) == b"unknown"
    assert store.reference(chunk_id_of(b"unknown"), UPLOAD).since_ms == GUESSED_MS


async def test_file_that_was_copied_during_an_append_can_be_completed(posix_box):
    await age(posix_box.open())
    contents = b"".join(map(entry, [*BODIES, b"unknown"]))
    await replace_file(posix_box, contents[:-3], is_running=False)
    await replace_file(posix_box, contents, is_running=False)
    await assert_only_live_chunks_are_kept(posix_box.store)
    assert posix_box.store.reference(chunk_id_of(b"unknown"), UPLOAD).since_ms == GUESSED_MS


@each_disk
@pytest.mark.parametrize("is_running", [False, True])
@pytest.mark.parametrize("is_old", [False, True])
@pytest.mark.parametrize(("sizes", "tail"), [([700] * 3, b"torn"), ([700] * 20, b""), ([1000] * 8, b"")])
async def test_chunks_of_another_file_with_the_same_name_do_not_count_as_deleted(box, sizes, tail, is_old, is_running):
    await age(box.open())
    if is_old:
        forget_first_entry(box)
    others = [bytes([number]) * size for number, size in enumerate(sizes)]
    await replace_file(box, None, is_running=is_running)
    await replace_file(box, b"".join(map(entry, others)) + tail, is_running=is_running)
    assert {box.store.reference(chunk_id_of(body), UPLOAD).since_ms for body in others} == {GUESSED_MS}


def forget_first_entry(box):
    """Make the first segment look like one that 0.9.0 has written."""
    batch = box.rows.index.batch()
    batch.delete("node", b"first_entry:00000001")
    box.rows.index.apply(batch)


async def test_returning_file_of_an_earlier_release_is_known_by_its_uploads(posix_box):
    await age(posix_box.open())
    forget_first_entry(posix_box)
    await replace_file(posix_box, None, is_running=False)
    await replace_file(posix_box, b"".join(map(entry, BODIES)), is_running=False)
    await assert_only_live_chunks_are_kept(posix_box.store)


@pytest.mark.parametrize("is_damaged", [False, True])
async def test_unindexed_copy_replaces_only_a_damaged_original(posix_box, is_damaged):
    await posix_box.open().put_chunk(IDS[0], UPLOAD, KEY, BODIES[0])
    await posix_box.close()
    if is_damaged:
        posix_box.flip_last_byte()
    (posix_box.path / "segments/00000002.segment").write_bytes(entry(BODIES[0]))
    (chunk,) = await posix_box.open().scan_chunks(b"", 10)
    assert chunk.segment == (2 if is_damaged else 1)
