"""Dead space in segments and in the index is counted as it arises, and freed by itself or on demand."""

import asyncio
import os

import pytest

from dynafs.background.compaction import job as compaction
from dynafs.background.repair.job_runs import run_to_end
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import StoreFailed
from dynafs.local.storage import dead_records
from tests.support.compression import compactor_of, run_compaction
from tests.support.waiting import until

KEYS = [b"b\0%04d" % number for number in range(400)]


async def put_chunks(store, count, key=b"b\0p"):
    bodies = {chunk_id_of(body): body for body in map(os.urandom, [2000] * count)}
    await asyncio.gather(*(store.put_chunk(one, b"u" * 16, key, body) for one, body in bodies.items()))
    return bodies


async def drop(store, bodies, count):
    await asyncio.gather(*(store.drop_reference(store.reference_of(bodies.popitem()[0])) for _ in range(count)))


async def put_records(store, keys, size_bytes):
    await asyncio.gather(*(store.put_record(key, os.urandom(size_bytes)) for key in keys))


@pytest.fixture
async def tabled(posix_box, monkeypatch):
    """Return a store with 8 MB of records in many tables."""
    for module in ("rocks_index", "rocks_options"):
        monkeypatch.setattr(f"dynafs.local.storage.index.{module}.table_size_bytes", lambda _: 200_000)
    store = posix_box.open()
    for _ in range(2):
        await put_records(store, KEYS, 20_000)
        posix_box.rows.index.compact("records", KEYS[0], KEYS[-1])
    await run_compaction(store)
    return store


@pytest.mark.parametrize("key", [b"b\0p", b"b\0" + b"p" * 900], ids=["short keys", "long keys"])
async def test_dead_bytes_of_a_mostly_live_open_segment_are_counted_and_freed_on_demand(posix_box, key):
    store = posix_box.open()
    bodies, compactor = await put_chunks(store, 100, key), compactor_of(store)
    before = sum(store.segment_sizes().values())
    assert await compactor.free_now() == 0
    await drop(store, bodies, 10)
    assert (compactor.dead_bytes, compactor.backlog_bytes) == (before // 10, 0)
    assert await compactor.free_now() == before // 10 == before - sum(store.segment_sizes().values())
    assert {one: await store.read_chunk(one) for one in bodies} == bodies

    compactor.job.pause()
    await drop(store, bodies, 80)
    assert compactor.backlog_bytes == before * 8 // 10
    with pytest.raises(StoreFailed, match="compaction is paused"):
        await compactor.free_now()
    await compactor.job.close()


@pytest.mark.everyday
@pytest.mark.parametrize(("dropped", "is_freed"), [(2, False), (10, True)])
async def test_owed_bytes_are_freed_in_a_mostly_live_segment_if_a_rewrite_is_worth_it(posix_box, dropped, is_freed):
    store = posix_box.open()
    bodies, compactor = await put_chunks(store, 100), compactor_of(store)
    await compactor.free_now()
    await drop(store, bodies, dropped)
    assert compactor.owed_bytes == 0
    await compactor.free_soon(compactor.dead_bytes)
    await run_to_end(compactor.job)
    await compactor.job.close()
    assert (compactor.dead_bytes == 0) is is_freed


async def test_deletes_start_compaction_which_rewrites_only_their_tables(posix_box, tabled, monkeypatch):
    monkeypatch.setattr(compaction, "SOON_S", 0.05)
    monkeypatch.setattr(compaction, "TURN_S", 0.0)
    job = compactor_of(tabled).job
    await until(lambda: job.status.runs)
    tables, before = set(posix_box.path.glob("index/*.sst")), tabled.index_size_bytes()
    await put_records(tabled, KEYS[100:200], 10)
    await until(lambda: tabled.index_size_bytes() < before - 1_700_000)
    await job.close()
    assert len(tables & set(posix_box.path.glob("index/*.sst"))) > len(tables) / 2 > 10


@pytest.mark.parametrize("is_counted", [True, False], ids=["counted", "by an earlier release"])
async def test_deletes_from_before_a_restart_are_freed(posix_box, tabled, monkeypatch, is_counted):
    before = tabled.index_size_bytes()
    await put_records(tabled, KEYS[::10], 10)
    await posix_box.close()
    if not is_counted:
        monkeypatch.setattr(dead_records, "FACT", "unknown")
    store = posix_box.open()
    assert store.dead_index_bytes() == pytest.approx(800_000 * is_counted, rel=0.01)
    await run_compaction(store)
    assert store.index_size_bytes() < before - 700_000
    await store.put_fact("sync", b"")
    position = store.progress.position
    await run_compaction(store)
    assert (store.dead_index_bytes(), store.progress.position) == (0, position), "an idle disk stays idle"
