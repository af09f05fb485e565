"""Chunks that no version lists, although no delete has released them: when they go, and when they raise the alarm."""

import asyncio

import pytest

from dynafs.background.garbage_collection.backstop import ORPHAN_GRACE_S
from dynafs.background.garbage_collection.orphans import Kind, mark_of
from dynafs.core.wire.messages.reclaim import ControlReclaim
from tests.support.simulated.collection import (
    body_owned_by,
    collect,
    collect_twice,
    commit,
    current,
    is_present,
    pass_time,
    queue,
    reference,
)
from tests.support.simulated.replicas import at, on_nodes, record, tombstone
from tests.support.world_steps import block

pytestmark = pytest.mark.everyday

AGE_S = 60


async def vanished(replica, size_bytes=100):
    """Return the old reference of a version that was stored, and of which no record is left."""
    one = await reference(replica, "listed", body=replica.node.clock.random_bytes(size_bytes))
    pass_time(replica, AGE_S + 1)
    return one


async def in_use(replica, size_bytes):
    await commit(await reference(replica, body=replica.node.clock.random_bytes(size_bytes)), replica)


async def shared(replica):
    """Return a guessed reference to a chunk that the version of another upload lists."""
    body = replica.node.clock.random_bytes(16)
    await commit(await reference(replica, body=body), *map(replica.peer, replica.world.names))
    return await reference(replica, "guessed", body=body)


async def collect_after(replica, seconds):
    pass_time(replica, seconds)
    await collect(replica)


def is_alarming(replica):
    return replica.services.collector.backstop.tally.is_alarming


@on_nodes(2)
async def test_orphan_is_explained_by_a_record_or_a_later_reaping_on_any_member(replica):
    peer = replica.peer("n2")
    kinds = {await reference(replica, "listed"): Kind.EXPLAINED}
    await peer.services.disk.note_reaped(next(iter(kinds)).since_ms)
    await asyncio.sleep(0.01)
    kinds[await vanished(replica, 1000)] = Kind.VANISHED
    kinds[await reference(replica, "young")] = Kind.EXPLAINED
    kinds[await reference(replica, "guessed")] = Kind.FOUND
    for holder, state in [(replica, "listed"), (peer, "listed"), (peer, "guessed")]:
        key = await holder.holding(record(tombstone(at(10))), replica.new_key())
        kinds[await reference(replica, state, key=key)] = Kind.EXPLAINED
    kinds[await shared(replica)] = Kind.SHARED
    pass_time(replica, AGE_S + 1)
    await collect_twice(replica)
    entries = await queue(replica)
    assert {one: mark_of(entries[one.upload_id]).kind for one in kinds} == kinds
    assert replica.services.collector.backstop.tally.chunks == len(kinds) - 1


@on_nodes(1)
async def test_orphan_waits_for_a_week_from_its_own_mark_and_a_shared_chunks_reference_does_not(replica):
    backstop = replica.services.collector.backstop
    first, needless = await reference(replica, "guessed"), await shared(replica)
    await collect_twice(replica)
    assert (current(replica, needless), is_present(replica, needless)) == (None, True)
    assert backstop.is_orphan((await queue(replica))[first.upload_id])

    second = await reference(replica, "guessed")
    await collect_twice(replica)
    assert ORPHAN_GRACE_S - 1 < backstop.report().left_s <= ORPHAN_GRACE_S
    apart_s = replica.services.cluster.limits.unreleased_grace_s
    for seconds, present in [
        (ORPHAN_GRACE_S - apart_s - 2, [True, True]),
        (2, [False, True]),
        (apart_s, [False, False]),
    ]:
        await collect_after(replica, seconds)
        assert [is_present(replica, one) for one in (first, second)] == present
    assert (backstop.tally.chunks, backstop.has_unchecked) == (0, False)


