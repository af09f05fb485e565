"""Conditional writes: each is judged by the current version, and is reported as written only if it took effect."""

import asyncio
from functools import partial
from itertools import product

import pytest

from dynafs.cluster.coordinator.conditional_write import Turns
from dynafs.cluster.coordinator.forwarding import Receipt
from dynafs.core.files.write_condition import IF_ABSENT, WriteCondition
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.wire.messages.records import CommitIf, PrepareRecord, ReadRecord, StoreRecord
from dynafs.errors import NotFound, OutcomeUnknown, Overloaded, PreconditionFailed, Promised, WriteQuorumLost
from tests.support.scripted_nodes import (
    DELETED,
    OWNERS,
    STRONG,
    TOMBSTONE,
    broken,
    draft,
    each,
    followed,
    lost_write,
    on_nodes,
    once,
    outcome_of,
    preceded,
    refused,
    subsets,
    text_of,
)

pytestmark = pytest.mark.everyday


def if_match(text):
    return WriteCondition(if_match=f'"{text}"')


async def write_if(nodes, key, text, condition, through="n1", policy=STRONG, **options):
    """Return the text of the version in the receipt, or the error."""
    version = TOMBSTONE if text == DELETED else draft(text)
    outcome = await outcome_of(nodes[through].committer.commit_if(key, version, condition, policy, **options))
    if not isinstance(outcome, Receipt):
        return outcome
    assert len(outcome.stored_on) >= policy.w
    return text_of(outcome.version)


@on_nodes(nodes=4)
async def test_write_takes_effect_exactly_if_the_current_version_meets_its_condition(nodes):
    cases = [
        # current version, condition, draft, error
        (None, IF_ABSENT, "new", None),
        (DELETED, IF_ABSENT, "new", None),
        ("old", IF_ABSENT, "new", PreconditionFailed),
        ("old", if_match("old"), "new", None),
        ("old", if_match("old"), DELETED, None),
        ("old", if_match("stale"), "new", PreconditionFailed),
        ("old", if_match("stale"), DELETED, PreconditionFailed),
        (DELETED, if_match("stale"), "new", PreconditionFailed),
        (None, if_match("old"), "new", PreconditionFailed),
        (None, WriteCondition(), DELETED, NotFound),
        (DELETED, WriteCondition(), DELETED, NotFound),
    ]
    for (current, condition, text, error), through in product(cases, ("n1", "n2", "n4")):
        key = nodes.key()
        if current is not None:
            # The replica of n1 would give another answer.
            await nodes.plant(key, draft("stale"), "n1", age_s=20)
            await nodes.plant(key, TOMBSTONE if current == DELETED else draft(current), "n2", "n3")
        outcome = await write_if(nodes, key, text, condition, through)
        case = (current, condition, text, through)
        assert outcome == text if error is None else type(outcome) is error, case
        assert await nodes.read(key, "n3") == (text if error is None else current), case


@on_nodes(nodes=4)
async def test_of_competing_writes_with_one_condition_exactly_one_succeeds(nodes):
    for entries in (["n1"] * 6, ["n1", "n2", "n3", "n4"], ["n4", "n4", "n2", "n2"]):
        key = nodes.key()
        writes = [write_if(nodes, key, f"v{number}", IF_ABSENT, through) for number, through in enumerate(entries)]
        outcomes = await asyncio.gather(*writes)
        assert [one for one in outcomes if not isinstance(one, PreconditionFailed)] == [await nodes.read(key)], entries


@on_nodes(nodes=4)
async def test_node_without_a_replica_hands_a_preempted_write_to_an_owner_at_once(nodes):
    with nodes.script(PrepareRecord, by="n4", **each(OWNERS, [refused(Promised(1))])):
        assert await write_if(nodes, nodes.key(), "new", IF_ABSENT, "n4") == "new"
    assert nodes.asked(CommitIf) == ["n1"]


@on_nodes()
async def test_waiting_writes_share_a_version_only_if_it_was_found_after_they_began(nodes):
    key = nodes.key()
    await nodes.plant(key, draft("old"))
    await asyncio.gather(*(write_if(nodes, key, "new", IF_ABSENT) for _ in range(6)))
    assert len(nodes.calls(ReadRecord)) <= 4
    assert not nodes.calls(PrepareRecord)

    other = nodes.key()
    queue = [("x", if_match("none")), ("a", IF_ABSENT), ("b", if_match("a"))]
    _, *written = await asyncio.gather(*(write_if(nodes, other, *write) for write in queue))
    assert written == ["a", "b"]

    waiting = []

    async def overwrite_and_queue():
        await nodes.write(key, "newer", "n3")
        waiting.append(asyncio.create_task(write_if(nodes, key, "new", if_match("newer"))))
        await asyncio.sleep(0.001)

    with nodes.script(ReadRecord, by="n1", **each(["n2", "n3"], followed(once(overwrite_and_queue)))):
        assert isinstance(await write_if(nodes, key, "new", IF_ABSENT), PreconditionFailed)
        assert await waiting[0] == "new"


