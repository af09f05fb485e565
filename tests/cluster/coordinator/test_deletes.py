"""Deletes in one round and in batches: they write a tombstone only where a single delete in two rounds would."""

import asyncio
from itertools import product

import msgspec

from dynafs.cluster.coordinator.forwarding import Receipt
from dynafs.core.causality import Stamp
from dynafs.core.files import Record, Version, VersionKind
from dynafs.core.files.history.fields import History
from dynafs.core.wire.messages.records import ConfirmRecords, ReadRecord, ReplaceRecord, StoreRecord, StoreWrites
from dynafs.core.wire.records import decode_record
from dynafs.errors import (
    ClockSkewed,
    NewerStored,
    NotFound,
    Overloaded,
    Promised,
    Replaced,
    ReplicaIncomplete,
    RingBehind,
    RingOutdated,
    WriteQuorumLost,
)
from tests.support.scripted_nodes import (
    AVAILABLE,
    DELETED,
    OWNERS,
    STRONG,
    TOMBSTONE,
    Line,
    acting_for,
    broken,
    client,
    delayed,
    draft,
    each,
    followed,
    lost_write,
    on_nodes,
    once,
    outcome_of,
    refused,
    reply_lost,
    served,
    subsets,
    unsent,
)


async def stored_keys(nodes, count):
    keys = [nodes.key() for _ in range(count)]
    for key in keys:
        await nodes.plant(key, draft("old"))
    return keys


async def delete_quickly(nodes, key, through="n1", policy=STRONG):
    outcome = await outcome_of(nodes[through].committer.quick_deleter.delete(key, policy, b"d" * 16))
    if isinstance(outcome, Receipt):
        assert len(outcome.stored_on) >= 2
        assert all(nodes.record(key, name).newest == outcome.version for name in outcome.stored_on)
    await asyncio.sleep(0.05)
    return outcome


async def delete_batch(nodes, keys, policy=STRONG, **options):
    """Return the type of the outcome for each key, or None if it is left to a single delete."""
    deleter = nodes["n1"].committer.batch_deleter
    (batch,) = deleter.batches(keys, policy)
    outcomes = await deleter.delete(batch, **options)
    await asyncio.sleep(0.05)
    return [type(outcomes[key]) if key in outcomes else None for key in keys]


@on_nodes()
async def test_quick_delete_succeeds_if_a_quorum_had_the_object_and_nothing_above_the_tombstone(nodes):
    await nodes.have_clocks_accepted()
    for version, age_s, holders, is_deleted in (
        (draft("old"), 10, (), True),
        (draft("newer"), 5, ("n3",), True),
        (draft("newer"), 5, ("n2", "n3"), True),
        (TOMBSTONE, 5, ("n2", "n3"), False),
        (draft("ahead"), -5, ("n2", "n3"), False),
    ):
        (key,) = await stored_keys(nodes, 1)
        if holders:
            await nodes.plant(key, version, *holders, age_s=age_s)
        outcome = await delete_quickly(nodes, key)
        stored = [nodes.record(key, name).newest.upload_id == b"d" * 16 for name in OWNERS]
        assert (type(outcome), stored) == (Receipt if is_deleted else type(None), [is_deleted] * 3), (version, holders)
        if not holders:
            assert (nodes.asked(ReplaceRecord), nodes.asked(StoreRecord)) == (["n2", "n3"], ["n1"])


@on_nodes(nodes=4)
async def test_quick_tombstone_goes_to_the_owners_of_its_key_with_the_ring_version_and_keeps_siblings(nodes):
    await nodes.have_clocks_accepted()
    for owners, keeps_both in ((("n1", "n2", "n4"), True), (OWNERS, False)):
        key = nodes.key(owners)
        await nodes.plant(key, draft("old", keeps_both=keeps_both))
        assert (await delete_quickly(nodes, key)).version.keeps_both == keeps_both
        offers = {call.node: call.request.ring_version for call in nodes.calls(ReplaceRecord)}
        assert offers == dict.fromkeys(owners[1:], nodes["n1"].cluster.view.version)


@on_nodes()
async def test_version_with_the_very_time_of_the_tombstone_does_not_justify_it(nodes):
    await nodes.have_clocks_accepted()
    (key,) = await stored_keys(nodes, 1)

    async def after_a_rival(call):
        stamp = Stamp(decode_record(call.body).time_max, "rival")
        await nodes.plant_record(key, Record.of(nodes.record(key, "n1").context, [draft("rival", stamp)]), call.node)
        return await refused(NewerStored())(call)

    others = OWNERS[1:]
    with (
        nodes.script(ReplaceRecord, **each(others, after_a_rival)),
        nodes.script(ReadRecord, **each(others, delayed(0.02))),
    ):
        assert await delete_quickly(nodes, key) is None
    assert await nodes.read(key) == "rival"


