"""Each step of one commit lane fails or stalls, while the other lane fails and the index is reopened.

Files, threads and RocksDB are real. A failed sync may drop all that was written since the last good one, which `Faults`
imitates by undoing those rows before the index is reopened.
"""

import asyncio
import random
from contextlib import suppress
from itertools import count

import pytest

from dynafs.core.ring import LEAF_COUNT
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import StoreError
from tests.support.lane_faults import Faults
from tests.support.waiting import until


class Client:
    """Writes to a store, and remembers what it has acknowledged."""

    def __init__(self, store):
        self.store, self.rng = store, random.Random(1)
        self.records, self.uploads, self.deleted = [], {}, []

    async def put_record(self):
        key = b"b\0%d" % self.rng.getrandbits(64)
        await self.store.put_record(key, key)
        self.records.append(key)

    async def put_chunk(self, body=None):
        body, upload = body or self.rng.randbytes(500), self.rng.randbytes(16)
        await self.store.put_chunk(chunk_id_of(body), upload, b"b\0k", body)
        self.uploads[upload] = body
        return upload

    async def put_twice(self):
        """The second reference is in no segment, so it needs a sync of the index."""
        await self.put_chunk(self.uploads[await self.put_chunk()])

    async def leave_dead_space(self):
        """Leave a closed segment with a dead end, and no open one. Return its number."""
        kept, upload = await self.put_chunk(), await self.put_chunk()
        self.deleted.append(chunk_id_of(self.uploads.pop(upload)))
        await self.store.drop_reference(self.store.reference(self.deleted[-1], upload))
        await asyncio.gather(*map(self.store.close_segment, self.store.segment_sizes()))
        await self.put_record()
        return (await self.store.locate_chunks([chunk_id_of(self.uploads[kept])]))[0].segment

    async def compact(self, segment):
        await self.store.close_segment(segment)
        assert await self.store.count_chunks(10_000)
        if segment in self.store.segment_sizes():
            if chunks := (await self.store.live_chunks(segment)).chunks:
                await self.store.truncate_segment(segment, chunks[-1].offset + chunks[-1].stored_bytes)
                await self.store.move_chunks([chunk.chunk_id for chunk in chunks], segment)
            await self.store.remove_segment(segment)

    async def work(self, segment):
        with suppress(StoreError):
            await self.put_record()
            await self.put_twice()
            await self.put_chunk()
            await self.compact(segment)
            await self.store.close_segment(max(self.store.segment_sizes()))

    async def fail_and_retry(self, write):
        with pytest.raises(StoreError):
            await write()
        with suppress(StoreError):
            await write()

    async def check(self, step):
        store = self.store
        await store.check_files()
        assert (store.lost_files(), store.damaged_chunks(), store.progress.failure) == ([], 0, ""), step
        assert [store.read_record(key) for key in self.records] == self.records, step
        for upload, body in self.uploads.items():
            assert store.chunk_state(chunk_id_of(body)) == "present", step
            assert store.reference(chunk_id_of(body), upload) is not None, step
        assert await store.check_chunks(await store.scan_chunks(b"", 10_000)) == [], step
        assert {store.chunk_state(chunk_id) for chunk_id in self.deleted} == {"missing"}, step


@pytest.mark.parametrize("fails", [True, False], ids=["fails", "stalls"])
@pytest.mark.parametrize(
    ("lane", "other_step", "drops_rows"),
    [
        ("chunks", "sync index", True),
        ("chunks", "write index", False),
        ("records", "sync index", True),
        ("records", "write index", False),
        ("records", "create segment", True),
        ("records", "write segment", True),
        ("records", "sync segment", True),
    ],
)
async def test_two_faults_lose_nothing_and_revive_nothing(posix_box, monkeypatch, lane, other_step, drops_rows, fails):
    client = Client(posix_box.open())
    index, steps = posix_box.rows.index, set()
    faults = Faults(index, monkeypatch, lane, other_step, fails=fails, drops_rows=drops_rows)
    other_write = client.put_record if lane == "chunks" else client.put_twice
    for number in count(1):
        segment = await client.leave_dead_space()
        faults.hold(number)
        work = asyncio.create_task(client.work(segment))
        await until(lambda work=work: faults.held or work.done())
        if not faults.held:
            break
        steps.add(faults.held)
        other = asyncio.create_task(client.fail_and_retry(other_write))
        # The reopening may have to wait for the held step.
        await until(lambda other=other, faults=faults: other.done() or faults.is_reopening_blocked)
        faults.resume.set()
        await asyncio.gather(work, other)
        await client.compact(segment)
        await client.check(f"step {number}: {faults.held}")
    faults.hold(0)
    assert len(steps) == (8 if lane == "chunks" else 2)
    sums = await client.store.tree_sums("chunks", [0], LEAF_COUNT)
    client.store = await posix_box.reopen_without_trees()
    await client.check("after a restart")
    assert await client.store.tree_sums("chunks", [0], LEAF_COUNT) == sums


async def test_failed_copy_of_compaction_does_not_take_the_originals_with_it(posix_box, monkeypatch):
    client = Client(store := posix_box.open())
    index, segment = posix_box.rows.index, await client.leave_dead_space()
    (body,) = client.uploads.values()
    faults = Faults(index, monkeypatch, "chunks", "sync index", fails=True, drops_rows=False)
    faults.hold(3)
    move = asyncio.create_task(store.move_chunks([chunk_id_of(body)], segment))
    await until(lambda: faults.held == "sync segment")
    other = asyncio.create_task(client.fail_and_retry(client.put_record))
    await until(lambda: other.done() or faults.is_reopening_blocked)
    faults.resume.set()
    with pytest.raises(StoreError):
        await move
    await other
    await client.compact(segment)
    assert await store.read_chunk(chunk_id_of(body)) == body
