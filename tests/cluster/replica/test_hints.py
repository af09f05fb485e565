"""The hints that a fallback stores with the writes for another node."""

import asyncio

import pytest

from dynafs.api.operating.jobs import JobStatus
from dynafs.cluster.replica.hints import HINT_SIZE_BYTES, HintBook
from dynafs.core.files.history.fields import History
from dynafs.core.wire.messages.batches import AcceptWrites
from dynafs.core.wire.messages.chunks import StoreChunk, StoreHint
from dynafs.core.wire.messages.records import CountHints, StoreWrites
from dynafs.core.wire.records import encode_record
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import ChunkMissing, HintsFull, RequestInvalid
from dynafs.local.ports import Hint
from tests.support.simulated.replicas import OK, UPLOAD, at, file, on_nodes, outcome_of_call, record

pytestmark = pytest.mark.everyday

SENT = record(file(at(20)), seen=[at(10)])
BODY = b"body"
CHUNK = chunk_id_of(BODY)


def book_of(replica, size_bytes_max=1 << 20):
    status = JobStatus("handoff")
    return HintBook(replica.services.cluster, replica.store, replica.node.clock, size_bytes_max, status), status


@on_nodes(2)
async def test_every_write_for_another_node_leaves_a_hint_whatever_the_fallback_has(replica):
    head = record(file(at(5), history=History(at(5).time, at(5).time)))
    for held in (None, SENT, record(file(at(10))), record(file(at(15))), record(file(at(30)), seen=[at(20)]), head):
        for is_counted in (False, True):
            key = await replica.holding(held)
            assert await replica.write(key, SENT, hint_for="n2", is_counted=is_counted) == OK
            assert replica.store.stored_hint(Hint("n2", key)).is_counted == is_counted, held

    for kind in (StoreWrites, AcceptWrites):
        key = replica.new_key()
        await replica.ask(kind(1, "n2", is_counted=True), [(key, encode_record(SENT))])
        assert replica.store.stored_hint(Hint("n2", key)).is_counted

    key = replica.new_key()
    replica.store.put_record(key, encode_record(SENT))
    await replica.write(key, SENT, hint_for="n2")
    assert replica.store.stored_hint(Hint("n2", key))


@on_nodes(3)
async def test_hints_of_chunks_are_counted_for_each_target(replica):
    key, other_key = replica.new_key(), replica.new_key()
    assert await replica.outcome(StoreHint("n3", key, CHUNK, UPLOAD)) == ChunkMissing
    for target in ("n1", "stranger"):
        assert await replica.outcome(StoreChunk(CHUNK, UPLOAD, key, target), BODY) == RequestInvalid

    times_ms = []
    for request, body in [
        (StoreChunk(CHUNK, UPLOAD, other_key, "n2", is_counted=True), BODY),
        (StoreChunk(CHUNK, b"v" * 16, key, "n2"), BODY),
        (StoreHint("n3", key, CHUNK, UPLOAD), b""),
    ]:
        times_ms.append(replica.node.clock.wall_ms())
        await replica.ask(request, body)
        await asyncio.sleep(0.1)
    assert replica.store.stored_hint(Hint("n2", other_key, CHUNK, UPLOAD)).is_counted

    size_bytes = HINT_SIZE_BYTES + len(BODY)
    counts = {"n2": (2, 2 * size_bytes, times_ms[0]), "n3": (1, HINT_SIZE_BYTES, times_ms[2])}
    assert (await replica.ask(CountHints())).message.targets == counts
    assert (await replica.ask(CountHints(other_key))).message.targets == {"n2": (1, size_bytes, times_ms[0])}
    book, _ = book_of(replica)
    assert [await book.has_hints_for(target.__eq__) for target in ("n1", "n2", "n3")] == [False, True, True]


@on_nodes(2)
async def test_hints_are_admitted_up_to_their_limit_until_a_recount_finds_room(replica):
    book, status = book_of(replica, size_bytes_max=2 * HINT_SIZE_BYTES + 100)

    def admit(size_bytes):
        return outcome_of_call(book.admit, Hint("n2", b"key", size_bytes=size_bytes))

    assert [admit(60), admit(41), admit(40), admit(0)] == [OK, HintsFull, OK, HintsFull]
    assert status.queued == 2
    book.recount(1, HINT_SIZE_BYTES)
    assert [admit(101), admit(100)] == [HintsFull, OK]
    for queued in (1, 0, 0):
        book.note_removed()
        assert status.queued == queued


@on_nodes(1)
async def test_hint_that_is_being_written_keeps_its_data_and_outdates_the_stored_one(replica):
    book, _ = book_of(replica)
    hint = Hint("n2", replica.new_key(), since_ms=1)
    assert not book.has_hint(hint, ["n2", "n3"])
    await replica.store.put_hint(hint)
    assert [book.has_hint(hint, owners) for owners in (["n3", "n2"], ["n3"])] == [True, False]
    assert [book.is_current(one) for one in (hint, hint._replace(since_ms=2))] == [True, False]

    writes = [book.track(hint._replace(target="n4"), replica.world.loop.create_future()) for _ in range(2)]
    assert not book.has_hint(hint._replace(key=b"other"), ["n3"])
    for write in writes:
        assert book.has_hint(hint, ["n3"])
        assert not book.is_current(hint)
        write.set_result(None)
        await asyncio.sleep(0)
    assert not book.has_hint(hint, ["n3"])
    assert book.is_current(hint)