@on_nodes()
async def test_unjustified_delete_starts_again_only_if_no_owner_can_have_stored_it(nodes):
    await nodes.have_clocks_accepted()
    refusals = [NewerStored(), Promised(1), ClockSkewed(2, 1), ReplicaIncomplete([]), RingBehind(""), RingOutdated("")]
    not_stored = [unsent, *map(refused, refusals)]
    for fate in [*not_stored, reply_lost, broken, refused(Replaced())]:
        (key,) = await stored_keys(nodes, 1)
        with nodes.script(ReadRecord, n2=broken, n3=broken), nodes.script(ReplaceRecord, n2=unsent, n3=fate):
            outcome = await delete_quickly(nodes, key)
        assert outcome is None if fate in not_stored else lost_write(outcome) == "unknown"
        assert nodes.held(key)[:2] == ["old", "old"]


@on_nodes()
async def test_either_one_offer_or_a_read_that_has_checked_the_clock_justifies_a_delete(nodes):
    await nodes.have_clocks_accepted()
    skewed = refused(ClockSkewed(2, 1))
    agreed, differing, unread, unstored = await stored_keys(nodes, 4)
    await nodes.plant(differing, draft("newer"), "n2", "n3", age_s=5)
    with nodes.script(ReplaceRecord, n2=skewed, n3=skewed):
        assert isinstance(await delete_quickly(nodes, agreed), Receipt)
        assert await delete_quickly(nodes, differing) is None
    with nodes.script(ReadRecord, n2=broken, n3=broken), nodes.script(ReplaceRecord, n2=unsent):
        assert isinstance(await delete_quickly(nodes, unread), Receipt)
        with nodes.script(StoreRecord, n1=broken, n2=broken):
            assert lost_write(await delete_quickly(nodes, unstored)) == "unknown"


@on_nodes(nodes=4)
async def test_quick_delete_is_only_for_one_plain_version_at_an_owner_with_r_2(nodes):
    await nodes.have_clocks_accepted()
    siblings = [draft(text, nodes.stamp(actor=text), keeps_both=True) for text in "ab"]
    tombstone = Version(nodes.stamp(), VersionKind.TOMBSTONE)
    for versions in ([], siblings, [tombstone], [draft("head", nodes.stamp(), history=History(1, 1))]):
        key = nodes.key()
        await nodes.plant_record(key, Record.of({}, versions))
        assert await delete_quickly(nodes, key) is None
        assert not nodes.calls(ReplaceRecord)

    twice, key = await stored_keys(nodes, 2)
    first, second = await asyncio.gather(delete_quickly(nodes, twice), delete_quickly(nodes, twice))
    assert (type(first), second, len(nodes.calls(ReplaceRecord))) == (Receipt, None, 2)
    await nodes.plant(key, draft("old"), "n4")
    assert await delete_quickly(nodes, key, "n4") is None
    assert await delete_quickly(nodes, key, policy=STRONG.asking(r=3)) is None
    assert await delete_quickly(nodes, key, policy=STRONG.asking(w=3)) is None
    with nodes.script(ReadRecord, n1=broken):
        assert await delete_quickly(nodes, key) is None
    await nodes.bucket.switch()
    assert await delete_quickly(nodes, key) is None
    assert await delete_batch(nodes, [key]) == [None]
    assert nodes.held(key) == ["old"] * 4


@on_nodes()
async def test_batch_deletes_the_chosen_objects_on_which_a_quorum_agrees(nodes):
    keys = plain, spared, changed, deleted, versioned, ahead = await stored_keys(nodes, 6)
    await nodes.plant(changed, draft("newer"), "n2", "n3", age_s=5)
    await nodes.plant(deleted, TOMBSTONE, age_s=5)
    await nodes.plant(versioned, draft("head", history=History(1, 1)), age_s=5)
    await nodes.plant(ahead, draft("ahead"), age_s=-5)
    outcomes = await delete_batch(nodes, [*keys, nodes.key()], chooses=lambda key, _: key != spared)
    assert outcomes == [Receipt, NotFound, None, NotFound, None, Receipt, NotFound]
    assert (nodes.asked(StoreWrites), nodes.asked(StoreRecord)) == (list(OWNERS), [])
    assert nodes.held(plain) == nodes.held(ahead) == [DELETED] * 3
    assert [await nodes.read(key) for key in (spared, changed, versioned)] == ["old", "newer", "head"]


