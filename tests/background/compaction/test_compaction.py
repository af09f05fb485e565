"""Compaction rewrites what is mostly dead, and nothing else."""

import asyncio
import os

import pytest

from dynafs.background.compaction.job import Compactor
from dynafs.cluster.jobs.job import JobRegistry
from dynafs.cluster.jobs.throttle import Throttle
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import StoreError
from dynafs.system import SystemClock
from tests.support.compression import run_compaction
from tests.support.storage.failing_disks import failing_writes, until_written
from tests.support.waiting import until


async def test_living_chunks_are_rewritten_at_most_once(posix_box) -> None:
    """Also where headers and keys are larger than the chunks."""
    store, key = posix_box.open(), b"b\0" + b"p" * 900
    bodies = [b"%050d" % number for number in range(1200)]
    await asyncio.gather(*(store.put_chunk(chunk_id_of(body), b"u" * 16, key, body) for body in bodies))
    before = sum(store.segment_sizes().values())
    await run_compaction(store)
    assert sum(store.segment_sizes().values()) <= before


async def test_segments_of_refused_writes_go(posix_box) -> None:
    """They are empty."""
    store = posix_box.open()
    with failing_writes():
        for _ in range(5):
            body = os.urandom(100)
            with pytest.raises(StoreError):
                await store.put_chunk(chunk_id_of(body), b"u" * 16, b"b\0p", body)
    await until_written(store, b"b\0after")
    await store.put_chunk(chunk_id_of(b"last"), b"u" * 16, b"b\0p", b"last")
    await run_compaction(store)
    assert all(store.segment_sizes().values())


async def test_dead_bytes_never_fall_below_zero_while_a_conversion_drops_chunks(posix_box, monkeypatch) -> None:
    """Clients refuse a status with a negative size."""
    store, clock, bodies = posix_box.open(), SystemClock(), [os.urandom(10_000) for _ in range(4)]
    await asyncio.gather(*(store.put_chunk(chunk_id_of(body), b"u" * 16, b"b\0p", body) for body in bodies))
    measure = store.segment_usage

    async def drop_and_measure():
        await store.drop_reference(store.reference_of(chunk_id_of(bodies.pop())))
        return await measure()

    monkeypatch.setattr(store, "segment_usage", drop_and_measure)
    compactor = Compactor(store, JobRegistry(clock, Throttle(clock.monotonic_s)), 3600)
    await compactor.free_soon(10_000)
    compactor.job.start()
    await until(lambda: compactor.job.status.runs)
    await compactor.job.close()
    assert (compactor.job.status.mended, compactor.dead_bytes) == (1, 0)
