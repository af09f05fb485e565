"""The scrub reads in the order of the disk, and misses no chunk."""

import asyncio
import os

import msgspec
import pytest

from dynafs.background.scrub.former_positions import former_entries
from dynafs.background.scrub.job import Scrubber
from dynafs.cluster.jobs.job import JobRegistry
from dynafs.cluster.jobs.logbook import Logbook
from dynafs.cluster.jobs.throttle import Throttle
from dynafs.core.wire.segments import MAGIC, chunk_id_of
from dynafs.errors import ChunkUnavailable, StoreFailed, StoreFull
from dynafs.local.storage.watermarks import Watermarks
from dynafs.system import SystemClock
from tests.support.clocks import set_wall_clocks
from tests.support.storage.failing_disks import failing_writes
from tests.support.waiting import until


@pytest.fixture(autouse=True)
def small_caps(monkeypatch):
    for cap in ("scrub.job.PAGE_CHUNKS", "repair.disk_order.PAGE_CHUNKS", "repair.disk_order.BATCH_ROWS"):
        monkeypatch.setattr(f"dynafs.background.{cap}", 4)
    monkeypatch.setattr("dynafs.cluster.jobs.schedule.POSITION_INTERVAL_S", 0)


class NoPeers:
    async def read_without_repair(self, chunk_id):
        raise ChunkUnavailable(chunk_id.hex(), {})


async def write_segment(store, count):
    """Return the number of a new closed segment, and the ids in it."""
    bodies = [os.urandom(100) for _ in range(count)]
    await asyncio.gather(*(store.put_chunk(chunk_id_of(body), b"u" * 16, b"b\0p", body) for body in bodies))
    await store.close_segment(segment := max(store.segment_sizes()))
    return segment, list(map(chunk_id_of, bodies))


def new_job(store):
    clock = SystemClock()
    jobs = JobRegistry(clock, Throttle(clock.monotonic_s), logbook=Logbook(clock, store, former_entries(store)))
    return Scrubber(store, NoPeers(), jobs, 1e6).job


async def scrub(store, after_eight=None):
    """Run a new scrubber once; return the ids in the order in which it has read them."""
    check, read = store.check_chunks, []

    async def watch(chunks):
        if after_eight and len(read) == 8:
            await after_eight()
        read.extend(one.chunk_id for one in chunks)
        return await check(chunks)

    store.check_chunks = watch
    job = new_job(store)
    job.start()
    job.run_now()
    await until(lambda: job.status.runs or job.status.failures)
    await job.close()
    store.check_chunks = check
    return read


async def interrupt():
    raise StoreFailed("the node stops")


def refuse(_marks):
    raise StoreFull("the disk is above its reserve mark")


def newest_segment(tmp_path):
    return max(tmp_path.glob("**/segments/*"))


async def test_order_needs_no_headers(posix_box, tmp_path):
    store = posix_box.open()
    ids = [one for _ in range(2) for one in (await write_segment(store, 15))[1]]
    path = newest_segment(tmp_path)
    path.write_bytes(path.read_bytes().replace(MAGIC, b"????"))
    assert await scrub(store) == ids


async def test_disk_without_room_for_the_list_is_scrubbed(posix_box):
    store = posix_box.open()
    _, ids = await write_segment(store, 24)
    with failing_writes():
        assert sorted(await scrub(store)) == sorted(ids)


async def test_progress_is_complete_without_room_for_the_list(posix_box, monkeypatch):
    store = posix_box.open()
    await write_segment(store, 26)
    monkeypatch.setattr(Watermarks, "check_reserve", refuse)
    job, shown = new_job(store), []
    # A pass ends by planning its rest.
    monkeypatch.setattr(job, "rest", lambda _: shown.append(job.status.progress))
    job.start()
    job.run_now()
    await until(lambda: job.status.runs)
    await job.close()
    assert shown == [1.0]


async def test_pass_without_room_for_the_list_resumes(posix_box, monkeypatch):
    store = posix_box.open()
    _, ids = await write_segment(store, 24)
    monkeypatch.setattr(Watermarks, "check_reserve", refuse)
    assert sorted(await scrub(store, interrupt) + await scrub(store)) == sorted(ids)


async def test_chunk_that_moves_during_the_pass_is_read_at_its_new_place(posix_box, tmp_path):
    store = posix_box.open()
    segment, ids = await write_segment(store, 20)

    async def move_and_damage():
        await store.move_chunks(ids, segment)
        await store.remove_segment(segment)
        (last,) = await store.locate_chunks(ids[-1:])
        with newest_segment(tmp_path).open("r+b") as file:
            file.seek(last.offset)
            file.write(bytes(16))

    await scrub(store, move_and_damage)
    await until(lambda: store.scan_quarantine(b"", 100) == ids[-1:])


async def test_resumed_pass_reads_what_was_moved_behind_it(posix_box):
    store = posix_box.open()
    segment, early = await write_segment(store, 2)
    await store.move_chunks(early, segment)
    segment, late = await write_segment(store, 20)
    assert await scrub(store, interrupt) == early + late[:6]
    await store.move_chunks(late[-2:], segment)
    assert await scrub(store) == late[-2:] + late[6:-2]
    assert len(await scrub(store)) == 22


async def test_resumed_pass_that_is_late_is_not_held_to_the_routine_share(posix_box, monkeypatch):
    store, is_held = posix_box.open(), []
    await write_segment(store, 20)
    await scrub(store, interrupt)
    set_wall_clocks(monkeypatch, 600_000_000)
    job, check = new_job(store), store.check_chunks
    store.check_chunks = lambda chunks: is_held.append(job.is_routine) or check(chunks)
    job.start()
    for runs, expected in ((1, False), (2, True)):
        is_held.clear()
        job.run_soon()
        await until(lambda runs=runs: job.status.runs == runs)
        assert set(is_held) == {expected}
    await job.close()


async def test_pass_of_an_older_version_is_finished(posix_box):
    store = posix_box.open()
    _, ids = await write_segment(store, 30)
    await store.put_fact("scrub_position", position := sorted(ids)[9])
    assert await scrub(store, interrupt) + await scrub(store) == [one for one in ids if one > position]
    assert await scrub(store) == ids


async def test_cursor_of_a_release_without_a_logbook_counts(posix_box):
    store = posix_box.open()
    _, ids = await write_segment(store, 30)
    (last,) = await store.locate_chunks(ids[9:10])
    await store.put_fact("scrub_cursor", msgspec.msgpack.encode([[last.segment, last.offset], {}]))
    assert await scrub(store) == ids[10:]
    assert await scrub(store) == ids
