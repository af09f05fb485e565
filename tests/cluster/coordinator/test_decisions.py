"""The Paxos proposer: its attempts, what it concludes from earlier offers, and the promises that it clears."""

import asyncio
from itertools import product

import msgspec
import pytest

from dynafs.cluster.coordinator.decision import ATTEMPTS_MAX
from dynafs.cluster.coordinator.goal import Goal, keep
from dynafs.cluster.coordinator.rounds import is_split, promise_in, promised_time
from dynafs.cluster.replica.promises import NONE
from dynafs.core.causality import Stamp
from dynafs.core.causality.lineage import Lineage
from dynafs.core.files import Record
from dynafs.core.files.version import EMPTY
from dynafs.core.quorum import WriteFold
from dynafs.core.wire.messages.records import PrepareRecord, StoreRecord
from dynafs.core.wire.records import encode_record
from dynafs.errors import OutcomeUnknown, Overloaded, PeerRefused, PeerTimeout, Promised
from tests.support.scripted_nodes import (
    DELETED,
    OWNERS,
    STRONG,
    TIMEOUT_S,
    broken,
    delayed,
    draft,
    each,
    lost_write,
    on_nodes,
    outcome_of,
    refused,
    settle,
    silent,
    text_of,
    timed,
)

pytestmark = pytest.mark.everyday

PROMISED = refused(Promised(1))


def at(time):
    return Stamp(time, "a")


def lineage(*times, is_cut=False):
    return Lineage(tuple(map(at, times)), at(times[-1]), is_cut)


@pytest.mark.parametrize(
    ("found", "is_blind", "unread", "expected"),
    [
        (lineage(30, 20, 5), False, (), 20),
        (lineage(30, 10), False, (), 10),
        (lineage(30, 5), False, (), None),
        (lineage(30, 5), True, (), None),
        (lineage(15), False, (), OutcomeUnknown),
        (lineage(15), True, (), "overwritten 10"),
        (lineage(15), True, (10,), OutcomeUnknown),
        (lineage(25), True, (10,), "overwritten 20"),
        (lineage(25), True, (10, 20), OutcomeUnknown),
        (lineage(30, 25, is_cut=True), True, (), OutcomeUnknown),
    ],
)
def test_lineage_shows_which_of_the_offers_at_10_and_20_took_effect(found, is_blind, unread, expected):
    goal = Goal(b"key", STRONG, keep, is_blind=is_blind)
    assert goal.effective_offer(found) is None
    for time in (10, 20):
        goal.offer(draft("mine", at(time)), is_unread=time in unread)
    assert goal.above == 20
    if expected is OutcomeUnknown:
        with pytest.raises(OutcomeUnknown):
            goal.effective_offer(found)
    else:
        offer = goal.effective_offer(found)
        time = offer and offer.stamp.time
        assert (f"overwritten {time}" if goal.is_overwritten else time) == expected


def test_round_is_split_when_promises_to_others_complete_its_quorum():
    for replies in product(("ack", Promised.code, "peer_timeout", None), repeat=3):
        tally = WriteFold(2, OWNERS)
        for node, reply in zip(OWNERS, replies, strict=True):
            if reply == "ack":
                tally.add_ack(node)
            elif reply is not None:
                tally.add_failure(node, reply)
        answered = [reply for reply in replies if reply in ("ack", Promised.code)]
        assert is_split(tally) == (Promised.code in answered and len(answered) >= 2), replies


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (Promised(7, is_assumed=True), (7, True)),
        (PeerRefused("n2", Promised.code, "", {"promised": 7}), (7, False)),
        (PeerRefused("n2", Promised.code, "", {"promised": 7, "is_assumed": True}), (7, True)),
        (PeerRefused("n2", Promised.code, "", {"promised": -7}), (0, False)),
        (PeerRefused("n2", Promised.code, "", {"promised": "7", "is_assumed": "yes"}), (0, False)),
        (PeerRefused("n2", "store_failed", "", {"promised": 7, "is_assumed": True}), (0, False)),
        (PeerTimeout("n2", 1), (0, False)),
    ],
)
def test_only_a_well_formed_refusal_reports_a_promise(error, expected):
    assert (promised_time(error), promise_in(error).is_assumed) == expected


