"""Stamps from the future: which of them a replica accepts, and how a node stamps after its clock was wrong."""

import asyncio

from dynafs.cluster.coordinator.shared_ceilings import RENEWED_MS
from dynafs.core.files import FileName
from dynafs.core.files.history.fields import History
from dynafs.core.wire.messages.records import ConfirmRecords, ReadClock, ReadRecord, ReadSummary, ReplaceRecord
from dynafs.errors import ClockSkewed, NewerStored, Promised, RingOutdated
from dynafs.sim.environment.clock import EPOCH_MS
from tests.support.overtaking import overtake_reply
from tests.support.simulated.replicas import OK, at, file, on_nodes, outcome, record, tombstone

SKEW_S = 60
HOUR_S = 3600


@on_nodes(2)
async def test_future_stamp_is_refused_only_while_the_clock_of_its_sender_is_ahead(replica):
    for sender_ahead_s, stamp_ahead_s, expected in [
        (HOUR_S, SKEW_S - 1, OK),
        (HOUR_S, SKEW_S + 1, ClockSkewed),
        (0, HOUR_S, OK),
    ]:
        replica.peer("n2").node.clock.offset_ms = 1000 * sender_ahead_s
        key = replica.new_key()
        stamp = replica.stamp_in(stamp_ahead_s)
        assert await replica.prepare(key, stamp, sender="n2") == expected
        assert await replica.write(key, record(file(stamp)), sender="n2") == expected
        assert replica.held(key).stamps == ((stamp,) if expected == OK else ())


@on_nodes(2)
async def test_future_stamp_passes_if_it_is_the_nodes_own_or_no_later_than_the_record(replica):
    replica.peer("n2").node.clock.offset_ms = 1000 * HOUR_S
    key = replica.new_key()
    stamp = replica.stamp_in(HOUR_S)
    assert await replica.write(key, record(file(stamp))) == OK
    assert await replica.write(key, record(file(stamp._replace(actor="z"))), sender="n2") == OK
    assert await replica.write(key, record(file(stamp._replace(time=stamp.time + 1))), sender="n2") == ClockSkewed


@on_nodes(1)
async def test_read_before_a_write_tells_a_coordinator_that_its_clock_is_ahead(replica):
    key = replica.new_key()
    for ahead_s, expected in [(SKEW_S - 1, OK), (SKEW_S + 1, ClockSkewed)]:
        stamp = replica.stamp_in(ahead_s)
        assert await replica.outcome(ReadRecord(key, wall_ms=stamp.wall_ms)) == expected
        assert await replica.outcome(ReadSummary(key, stamp.wall_ms, 1)) == expected
        assert await replica.outcome(ConfirmRecords(stamp.wall_ms, 1), []) == expected
        found = await replica.outcome(ReplaceRecord(key, ring_version=1), record(tombstone(stamp)))
        assert found == (NewerStored if expected == OK else ClockSkewed)


@on_nodes(2)
async def test_write_is_checked_again_after_the_senders_clock_was_read(replica):
    key = await replica.holding(record(file(at(10))))
    sent = record(tombstone(replica.stamp_in(HOUR_S)), seen=[at(10)])
    request = ReplaceRecord(key, ring_version=1, replaces=at(10))
    overtake_reply(replica.services, ReadClock, lambda: replica.holding(record(file(at(20))), key))
    assert await replica.outcome(request, sent, sender="n2") != OK
    assert replica.held(key).stamps == (at(20),)

    async def change_ring():
        replica.see_ring(version=2)

    overtake_reply(replica.services, ReadClock, change_ring)
    assert await replica.write(key, sent, sender="n2") == RingOutdated


@on_nodes(2)
async def test_future_stamp_counts_for_no_quorum_until_the_clock_has_passed_a_lost_disks_promises(replica):
    await replica.roll_back(lost_before=replica.stamp_in(5).time)
    await replica.services.disk.complete()
    stamp = replica.stamp_in(HOUR_S)
    sent = record(file(stamp))
    assert await replica.copy(replica.new_key(), sent) == OK
    assert await replica.write(replica.new_key(), sent, hint_for="n2") == OK
    for expected in (Promised, OK):
        assert await replica.prepare(replica.new_key(), stamp) == expected
        assert await replica.write(replica.new_key(), sent) == expected
        await asyncio.sleep(5)


