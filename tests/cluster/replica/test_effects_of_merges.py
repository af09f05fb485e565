"""What a merge does besides storing a record, and which records it takes from whom."""

import asyncio

import pytest

from dynafs.core.files.history.fields import History
from dynafs.core.files.history.locks import Lock
from dynafs.core.wire.records import encode_record
from dynafs.errors import ClockSkewed, Promised, RequestInvalid, RingOutdated, StoreFull
from dynafs.local.ports import Hint
from tests.support.simulated.replicas import OK, UPLOAD, at, chunked_file, file, on_nodes, outcome_of_call, record

pytestmark = pytest.mark.everyday


def revision(tick, **history):
    """Return a head with the version that was created at tick 10."""
    return record(file(at(tick), upload_id=UPLOAD, history=History(at(tick).time, at(10).time, **history)))


@on_nodes(1)
async def test_copy_that_a_promise_blocks_gets_the_promise_settled(replica):
    key = replica.new_key()
    await replica.prepare(key, at(30))
    sent = record(file(at(20)))
    assert await replica.copy(key, sent) == Promised
    await asyncio.sleep(3 * replica.services.cluster.limits.request_s)
    assert replica.held(key).newest.stamp > at(30)


@on_nodes(1)
async def test_stamp_of_a_stored_record_is_checked_and_shows_the_time_that_was_reached(replica):
    services = replica.services
    ahead = encode_record(record(file(replica.stamp_in(3600))))
    assert outcome_of_call(services.record_service.merge_record, replica.new_key(), ahead) == ClockSkewed

    replica.world.sleep(days=1)
    stamp = replica.stamp_in(0)
    await replica.copy(replica.new_key(), record(file(stamp)))
    assert services.stamps.above_stored() == stamp.time + 1
    replica.node.clock.offset_ms = -3_600_000
    assert services.last_run.reached_ms() >= stamp.wall_ms


@on_nodes(2)
async def test_lock_is_restored_in_a_fallbacks_copy_but_a_quorum_may_lift_it(replica):
    await replica.services.forked_heads.expect(is_on=True)
    for hint_for, legal_hold in [("n2", True), ("", None)]:
        key = await replica.holding(revision(10, lock=Lock(legal_hold=True)))
        assert await replica.write(key, revision(20), hint_for=hint_for) == OK
        assert replica.held(key).newest.lock.legal_hold == legal_hold
        assert bool(replica.store.stored_hint(Hint("n2", key))) == bool(hint_for)


@on_nodes(1)
async def test_full_disk_takes_a_rewritten_head_and_a_write_that_was_overtaken(replica):
    """Neither brings new contents, and the removal of a version depends on both."""
    head = await replica.holding(revision(10))
    overwritten = await replica.holding(record(file(at(20)), seen=[at(10)]))
    await replica.fill_disk("hard")
    assert await replica.write(replica.new_key(), revision(20)) == StoreFull
    assert await replica.write(head, revision(20)) == OK
    await replica.fill_disk("reserve")
    assert await replica.write(overwritten, record(chunked_file(at(10), UPLOAD, bytes(32)))) == OK
    assert await replica.store.ended_uploads.among([UPLOAD])


@on_nodes(2, n=1, founders=1)
async def test_node_outside_the_ring_cannot_bring_back_what_may_have_been_deleted(replica):
    replica.world.sleep(days=1)
    await replica.services.disk.note_reaped(replica.stamp_in(-3600).wall_ms)
    old, young = (record(file(replica.stamp_in(-age_s))) for age_s in (7200, 0))
    for sender, sent, expected in [
        ("n2", old, RingOutdated),
        ("n2", young, OK),
        ("n2", record(file(young.newest.stamp, size_bytes=2)), RequestInvalid),
        ("n1", old, OK),
    ]:
        key = replica.new_key()
        assert await replica.copy(key, sent, sender) == expected, sender
        assert (replica.held(key) == sent) == (expected == OK)
