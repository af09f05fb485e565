"""Unconditional writes: when they take one round, and that each takes effect once, above all earlier ones."""

import asyncio
from functools import partial
from itertools import combinations, product

import pytest

from dynafs.cluster.coordinator.blind_write import as_blind
from dynafs.core.causality import Stamp
from dynafs.core.causality.lineage import Lineage
from dynafs.core.files.write_condition import IF_ABSENT
from dynafs.core.wire.messages.records import PrepareRecord, ReadRecord, ReplaceRecord, StoreRecord
from dynafs.errors import ClockSkewed, NewerStored, Promised, ReadQuorumLost, Replaced, RingOutdated
from tests.support.overtaking import precede
from tests.support.scripted_nodes import (
    AVAILABLE,
    OWNERS,
    STRONG,
    broken,
    delayed,
    draft,
    each,
    followed,
    lost_write,
    on_nodes,
    once,
    outcome_of,
    refused,
    served,
    text_of,
)

pytestmark = pytest.mark.everyday


def rounds_of(nodes):
    """Return how the last write has ended: in "one" round, in "two", or by "paxos"."""
    if nodes.calls(PrepareRecord):
        return "paxos"
    return "two" if nodes.calls(ReadRecord) else "one"


@on_nodes()
async def test_write_skips_its_read_only_with_least_majorities_of_steady_owners_and_a_quiet_object(nodes):
    async def rounds(policy=STRONG, age_s=10.0):
        key = nodes.key()
        old = await nodes.plant(key, draft("old"), age_s=age_s)
        receipt = await nodes.write(key, "new", policy=policy)
        found = rounds_of(nodes)
        assert nodes.record(key, receipt.stored_on[0]).context == {"other": old.time} | dict(
            [receipt.version.stamp[::-1]]
        )
        assert await nodes.read(key, "n2") == "new"
        return found

    await nodes.have_clocks_accepted()
    assert await rounds() == "one"
    assert await rounds(age_s=1.1) == "one"
    assert await rounds(age_s=0.9) == "two"
    assert await rounds(STRONG.asking(w=3)) == "two"
    assert await rounds(STRONG.asking(r=3)) == "two"

    nodes.world.nodes["n1"].clock.offset_ms += 2000
    assert [await rounds(), await rounds()] == ["two", "one"]

    nodes["n1"].cluster.membership.note_draining(frozenset({"n3"}))
    assert await rounds() == "two"
    nodes["n1"].cluster.membership.note_draining(frozenset())
    assert await rounds() == "one"


@on_nodes()
async def test_write_reads_first_while_an_owner_is_down(nodes):
    await nodes.have_clocks_accepted()
    key = nodes.key()
    assert nodes["n1"].committer.begin_context(key, STRONG) is None
    await nodes.stop("n3")
    await nodes.write(key, "new")
    assert rounds_of(nodes) == "two"
    assert await nodes["n1"].committer.begin_context(key, STRONG) == nodes.record(key, "n1").context


@on_nodes(nodes=4)
async def test_write_wins_over_an_acknowledged_version_from_a_clock_that_is_ahead(nodes):
    await nodes.have_clocks_accepted()
    cases = product(combinations(OWNERS, 2), ("n1", "n4"), (STRONG, AVAILABLE))
    for number, (holders, through, policy) in enumerate(cases):
        key = nodes.key()
        # Ever further ahead, since the node's hybrid clock has followed the earlier cases.
        ahead = await nodes.plant(key, draft("ahead"), *holders, age_s=-2 - number)
        receipt = await nodes.write(key, "new", through, policy)
        assert receipt.version.stamp > ahead, (holders, through)
        await asyncio.sleep(0.02)
        assert [nodes.record(key, name).versions for name in OWNERS] == [(receipt.version,)] * 3, (holders, through)


@on_nodes()
async def test_refused_write_in_one_round_starts_again_only_if_no_client_can_have_read_it(nodes):
    newer = refused(NewerStored())
    await nodes.have_clocks_accepted()
    for second, third, expected in (
        (newer, served, "one"),
        (newer, newer, "two"),
        (newer, refused(Replaced()), "paxos"),
        (newer, broken, "paxos"),
        (refused(Replaced()), broken, "paxos"),
        (refused(Promised(1)), broken, "paxos"),
        (refused(RingOutdated("newer")), broken, "paxos"),
    ):
        key = nodes.key()
        with nodes.script(StoreRecord, n2=[second], n3=[third]):
            receipt = await nodes.write(key, "new")
        assert (rounds_of(nodes), text_of(receipt.version)) == (expected, "new")
        assert nodes.held(key).count("new") >= 2

    with nodes.script(StoreRecord, n2=broken, n3=broken):
        assert lost_write(await outcome_of(nodes.write(nodes.key(), "new"))) == "unknown"
    assert rounds_of(nodes) == "one"