@on_nodes(3)
async def test_stamps_grow_across_power_cuts_and_a_clock_that_goes_back(replica):
    issued = []
    for offset_ms in (0, -2000, -30_000):
        replica.node.clock.offset_ms = offset_ms
        issued += [await replica.services.stamps.next(above=0) for _ in range(2)]
        assert replica.services.stamps.peek() > issued[-1].time
        await replica.restart()
    assert issued == sorted(set(issued))


@on_nodes(1)
async def test_stamp_above_a_future_one_is_new_and_leaves_other_objects_in_the_present(replica):
    future = replica.stamp_in(HOUR_S).time
    end_of_span = future | (1 << 36) - 1
    issued = []
    for _ in range(2):
        stamps = replica.services.stamps
        for above in (future, future, end_of_span - 1, end_of_span - 1):
            issued.append(await stamps.next(above))
            assert above < issued[-1].time < stamps.wrong_time_max
        assert (await stamps.next(above=0)).time < replica.stamp_in(SKEW_S).time
        await replica.restart()
    assert len(set(issued)) == len(issued)


@on_nodes(1)
async def test_only_an_unversioned_file_with_a_future_stamp_is_dated_now(replica):
    stamps = replica.services.stamps
    ahead = await stamps.next(replica.stamp_in(HOUR_S).time)
    key = replica.new_key()
    assert stamps.dated(key, file(ahead), ahead, 0).modified_ms == replica.node.clock.wall_ms()
    for other_key, draft in [
        (key, file(at(10))),
        (key, tombstone(ahead)),
        (key, file(ahead, history=History())),
        (FileName.of_bucket("demo").key, file(ahead)),
    ]:
        assert stamps.dated(other_key, draft, draft.stamp, 0) == draft

    replica.node.clock.offset_ms = -EPOCH_MS
    assert stamps.dated(key, file(ahead), ahead, 0).modified_ms >= EPOCH_MS


@on_nodes(1)
async def test_corrected_clock_stamps_in_the_present_again_under_a_new_name(replica):
    names = set()
    for _ in range(2):
        replica.node.clock.offset_ms = 1000 * HOUR_S // 2
        wrong = await replica.services.stamps.next(above=0)
        replica.node.clock.offset_ms = 0
        right = await asyncio.gather(*(replica.services.stamps.next(above=0) for _ in range(2)))
        await replica.restart()
        right.append(await replica.services.stamps.next(above=0))
        assert len(set(right)) == 3
        assert max(right).time < replica.stamp_in(SKEW_S).time < wrong.time < replica.services.stamps.wrong_time_max
        assert names.isdisjoint(stamp.actor for stamp in right)
        assert wrong.actor not in {stamp.actor for stamp in right}
        names |= {wrong.actor, right[0].actor}


@on_nodes(2)
async def test_node_whose_own_clock_has_gone_back_does_not_follow_it(replica):
    stamps = replica.services.stamps
    before = await stamps.next(above=0)
    replica.node.clock.offset_ms = -1000 * HOUR_S
    after = await stamps.next(above=0)
    assert after > before
    assert after.actor == before.actor
    assert await outcome(stamps.next(above=after.time)) == ClockSkewed


@on_nodes(3)
async def test_node_is_ready_to_stamp_unless_a_slow_disk_has_to_raise_its_ceiling(replica):
    stamps = replica.services.stamps
    await asyncio.sleep(RENEWED_MS / 1000 + 5)
    replica.stall_disk(1)
    probe = asyncio.create_task(stamps.probe_disk())
    assert not await stamps.is_ready_within(0.5)
    assert not probe.done()
    assert await stamps.is_ready_within(1)

    await stamps.next(above=0)
    await asyncio.sleep(0.1)
    replica.stall_disk(1)
    async with asyncio.timeout(0.01):
        assert await stamps.is_ready_within(0.5)
        await stamps.probe_disk()