@on_nodes(1)
async def test_week_of_an_orphan_outlasts_restarts_and_ignores_the_date(replica):
    orphan = await reference(replica, "guessed")
    await collect_twice(replica)
    await collect_after(replica, ORPHAN_GRACE_S - 100)
    await replica.restart()
    assert replica.services.collector.backstop.tally.chunks == 1
    replica.world.sleep(days=8)
    await collect(replica)
    assert is_present(replica, orphan)
    await collect_after(replica, 100)
    assert not is_present(replica, orphan)


@on_nodes(2, n=1)
async def test_orphan_that_other_nodes_own_needs_no_week_unless_orphans_are_held(replica):
    own, extra = [await reference(replica, "guessed", body=body_owned_by(replica, name)) for name in ("n1", "n2")]
    obstacle = block(replica.bucket, ControlReclaim, "n2")
    await collect_twice(replica)
    assert is_present(replica, extra)
    obstacle.lift()
    await collect(replica)
    assert [is_present(replica, one) for one in (own, extra)] == [True, False]


@on_nodes(1)
async def test_few_vanished_objects_raise_no_alarm(replica):
    await in_use(replica, 10_000)
    orphan = await vanished(replica)
    await collect_twice(replica)
    assert not is_alarming(replica)
    await collect_after(replica, ORPHAN_GRACE_S)
    assert not is_present(replica, orphan)


@on_nodes(1)
async def test_alarm_holds_all_orphans_until_most_of_the_records_return(replica):
    large, medium = await vanished(replica, 700), await vanished(replica, 400)
    small, needless = await vanished(replica), await shared(replica)
    await collect_twice(replica)
    await collect_after(replica, 2 * ORPHAN_GRACE_S)
    assert is_alarming(replica)

    # Neither new data, which lowers their share, nor a minority of the records ends it.
    await in_use(replica, 40_000)
    await commit(medium, replica)
    await collect(replica)
    assert is_alarming(replica)
    assert all(current(replica, one) for one in (large, medium, small, needless))

    await commit(large, replica)
    await collect(replica)
    assert not is_alarming(replica)
    await collect_after(replica, ORPHAN_GRACE_S - 2)
    assert is_present(replica, small)
    await collect_after(replica, 2)
    assert [is_present(replica, one) for one in (large, medium, small)] == [True, True, False]


@on_nodes(1)
async def test_operator_gives_up_only_the_orphans_that_the_preview_has_shown(replica):
    backstop = replica.services.collector.backstop
    shown, needless = await vanished(replica), await shared(replica)
    await collect_twice(replica)
    previewed_s = backstop.tally.latest_s
    later = await vanished(replica)
    await collect_twice(replica)
    backstop.given_up_s = previewed_s
    await collect(replica)
    assert [bool(current(replica, one)) for one in (shown, needless, later)] == [False, True, True]


@on_nodes(1)
async def test_accepted_loss_ends_the_alarm_and_explains_no_later_orphans(replica):
    await vanished(replica)
    await collect_twice(replica)
    replica.services.rollbacks.note_loss("the index is old")
    assert replica.services.collector.backstop.report().lacks_records
    replica.world.accept_losses()
    await collect(replica)
    assert not is_alarming(replica)
    assert not replica.services.collector.backstop.report().lacks_records

    await vanished(replica, 1000)
    await collect_twice(replica)
    assert is_alarming(replica)


@on_nodes(2)
async def test_orphans_are_reviewed_when_a_member_has_restarted(replica):
    """It may have its real disk back."""
    peer = replica.peer("n2")
    orphan = await vanished(replica)
    await collect_twice(replica)
    await commit(orphan, peer)
    for _ in range(2):
        await collect(replica, is_routine=True)
    assert is_alarming(replica)

    await peer.restart()
    await asyncio.sleep(10)  # the pause after the last scan
    for _ in range(2):
        await collect(replica, is_routine=True)
    await asyncio.sleep(replica.services.cluster.limits.scan_notice_s / 2)
    await collect(replica, is_routine=True)
    assert not is_alarming(replica)