@on_nodes()
async def test_lost_promises_mean_not_written_and_lost_accepts_an_unknown_outcome(nodes):
    for (r, w, promises), failing in product([(2, 2, 2), (1, 3, 3), (3, 1, 3)], subsets(OWNERS)):
        for kind, needed, lost in ((PrepareRecord, promises, "not_written"), (StoreRecord, w, "unknown")):
            key = nodes.key()
            with nodes.script(kind, **each(failing, broken)):
                outcome = await write_if(nodes, key, "new", IF_ABSENT, policy=QuorumPolicy(3, r, w))
            case = (r, w, failing, kind)
            if len(OWNERS) - len(failing) >= needed:
                assert (outcome, nodes.held(key).count("new") >= w) == ("new", True), case
            else:
                assert lost_write(outcome) == lost, case
                assert set(outcome.failures.values()) == {"store_failed"}, case
                assert bool(nodes.calls(StoreRecord)) == (lost == "unknown"), case
    with nodes.script(ReadRecord, n2=broken, n3=broken):
        assert lost_write(await write_if(nodes, nodes.key(), "new", if_match("old"))) == "not_written"


@on_nodes()
async def test_write_between_promise_and_accept_is_never_replaced(nodes):
    async def race(rival, delayed_at):
        key = nodes.key()
        await nodes.plant(key, draft("old"))
        fates = each(delayed_at, [preceded(once(partial(rival, key)))])
        unread = nodes.script(ReadRecord, by="n2", n3=broken)
        with nodes.script(StoreRecord, by="n1", **fates), unread:
            outcome = await write_if(nodes, key, "mine", if_match("old"))
        assert await nodes.read(key) == "rival"
        return outcome

    def conditional(expected):
        async def rival(key):
            await asyncio.sleep(0.01)
            assert await write_if(nodes, key, "rival", if_match(expected), "n2", is_forwarded=True) == "rival"

        return rival

    assert isinstance(await race(conditional("old"), OWNERS), PreconditionFailed)
    # The rival has read the version at n1, and has built on it.
    assert await race(conditional("mine"), ["n2", "n3"]) == "mine"
    # A blind write hides whether it did.
    assert isinstance(await race(lambda key: nodes.write(key, "rival", "n2"), OWNERS), OutcomeUnknown)


@on_nodes()
async def test_condition_fails_on_a_version_of_one_owner_only_once_a_quorum_has_it(nodes):
    key = nodes.key()
    await nodes.plant(key, draft("old"), age_s=20)
    await nodes.plant(key, draft("unacknowledged"), "n2")
    with nodes.script(PrepareRecord, n3=broken):
        with nodes.script(StoreRecord, n1=broken, n2=broken, n3=broken):
            assert isinstance(await write_if(nodes, key, "new", if_match("old")), WriteQuorumLost)
        assert isinstance(await write_if(nodes, key, "new", if_match("old")), PreconditionFailed)
    assert nodes.held(key).count("unacknowledged") >= 2


@on_nodes()
async def test_early_check_of_a_condition_goes_by_a_quorum_and_writes_nothing_new(nodes):
    key = nodes.key()
    await nodes.plant(key, draft("old"), "n2", "n3")
    await nodes["n1"].committer.check_condition(key, if_match("old"), STRONG)
    with pytest.raises(PreconditionFailed):
        await nodes["n1"].committer.check_condition(key, IF_ABSENT, STRONG)
    assert not nodes.calls(PrepareRecord)


async def test_write_that_does_not_get_its_turn_is_refused_and_leaves_the_queue_intact():
    turns = Turns()
    async with turns.take(1):
        with pytest.raises(Overloaded):
            async with turns.take(0):
                pass
        assert turns.lock.locked()
    assert not turns.lock.locked()


def test_found_version_answers_only_requests_that_began_before_the_search():
    turns = Turns()
    assert not turns.answers(0.0)
    turns.note(None, since_s=5.0)
    assert [turns.answers(started_s) for started_s in (4.9, 5.0, 5.1)] == [True, False, False]
