"""References against a plain model, for every pair of writes: a chunk stays exactly as long as it has a reference."""

import asyncio
from functools import reduce
from itertools import product
from operator import xor

import pytest

from dynafs.core.ring.keyspace import LEAF_COUNT
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import ChunkMissing
from dynafs.local.ports import Reference
from dynafs.local.ports.rows import GUESSED_MS
from tests.support.storage.machine import Machine, virtually

pytestmark = pytest.mark.everyday

LOW = b"1" * 16
HIGH = b"2" * 16
ALL = 10_000
KINDS = ("put", "repair", "confirm", "confirm listed", "confirm unreleased", "release", "guess", "drop", "drop spare")
WRITES = [*((kind, LOW) for kind in KINDS), ("put", HIGH), ("drop", HIGH)]
#: The writes that come before each pair.
STARTS = {
    "missing": [],
    "in use": [("put", LOW)],
    "guessed": [("put", LOW), ("guess", LOW)],
    "released": [("put", LOW), ("release", LOW)],
    "shared": [("put", LOW), ("put", HIGH), ("release", HIGH)],
}


class Chunk:
    """The model of one chunk.

    times: {upload id: the time of its reference}.
    seen: the same, as garbage collection has read it.
    """

    def __init__(self, writes):
        self.writes = writes
        self.body = repr(writes).encode()
        self.id = chunk_id_of(self.body)
        self.times = {}
        self.seen = {}
        self.queued = set()

    def reference(self, upload_id, since_ms):
        return Reference(self.id, upload_id, b"b\0file " + upload_id, since_ms)

    def send(self, store, kind, upload_id):
        """Make a write, and return its future."""
        seen = self.reference(upload_id, self.seen.get(upload_id, 0))
        match kind:
            case "put":
                return store.put_chunk(self.id, upload_id, seen.key, self.body)
            case "repair":
                return store.put_chunk(self.id, upload_id, seen.key, self.body, keeps_release=True)
            case "confirm":
                return store.confirm_reference(self.id, upload_id, seen.key)
            case "confirm listed":
                return store.confirm_reference(self.id, upload_id, seen.key, is_listed=True)
            case "confirm unreleased":
                return store.confirm_reference(self.id, upload_id, seen.key, keeps_release=True)
            case "release":
                return store.release_reference(self.id, upload_id)
            case "guess":
                return store.release_reference(self.id, upload_id, is_guess=True)
            case "drop":
                return store.drop_reference(seen)
        return store.drop_reference(seen, keeps_last=True)

    def expect(self, kind, upload_id, now_ms):
        """Apply a write to the model, and return the type of its outcome."""
        since_ms = self.times.get(upload_id)
        if kind.startswith("confirm") and not self.times:
            return ChunkMissing
        if kind in ("release", "guess"):
            released_ms = 0 if kind == "release" else GUESSED_MS
            if since_ms is not None and since_ms > released_ms:
                self.times[upload_id] = released_ms
                self.queued.add(upload_id)
        elif kind in ("drop", "drop spare"):
            if since_ms == self.seen.get(upload_id, 0) and (kind == "drop" or len(self.times) > 1):
                del self.times[upload_id]
                self.queued.discard(upload_id)
        elif kind not in ("repair", "confirm unreleased") or since_ms not in (0, GUESSED_MS):
            # An odd time says that a stored version has renewed the reference.
            self.times[upload_id] = now_ms - (kind == "confirm listed")
        return type(None)


async def commit(machine, chunks, steps):
    """Send these of each chunk's writes without waiting in between, so that they share a commit."""
    machine.now_ms += 1000
    writes = [(chunk, *chunk.writes[step]) for chunk in chunks for step in steps]
    futures = [chunk.send(machine.store, kind, upload_id) for chunk, kind, upload_id in writes]
    outcomes = await asyncio.gather(*futures, return_exceptions=True)
    for (chunk, kind, upload_id), outcome in zip(writes, outcomes, strict=True):
        assert type(outcome) is chunk.expect(kind, upload_id, machine.now_ms), chunk.writes


async def check_chunks(store, chunks):
    for chunk in chunks:
        references = [chunk.reference(*pair) for pair in sorted(chunk.times.items())]
        assert await store.references_to([chunk.id], ALL) == references, chunk.writes
        assert store.reference_of(chunk.id) == next(iter(references), None), chunk.writes
        assert store.chunk_state(chunk.id) == ("present" if references else "missing"), chunk.writes
        assert not references or await store.read_chunk(chunk.id) == chunk.body, chunk.writes


async def check_totals(store, chunks):
    stored = [chunk for chunk in chunks if chunk.times]
    queued = sorted(chunk.id + upload_id for chunk in chunks for upload_id in chunk.queued)
    assert [entry.row for entry in await store.scan_queue(b"", ALL)] == queued
    assert store.deleted_bytes() == sum(len(chunk.body) for chunk in stored if not any(chunk.times.values()))
    segments = await store.segment_usage()
    assert sum(usage.chunks for usage in segments) == len(stored)
    assert sum(usage.stored_bytes for usage in segments) == sum(len(chunk.body) for chunk in stored)
    root = reduce(xor, (int.from_bytes(chunk.id[-16:]) for chunk in stored))
    assert await store.tree_sums("chunks", [0], LEAF_COUNT) == [root.to_bytes(16)]


@pytest.mark.parametrize("start", STARTS.values(), ids=STARTS)
@pytest.mark.parametrize("commits", [[[-2, -1]], [[-2], [-1]]], ids=["one commit", "two commits"])
@virtually
async def test_every_pair_of_writes_has_the_effect_of_the_model(start, commits):
    machine = Machine()
    assert await machine.store.count_chunks(ALL)
    chunks = [Chunk([*start, *pair]) for pair in product(WRITES, repeat=2)]
    await commit(machine, chunks, range(len(start)))
    for chunk in chunks:
        chunk.seen = dict(chunk.times)
    for steps in commits:
        await commit(machine, chunks, steps)
    await check_chunks(machine.store, chunks)
    await check_totals(machine.store, chunks)


@virtually
async def test_totals_that_are_counted_page_by_page_include_the_writes_in_between():
    machine = Machine()
    chunks = [Chunk([*STARTS["released"], write]) for write in WRITES]
    chunks += [Chunk([("put", LOW), ("put", HIGH), write]) for write in WRITES]
    await commit(machine, chunks, [0, 1])
    for chunk in chunks:
        chunk.seen = dict(chunk.times)

    store = machine.restart()
    assert not await store.count_chunks(len(chunks) // 2)
    assert not await store.count_deleted(len(chunks) // 4)
    await commit(machine, chunks, [2])
    while not (await store.count_chunks(2) and await store.count_deleted(2)):
        pass
    await check_totals(store, chunks)


@virtually
async def test_new_chunk_that_is_dropped_in_its_own_commit_is_not_stored():
    machine = Machine()
    chunk = Chunk([("put", LOW), ("drop", LOW)])
    chunk.seen = {LOW: machine.now_ms + 1000}
    await commit(machine, [chunk], [0, 1])
    assert (machine.store.chunk_state(chunk.id), machine.store.segment_sizes()) == ("missing", {})