@on_nodes()
async def test_batch_needs_r_owners_to_confirm_and_w_to_store(nodes):
    for r, failing in product((2, 3), subsets(["n2", "n3"])):
        keys = await stored_keys(nodes, 2)
        with nodes.script(ConfirmRecords, **each(failing, unsent)):
            outcomes = await delete_batch(nodes, keys, STRONG.asking(r=r))
        assert outcomes == [Receipt if 3 - len(failing) >= r else None] * 2, (r, failing)

    keys = await stored_keys(nodes, 3)
    await nodes.plant(keys[0], draft("newer"), "n2", age_s=5)
    await nodes.plant(keys[1], draft("newer"), "n3", age_s=5)
    assert await delete_batch(nodes, keys, STRONG.asking(r=3)) == [None, None, Receipt]

    keys = await stored_keys(nodes, 2)
    with nodes.script(ReadRecord, n1=broken):
        assert await delete_batch(nodes, keys) == [None, None]
    with nodes.script(StoreWrites, n2=broken, n3=broken), nodes.script(StoreRecord, n2=[broken], n3=broken):
        assert await delete_batch(nodes, keys) == [WriteQuorumLost, Receipt]
    first_attempt = dict(msgspec.msgpack.decode(nodes.calls(StoreWrites)[0].body))
    assert all(call.body == first_attempt[call.request.key] for call in nodes.calls(StoreRecord))


@on_nodes()
async def test_batch_chooses_by_the_stored_version_which_it_reads_under_its_ring(nodes):
    keys = await stored_keys(nodes, 2)
    await nodes.plant(keys[0], draft("newer"), age_s=5)
    assert await delete_batch(nodes, keys, chooses=lambda _, version: version.etag == "old") == [NotFound, Receipt]
    assert {call.request.ring_version for call in nodes.calls(ReadRecord)} == {nodes["n1"].cluster.view.version}


@on_nodes()
async def test_late_batch_keeps_what_was_written_after_its_first_read(nodes):
    keys = await stored_keys(nodes, 2)
    with acting_for(client(Line("gone"), 5.0)), nodes.script(ReadRecord, n1=[served, served, broken]):
        assert await delete_batch(nodes, keys) == [None, None]

    keys = await stored_keys(nodes, 2)
    overwritten = followed(once(lambda: nodes.plant(keys[0], draft("other"), age_s=0)))
    with acting_for(client(Line("gone"), 5.0)), nodes.script(ConfirmRecords, n2=overwritten, n3=overwritten):
        assert await delete_batch(nodes, keys) == [None, Receipt]
    assert [await nodes.read(key) for key in keys] == ["other", DELETED]


@on_nodes()
async def test_late_batch_keeps_what_was_written_since_it_was_sent_and_needs_one_more_read(nodes):
    keys = await stored_keys(nodes, 2)
    await nodes.plant(keys[0], draft("other"), age_s=1)
    with acting_for(client(Line("gone"), 5.0)):
        assert await delete_batch(nodes, keys) == [None, Receipt]
    assert (nodes.asked(ConfirmRecords), set(nodes.asked(ReadRecord))) == (["n2", "n2", "n3", "n3"], {"n1"})
    assert [await nodes.read(key) for key in keys] == ["other", DELETED]


@on_nodes(nodes=4)
async def test_batches_hold_keys_with_the_same_owners_and_only_where_a_read_needs_no_repair(nodes):
    def batches(policy=STRONG):
        return [batch.keys for batch in nodes["n1"].committer.batch_deleter.batches(keys, policy)]

    owner_sets = [OWNERS, ("n1", "n2", "n4"), ("n3", "n2", "n1"), ("n3", "n2", "n4")]
    keys = [nodes.key(owners) for owners in owner_sets]
    assert batches() == [[keys[0], keys[2]], [keys[1]]]
    assert batches(AVAILABLE) == batches(STRONG.asking(w=3)) == []

    for key in keys[1:]:
        await nodes.plant(key, draft("old"))
    alone = []

    async def delete_one(key):
        alone.append(key)
        raise Overloaded("busy")

    outcomes = await nodes["n1"].committer.bulk.delete_records(keys, STRONG, delete_one)
    assert (list(map(type, outcomes)), alone) == ([NotFound, Receipt, Receipt, Overloaded], [keys[3]])