@on_nodes()
async def test_version_that_stays_is_stored_again_only_if_a_quorum_lacks_it_or_a_new_stamp_is_needed(nodes):
    for holders, needs_new_stamp in product([OWNERS, ("n1",), ("n2",)], (False, True)):
        key = nodes.key()
        stamp = await nodes.plant(key, draft("old"), *holders)
        with nodes.script(PrepareRecord, n3=broken):
            decision = await nodes.decider("n1").decide(Goal(key, STRONG, keep, needs_new_stamp=needs_new_stamp))
        version = decision.record.newest
        assert (text_of(version), decision.is_written, len(decision.stored_on) >= 2) == ("old", False, True)
        assert all(nodes.record(key, name).newest == version for name in decision.stored_on)
        assert (version.stamp == stamp) == (holders == OWNERS and not needs_new_stamp)
        assert version.stamp == stamp or version.lineage == Lineage((stamp,), stamp)
    assert (await nodes.decider("n1").decide(Goal(nodes.key(), STRONG, keep)))[:2] == (EMPTY, False)


@on_nodes()
async def test_offer_that_is_given_up_is_superseded_so_that_it_cannot_take_effect_later(nodes):
    async def offer_once(key):
        drafts = [draft("mine")]
        goal = Goal(key, STRONG, lambda _: drafts.pop() if drafts else None)
        with nodes.script(StoreRecord, **each(OWNERS, [PROMISED])):
            return await outcome_of(nodes.decider("n1").decide(goal)), goal

    key = nodes.key()
    await nodes.plant(key, draft("old"))
    decision, goal = await offer_once(key)
    assert (text_of(decision.record.newest), decision.is_written) == ("old", False)
    assert all(nodes.record(key, name).newest.stamp > max(goal.offered) for name in decision.stored_on)

    outcome, _ = await offer_once(nodes.key())
    assert isinstance(outcome, OutcomeUnknown)


@on_nodes()
async def test_next_attempt_exceeds_the_promises_that_refused_the_last(nodes):
    key = nodes.key()
    promised = await nodes.promise(key, *OWNERS, age_s=-20)
    decision = await nodes.decider("n1").decide(Goal(key, STRONG, lambda _: draft("new")))
    assert (decision.is_written, decision.record.newest.stamp > promised) == (True, True)
    assert nodes.asked(PrepareRecord).count("n1") == 2


@on_nodes()
async def test_attempts_end_at_their_limit_at_the_deadline_or_when_the_goal_gives_up(nodes):
    async def attempts(kind, fate, *, gives_up=False):
        goal = Goal(nodes.key(), STRONG, lambda _: draft("new"))
        goal.gives_up = gives_up
        with nodes.script(kind, **each(OWNERS, fate)):
            outcome = await outcome_of(nodes.decider("n1").decide(goal))
        return nodes.asked(PrepareRecord).count("n1"), lost_write(outcome)

    assert await attempts(PrepareRecord, PROMISED) == (ATTEMPTS_MAX, "not_written")
    assert await attempts(PrepareRecord, PROMISED, gives_up=True) == (1, "not_written")
    assert await attempts(PrepareRecord, delayed(TIMEOUT_S * 0.6, PROMISED)) == (2, "not_written")
    assert await attempts(PrepareRecord, broken) == (1, "not_written")
    assert await attempts(StoreRecord, PROMISED, gives_up=True) == (ATTEMPTS_MAX, "unknown")


@on_nodes()
async def test_error_after_an_offer_leaves_the_outcome_unknown(nodes):
    def judge(_):
        if not drafts:
            raise Overloaded("no second look")
        return drafts.pop()

    drafts = [draft("mine")]
    with nodes.script(StoreRecord, **each(OWNERS, [PROMISED])):
        outcome = await outcome_of(nodes.decider("n1").decide(Goal(nodes.key(), STRONG, judge)))
    assert (lost_write(outcome), outcome.failures) == ("unknown", {"n1": "overloaded"})
    with pytest.raises(Overloaded):
        await nodes.decider("n1").decide(Goal(nodes.key(), STRONG, judge))