@on_nodes()
async def test_write_that_a_later_one_hides_is_never_repeated_and_succeeds_only_if_it_had_read(nodes):
    async def write_hidden(policy):
        key = nodes.key()
        overwrite = once(lambda: nodes.plant(key, draft("later"), age_s=-1))
        with nodes.script(StoreRecord, **each(OWNERS, [followed(overwrite, refused(Promised(1)))])):
            outcome = await outcome_of(nodes.write(key, "new", policy=policy))
        assert await nodes.read(key) == "later"
        await asyncio.sleep(2)
        return outcome

    await nodes.have_clocks_accepted()
    assert lost_write(await write_hidden(STRONG)) == "unknown"
    assert text_of((await write_hidden(STRONG.asking(r=3))).version) == "new"


@on_nodes(one_round_writes=False)
async def test_write_that_meets_promises_is_stored_above_them(nodes):
    await nodes.have_clocks_accepted()
    await nodes.write(nodes.key(), "new")
    assert rounds_of(nodes) == "two"
    key = nodes.key()
    promised = await nodes.promise(key, *OWNERS)
    receipt = await nodes.write(key, "new")
    assert (rounds_of(nodes), receipt.version.stamp > promised) == ("paxos", True)
    assert await nodes.read(key, "n3") == "new"


@on_nodes()
async def test_node_whose_clock_is_refused_has_it_checked_before_its_next_stamp(nodes):
    await nodes.have_clocks_accepted()
    with nodes.script(StoreRecord, n2=refused(ClockSkewed(2, 1)), n3=delayed(0.01)):
        await nodes.write(nodes.key(), "new")
    await nodes.write(nodes.key(), "new")
    assert rounds_of(nodes) == "two"

    key = nodes.key()
    committer = nodes["n1"].committer
    _, context = await committer.read_to_replace(key, STRONG)
    nodes.world.nodes["n1"].clock.offset_ms += 3_600_000
    for known in (context, None):
        assert lost_write(await outcome_of(committer.commit(key, draft("new"), STRONG, known))) == "not_written"
    assert lost_write(await outcome_of(committer.commit_if(key, draft("new"), IF_ABSENT, STRONG))) == "not_written"
    assert not nodes.calls(StoreRecord) + nodes.calls(PrepareRecord)
    with pytest.raises(ReadQuorumLost):
        await committer.checked_wall_ms(key, STRONG)


@on_nodes()
async def test_clock_that_jumps_while_a_stamp_is_made_is_checked_before_any_promise(nodes):
    async def jump():
        nodes.world.nodes["n1"].clock.offset_ms += 3_600_000

    await nodes.have_clocks_accepted()
    precede(nodes["n1"].stamps, "next", jump)
    outcome = await outcome_of(nodes["n1"].committer.commit_if(nodes.key(), draft("new"), IF_ABSENT, STRONG))
    assert (lost_write(outcome), nodes.calls(PrepareRecord)) == ("not_written", [])


@on_nodes()
async def test_write_and_delete_take_two_rounds_if_an_owner_stops_while_their_stamp_is_made(nodes):
    await nodes.have_clocks_accepted()
    key = nodes.key()
    await nodes.plant(key, draft("old"))
    stopped = once(partial(nodes.stop, "n3"))
    precede(nodes["n1"].stamps, "next", stopped)
    precede(nodes["n2"].stamps, "next", stopped)
    deleting = nodes["n2"].committer.quick_deleter.delete(key, STRONG, bytes(16))
    deleted, _ = await asyncio.gather(deleting, nodes.write(nodes.key(), "new"))
    assert (deleted, nodes.calls(ReplaceRecord)) == (None, [])
    assert not any(call.request.is_newest for call in nodes.calls(StoreRecord))


def test_blind_write_of_a_copied_version_drops_its_lineage():
    copied = draft("copy", lineage=Lineage((Stamp(1, "a"),), Stamp(1, "a")))
    assert as_blind(copied, Stamp(2, "b")) == draft("copy", Stamp(2, "b"))
