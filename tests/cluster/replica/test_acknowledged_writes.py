"""When a replica acknowledges a record, and what it has stored by then."""

import asyncio
from itertools import permutations

import pytest

from dynafs.core.wire.messages.records import ReplaceRecord, StoreWrites
from dynafs.core.wire.records import encode_record
from dynafs.errors import NewerStored, Promised, Replaced, RequestInvalid, StoreFull
from tests.support.simulated.replicas import OK, at, chunked_file, file, on_nodes, record, tombstone, upload

pytestmark = pytest.mark.everyday

FIRST = record(file(at(10)))
SECOND = record(file(at(20)), seen=[at(10)])
CONCURRENT = record(file(at(15)))


@on_nodes(1)
async def test_writes_in_flight_merge_to_the_same_record_in_any_order(replica):
    for keeps_both, ticks in [(False, [20]), (True, [20, 15])]:
        first, concurrent, second = (file(at(tick), keeps_both=keeps_both) for tick in (10, 15, 20))
        for order in permutations([record(first), record(concurrent), record(second, seen=[at(10)])]):
            key = replica.new_key()
            assert await asyncio.gather(*(replica.write(key, sent) for sent in order)) == [OK] * 3
            assert replica.held(key).stamps == tuple(map(at, ticks)), order
            assert replica.held(key).context == record(seen=map(at, (10, 15, 20))).context, order


@on_nodes(1)
async def test_no_reply_relies_on_a_record_before_that_is_durable(replica):
    """A power cut could otherwise undo what the coordinator was told."""
    for sent, fields, expected in [
        (SECOND, {}, OK),
        (FIRST, {}, OK),
        (FIRST, {"is_newest": True}, Replaced),
        (CONCURRENT, {"is_newest": True}, NewerStored),
    ]:
        key = replica.new_key()
        replica.stall_disk(0.1)
        replica.store.put_record(key, encode_record(SECOND))
        assert await replica.write(key, sent, **fields) == expected
        assert replica.held(key) == SECOND

        operations = replica.node.disk.operations
        assert await replica.write(key, sent, **fields) == expected
        assert replica.node.disk.operations == operations


@on_nodes(1)
async def test_replace_needs_the_expected_version_to_be_durable_and_the_only_one(replica):
    sent = record(tombstone(at(30)), seen=[at(20)])
    siblings = record(file(at(20), keeps_both=True), file(at(15), keeps_both=True))
    for durable, pending, expected in [
        (SECOND, None, OK),
        (sent, None, OK),
        (SECOND, sent, OK),
        (None, None, NewerStored),
        (FIRST, None, NewerStored),
        (siblings, None, NewerStored),
        (FIRST, SECOND, NewerStored),
        (SECOND, record(file(at(25)), seen=[at(20)]), NewerStored),
        (record(file(at(40))), None, NewerStored),
        (record(file(at(40)), seen=[at(30)]), None, Replaced),
    ]:
        key = await replica.holding(durable)
        if pending:
            replica.store.put_record(key, encode_record(pending))
        found = await replica.outcome(ReplaceRecord(key, ring_version=1, replaces=at(20)), sent)
        assert found == expected, (durable, pending)
        await asyncio.sleep(0 if found == OK else 0.05)
        assert (replica.held(key).stamps == (at(30),)) == (found == OK), (durable, pending)


@on_nodes(1)
async def test_batch_fails_with_any_of_its_writes_but_stores_the_others(replica):
    for refused in (None, 0, 1, 2):
        keys = [replica.new_key() for _ in range(3)]
        if refused is not None:
            await replica.prepare(keys[refused], at(30))
        found = await replica.outcome(StoreWrites(1), [(key, encode_record(FIRST)) for key in keys])
        assert found == (OK if refused is None else Promised)
        assert [replica.held(key) == FIRST for key in keys] == [number != refused for number in range(3)]


@on_nodes(1)
async def test_batch_is_not_acknowledged_if_the_disk_fails_to_store_it(replica):
    replica.node.platter.is_full = True
    assert await replica.outcome(StoreWrites(1), [(replica.new_key(), encode_record(FIRST))]) == StoreFull


@on_nodes(1)
async def test_upload_ends_exactly_if_its_version_is_replaced(replica):
    """The end is recorded, and the chunks are released. A late repair is no news of an end."""
    cases = [
        ("overwritten", "old", "successor", replica.write, {"old"}),
        ("loses to a concurrent write", "old", "rival", replica.write, {"old"}),
        ("arrives after a concurrent write", "rival", "old", replica.copy, {"old"}),
        ("arrives after its successor", "successor", "old", replica.write, {"old"}),
        ("is repaired after its successor", "successor", "old", replica.copy, set()),
        ("is repeated", "old", "old", replica.write, set()),
        ("is tagged", "old", "tagged", replica.write, set()),
        ("gets a sibling", "old", "sibling", replica.write, set()),
    ]
    for number, (case, held, sent, send, expected) in enumerate(cases):
        key = replica.new_key()
        uploads = {"old": upload(2 * number + 1), "new": upload(2 * number + 2)}
        chunks = {name: await replica.with_chunk(one, key, one) for name, one in uploads.items()}
        old, new = ((uploads[name], chunks[name]) for name in uploads)
        records = {
            "old": record(chunked_file(at(10), *old)),
            "successor": record(chunked_file(at(20), *new), seen=[at(10)]),
            "rival": record(chunked_file(at(20), *new)),
            "tagged": record(chunked_file(at(20), *old), seen=[at(10)]),
            "sibling": record(chunked_file(at(20), *new, keeps_both=True)),
        }
        await replica.holding(records[held], key)
        assert await send(key, records[sent]) == OK
        await asyncio.sleep(0.5)
        released = {name for name in uploads if replica.store.reference(chunks[name], uploads[name]).is_released}
        assert released == expected, case
        assert await replica.store.ended_uploads.among(list(uploads.values())) == set(map(uploads.get, expected)), case


@on_nodes(1)
async def test_record_that_no_client_could_read_is_refused(replica):
    key = replica.new_key()
    assert await replica.write(key, record(file(at(10), size_bytes=2))) == RequestInvalid
    assert not replica.store.latest_record(key)


@on_nodes(1)
async def test_bulk_copy_adopts_only_sound_records_that_need_no_merge(replica):
    new, other, existing, promised, invalid, damaged, empty = (replica.new_key() for _ in range(7))
    await replica.holding(SECOND, existing)
    await replica.prepare(promised, at(30))
    ahead = record(file(replica.stamp_in(10)))
    adopted = [(new, encode_record(ahead)), (other, encode_record(FIRST))]
    left = [
        (new, encode_record(SECOND)),
        (existing, encode_record(FIRST)),
        (promised, encode_record(FIRST)),
        (invalid, encode_record(record(file(at(10), size_bytes=2)))),
        (damaged, b"\1rot"),
        (empty, b""),
    ]
    adopt = replica.services.record_service.adopt
    stored, rest = adopt(adopted + left, {existing})
    await stored
    assert rest == left
    assert [replica.held(key) for key in (new, other, existing)] == [ahead, FIRST, SECOND]
    assert replica.services.stamps.above_stored() == ahead.time_max + 1
    assert adopt(left[1:], {existing}) == (None, left[1:])

    await replica.fill_disk("soft")
    unseen = [(replica.new_key(), encode_record(FIRST))]
    assert adopt(unseen, set()) == (None, unseen)