@on_nodes()
async def test_prepare_spares_an_owner_and_waits_for_no_silent_one(nodes):
    async def prepare():
        decision, took_s = await timed(nodes.decider("n1").decide(Goal(nodes.key(), STRONG, keep)))
        assert took_s < 0.5
        await asyncio.sleep(0.02)
        return decision

    await prepare()
    await prepare()
    first, second = nodes.asked(PrepareRecord)
    (spared,) = set(OWNERS) - {first, second}
    with nodes.script(PrepareRecord, **{second: silent}):
        assert sorted((await prepare()).stored_on) == [first, spared]
    with nodes.script(PrepareRecord, **{second: silent, spared: [PROMISED]}):
        assert sorted((await prepare()).stored_on) == [first, spared]


@on_nodes()
async def test_change_gives_way_to_a_recent_promise_of_another_node_until_its_version_arrives(nodes):
    async def wait_s(age_s, used_after_s=None):
        key = nodes.key()
        promised = await nodes.promise(key, "n1", age_s=age_s)
        if used_after_s is not None:
            record = encode_record(Record.of({}, [draft("rival", promised)]))
            asyncio.get_running_loop().call_later(used_after_s, nodes.world.nodes["n1"].store.put_record, key, record)
        goal = Goal(key, STRONG, keep)
        goal.gives_way = True
        return (await timed(nodes.decider("n1").decide(goal)))[1]

    assert await wait_s(0) == pytest.approx(0.5, abs=0.05)
    assert await wait_s(0, used_after_s=0.2) == pytest.approx(0.2, abs=0.05)
    assert await wait_s(1) < 0.05


@on_nodes()
async def test_object_is_contended_during_a_decision_and_shortly_after_one_by_another_node(nodes):
    def decided(stamp, *below):
        return draft("new", stamp, lineage=Lineage(below, NONE))

    own = nodes.stamp(1, nodes["n1"].stamps.actor)
    recent = nodes.stamp(9)
    old = nodes.stamp(11)
    for promised, newest, expected in (
        (NONE, None, False),
        (old, None, False),
        (own, None, True),
        (own, draft("blind", old), True),
        (own, decided(own, old), False),
        (own, decided(own, recent), True),
        (recent, draft("blind", own), True),
        (NONE, decided(recent), True),
        (NONE, draft("blind", recent), False),
    ):
        assert nodes.decider("n1").is_contended(promised, newest) == expected, (promised, newest)


@on_nodes()
async def test_unused_promise_is_cleared_with_the_newest_version_of_any_owner_or_else_a_tombstone(nodes):
    keys = {holders: nodes.key() for holders in [(), ("n2",), ("n3",), ("n2", "n3")]}
    promised = {}
    for holders, key in keys.items():
        if holders:
            await nodes.plant(key, draft("old"), *holders)
        promised[key] = await nodes.promise(key, "n1")
        nodes.promised_records("n1").free_later(key)
    await asyncio.sleep(TIMEOUT_S - 0.5)
    assert not nodes.calls(PrepareRecord)
    await asyncio.sleep(1)
    for holders, key in keys.items():
        assert nodes.held(key) == ["old" if holders else DELETED] * 3, holders
        assert nodes.record(key, "n1").newest.stamp > promised[key]


@on_nodes()
async def test_promise_from_a_wrong_clock_is_exceeded_although_a_quorum_knows_nothing_of_it(nodes):
    key = nodes.key()
    await nodes.plant(key, draft("old"))
    promised = nodes.stamp(age_s=-86_400)
    await nodes.world.nodes["n1"].store.put_promise(key, msgspec.msgpack.encode(promised))
    decision = await nodes.decider("n1").decide(Goal(key, STRONG, keep, needs_new_stamp=True))
    assert decision.record.newest.stamp > promised
    await settle()
    assert nodes.record(key, "n1").newest == decision.record.newest
