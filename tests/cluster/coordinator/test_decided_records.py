"""What a commit leaves in a record beside the contents: the date, the lineage, and the mark against old history."""

import pytest
from msgspec.structs import replace

from dynafs.cluster.coordinator.goal import Goal, keep
from dynafs.core.files import FileName
from dynafs.core.files.history.fields import History
from dynafs.core.files.version import NO_VERSIONS
from dynafs.core.files.write_condition import WriteCondition
from dynafs.core.wire.messages.records import PrepareRecord, StoreRecord
from dynafs.errors import Promised
from tests.support.scripted_nodes import (
    AVAILABLE,
    STRONG,
    TOMBSTONE,
    Line,
    acting_for,
    broken,
    client,
    draft,
    on_nodes,
    refused,
    text_of,
)

pytestmark = pytest.mark.everyday

DAY_S = 86_400


def writing(version):
    return lambda _: version


@on_nodes()
async def test_version_above_a_stamp_from_the_future_is_dated_in_the_present(nodes):
    committer = nodes["n1"].committer
    await nodes.have_clocks_accepted()
    writes = {
        "blind": lambda key: nodes.write(key, "new"),
        "sloppy": lambda key: nodes.write(key, "new", policy=AVAILABLE),
        "conditional": lambda key: committer.commit_if(key, draft("new"), WriteCondition(if_match="*"), STRONG),
        "stored again": lambda key: nodes.decider("n1").decide(Goal(key, STRONG, keep, needs_new_stamp=True)),
    }
    for name, write in writes.items():
        key = nodes.key()
        future = await nodes.plant(key, draft("old"), age_s=-DAY_S)
        await write(key)
        version = (await nodes["n1"].records.read(key, STRONG)).newest
        assert version.stamp > future, name
        assert version.modified_ms == pytest.approx(nodes["n1"].clock.wall_ms(), abs=1000), name


@on_nodes()
async def test_decision_voids_earlier_history_unless_it_is_a_plain_write_of_a_client(nodes):
    async def is_marked(current, judge, key=None):
        key = key or nodes.key()
        if current is not None:
            await nodes.plant(key, current)
        decision = await nodes.decider("n1").decide(Goal(key, STRONG, judge, needs_new_stamp=True))
        record = nodes.record(key, decision.stored_on[0])
        return record.context.get(NO_VERSIONS) == record.newest.stamp.time

    plain = draft("plain")
    head = draft("head", history=History(1, 1))
    assert not await is_marked(plain, keep)
    await nodes.bucket.switch()
    for current, judge, expected in (
        (plain, keep, True),
        (None, writing(TOMBSTONE), True),
        (head, writing(replace(TOMBSTONE, history=History(2))), True),
        (head, writing(replace(TOMBSTONE, history=History(2, 2, is_marker=True))), False),
        (head, keep, False),
        (plain, writing(TOMBSTONE), False),
        (None, writing(plain), False),
    ):
        assert await is_marked(current, judge) == expected, (current, judge(None))
    assert not await is_marked(plain, keep, FileName(".outcomes", "write").key)


@on_nodes()
async def test_offer_that_one_owner_has_is_completed_under_a_new_stamp_and_not_judged_again(nodes):
    judged = []

    def judge(newest):
        judged.append(text_of(newest))
        return draft("mine")

    key = nodes.key()
    old = await nodes.plant(key, draft("old"))
    goal = Goal(key, STRONG, judge)
    # The accept that completes the offer is refused once, too.
    refusals = [refused(Promised(1))] * 2
    with nodes.script(StoreRecord, n2=refusals, n3=refusals), nodes.script(PrepareRecord, n3=broken):
        decision = await nodes.decider("n1").decide(goal)
    (offered,) = goal.offered
    assert (decision.is_written, decision.record.stamps, judged) == (True, (offered,), ["old"])
    stored = [nodes.record(key, name).newest for name in decision.stored_on]
    assert [(text_of(one), one.lineage.below[-2:]) for one in stored] == [("mine", (offered, old))] * 2


@on_nodes()
async def test_version_of_a_request_stays_its_own_when_it_is_stored_again(nodes):
    for judge, is_upkeep in ((keep, False), (writing(draft("tidied")), True)):
        key = nodes.key()
        stamp = await nodes.plant(key, draft("own"))
        goal = Goal(key, STRONG, judge, needs_new_stamp=True)
        goal.is_upkeep = is_upkeep
        sender = client(Line("gone"), 20.0, own_times={stamp.time})
        with acting_for(sender):
            decision = await nodes.decider("n1").decide(goal)
        assert decision.record.newest.stamp.time in sender.own_times
