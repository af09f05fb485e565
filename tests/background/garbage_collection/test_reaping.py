"""Which of the proposed tombstones an owner removes."""

import pytest

from dynafs.cluster.coordinator.backdated_delete import ACTOR as BACKDATING_ACTOR
from dynafs.core.files.history.fields import History
from dynafs.core.files.history.upkeep import PERMANENT
from dynafs.core.ring import file_hash
from dynafs.core.ring.transition import Step
from dynafs.core.wire.messages.records import ReapRecords
from dynafs.core.wire.records import encode_record, record_digest
from tests.support.overtaking import overtake
from tests.support.simulated.replicas import OK, OUT, RETURNING, file, on_nodes, record, tombstone

pytestmark = pytest.mark.everyday

GRACE_S = 700


def aged(replica, age_s, actor="a"):
    return replica.stamp_in(-age_s)._replace(actor=actor)


async def propose(replica, *keys):
    await replica.ask(ReapRecords(), [(key, record_digest(replica.store.read_record(key))) for key in keys])


@on_nodes(1)
async def test_only_plain_tombstones_go_when_they_and_their_promises_are_older_than_the_grace(replica):
    replica.world.sleep(days=1)
    older, old, young = aged(replica, GRACE_S + 9, "b"), aged(replica, GRACE_S + 1), aged(replica, GRACE_S - 2, "c")
    cases = {
        "old": ([tombstone(old)], None, True),
        "two old ones": ([tombstone(old), tombstone(older)], None, True),
        "old promise": ([tombstone(older)], old, True),
        "young promise": ([tombstone(old)], young, False),
        "young": ([tombstone(young)], None, False),
        "young sibling": ([tombstone(old), tombstone(young)], None, False),
        "file": ([file(old)], None, False),
        "file as a sibling": ([tombstone(old), file(older)], None, False),
        "delete marker": ([tombstone(old, history=History(is_marker=True))], None, False),
        "permanent": ([tombstone(old, metadata={PERMANENT: "1"})], None, False),
        "backdated": ([tombstone(old._replace(actor=BACKDATING_ACTOR))], None, False),
        "no versions": ([], None, False),
    }
    keys = {}
    for case, (versions, promise, _) in cases.items():
        keys[case] = await replica.holding(record(*versions, seen=[older]))
        assert promise is None or await replica.prepare(keys[case], promise) == OK
    await propose(replica, *keys.values())
    for case, (_, promise, goes) in cases.items():
        assert bool(replica.store.read_record(keys[case])) != goes, case
        assert bool(replica.store.promise(keys[case])) == (promise is young), case
    assert replica.services.disk.reaped_ms == old.wall_ms


@on_nodes(1)
async def test_tombstone_stays_unless_it_is_the_proposed_record_and_no_write_is_pending(replica):
    old = record(tombstone(aged(replica, GRACE_S + 9)))
    other = record(tombstone(aged(replica, GRACE_S + 1)))
    differing, overwritten = await replica.holding(other), await replica.holding(old)
    replica.stall_disk(0.1)
    pending = replica.store.put_record(overwritten, encode_record(other))
    await replica.ask(ReapRecords(), [(key, record_digest(encode_record(old))) for key in (differing, overwritten)])
    await pending
    assert [replica.held(key) for key in (differing, overwritten)] == [other, other]


@on_nodes(1)
async def test_write_or_promise_that_arrives_while_the_time_is_recorded_keeps_the_record(replica):
    replica.world.sleep(days=1)
    written, promised, untouched = [
        await replica.holding(record(tombstone(aged(replica, 2 * GRACE_S)))) for _ in range(3)
    ]

    async def meanwhile():
        await replica.write(written, record(file(aged(replica, 0))))
        await replica.prepare(promised, aged(replica, GRACE_S + 1))

    overtake(replica.services.disk, "note_reaped", meanwhile)
    await propose(replica, written, promised, untouched)
    assert [bool(replica.store.read_record(key)) for key in (written, promised, untouched)] == [True, True, False]


@on_nodes(1)
async def test_jump_of_the_clock_does_not_age_a_tombstone(replica):
    key = await replica.holding(record(tombstone(aged(replica, 0))))
    replica.node.clock.offset_ms = 2 * 3_600_000
    await propose(replica, key)
    assert replica.store.read_record(key)


@on_nodes(2)
async def test_only_the_first_owner_proposes_and_only_under_a_stable_ring_without_absences(replica):
    peer = replica.peer("n2")
    keys = [replica.new_key() for _ in range(8)]
    old = record(tombstone(aged(replica, GRACE_S + 1)))
    for key in keys:
        await replica.holding(old, key)
        await peer.holding(old, key)
    for changes in (
        {"away": {"n2": OUT}},
        {"away": {"n2": RETURNING}},
        {"step": Step.MOVING, "next_ring": replica.services.ring},
    ):
        replica.see_ring(**changes)
        assert await replica.services.reaper.reap(keys) == 0, changes
        replica.see_ring(away={}, step=Step.STABLE, next_ring=None)

    others = [key for key in keys if replica.world.owners(file_hash(key))[0] == "n2"]
    assert 0 < await replica.services.reaper.reap(keys) == len(keys) - len(others) < len(keys)
    for owner in (replica, peer):
        assert list(filter(owner.store.read_record, keys)) == others
