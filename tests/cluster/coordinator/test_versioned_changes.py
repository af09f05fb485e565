"""Changes of objects in a versioned bucket: no version is lost or removed against its lock, whichever step fails."""

import asyncio
from functools import partial

import pytest

from dynafs.cluster.coordinator.bulk.waves import Deletion, Waves
from dynafs.cluster.coordinator.forwarding import Receipt
from dynafs.cluster.coordinator.history.clocks import OwnerClocks
from dynafs.cluster.coordinator.history.noncurrent import read_version
from dynafs.core.files import FileName, Record, Version, VersionKind
from dynafs.core.files.history.changes import Add, Purge, PurgeMany, SetLegalHold, SetRetention
from dynafs.core.files.history.fields import History
from dynafs.core.files.history.locks import Lock, Retention, RetentionMode
from dynafs.core.files.version import NO_VERSIONS
from dynafs.core.files.versioning import VersioningMode
from dynafs.core.files.write_condition import IF_ABSENT, WriteCondition
from dynafs.core.wire.messages.records import CommitChange, ReadClock, ReadRecord, ReadSummary, StoreRecord
from dynafs.core.wire.records import decode_record, encode_change
from dynafs.errors import (
    BucketStateInvalid,
    ClocksDisagree,
    ClockSkewed,
    LockNotEnabled,
    NotFound,
    OutcomeUnknown,
    PreconditionFailed,
    StoreFull,
    VersionLocked,
    WriteQuorumLost,
)
from tests.support.scripted_nodes import (
    DELETED,
    OWNERS,
    STRONG,
    TIMEOUT_S,
    TOMBSTONE,
    broken,
    draft,
    each,
    lost_write,
    on_nodes,
    outcome_of,
    refused,
    served,
    settle,
    text_of,
)
from tests.support.versioned_world import BUCKET

HOLD = History(lock=Lock(legal_hold=True))


async def change(nodes, key, wanted, through="n1"):
    outcome = await outcome_of(nodes[through].committer.change(key, wanted, STRONG))
    await asyncio.sleep(0.02)
    return outcome


async def key_with(nodes, *texts):
    """Return a key with these versions, oldest first, and {text: version id}."""
    key = nodes.key()
    ids = {text: (await change(nodes, key, Add(draft(text)))).version.version_id for text in texts}
    nodes.forget_calls()
    return key, ids


async def history_of(nodes, key):
    """Return the texts of an object's versions, newest first."""
    path = FileName.from_key(key).path
    versions, _ = await nodes.bucket.versions(path)
    return [text_of(listed.version) for listed in versions if listed.path == path]


async def read_by_id(nodes, key, version_id):
    return await outcome_of(read_version(nodes["n1"].records, FileName.from_key(key), version_id, STRONG))


def for_noncurrent(key, fate):
    """Return the fates that apply one to the writes of an object's noncurrent records, and not to those of its head."""
    return each(("n1", "n2", "n3"), lambda call: (served if call.request.key == key else fate)(call))


async def lock_bucket(nodes):
    await nodes.bucket.switch()
    await nodes["n1"].versioning.set_lock(BUCKET, None)


@on_nodes(nodes=4)
async def test_every_kind_of_write_through_any_node_keeps_the_earlier_versions(nodes):
    key = nodes.key()
    await nodes.write(key, "plain")
    await nodes.bucket.switch()
    expected = ["plain"]
    for name in ("n4", "n2", "n1"):
        committer = nodes[name].committer
        await committer.commit(key, draft(f"blind {name}"), STRONG)
        with pytest.raises(PreconditionFailed):
            await committer.commit_if(key, draft("refused"), IF_ABSENT, STRONG)
        assert (await committer.commit(key, TOMBSTONE, STRONG)).version.is_marker
        with pytest.raises(NotFound):
            await committer.commit(key, TOMBSTONE, STRONG)
        receipt = await committer.commit_if(key, draft(f"if {name}"), IF_ABSENT, STRONG)
        assert text_of(await read_by_id(nodes, key, receipt.version.version_id)) == f"if {name}"
        expected += [f"blind {name}", DELETED, f"if {name}"]
    assert await history_of(nodes, key) == expected[::-1]
    assert text_of(await read_by_id(nodes, key, "null")) == "plain"

    key = nodes.key()
    await asyncio.gather(*(nodes.write(key, name, name) for name in nodes.world.names))
    assert sorted(await history_of(nodes, key)) == nodes.world.names


@on_nodes()
async def test_purge_removes_one_version_and_the_next_older_one_takes_over(nodes):
    await nodes.bucket.switch()
    key, ids = await key_with(nodes, *"abcd")
    for text, left in (("c", "dba"), ("d", "ba"), ("a", "b"), ("b", "")):
        assert text_of((await change(nodes, key, Purge(ids[text]))).version) == text
        assert await history_of(nodes, key) == list(left)
        assert await nodes.read(key) == (left[0] if left else DELETED)
        assert nodes.record(key, "n1").newest.history.note is None
        assert isinstance(await read_by_id(nodes, key, ids[text]), NotFound)
        assert isinstance(await change(nodes, key, Purge(ids[text])), NotFound)
    assert NO_VERSIONS in nodes.record(key, "n1").context


@on_nodes()
async def test_head_changes_only_after_the_noncurrent_record_of_its_version_is_stored(nodes):
    await nodes.bucket.switch()
    key, _ = await key_with(nodes, "a")
    with nodes.script(StoreRecord, **for_noncurrent(key, broken)):
        assert lost_write(await change(nodes, key, Add(draft("b")))) == "not_written"
    assert nodes.held(key) == ["a"] * 3

    async def full_unless_forced(call):
        return await (served if call.request.is_forced else refused(StoreFull("no room")))(call)

    with nodes.script(StoreRecord, **for_noncurrent(key, full_unless_forced)):
        assert lost_write(await change(nodes, key, Add(draft("b")))) == "not_written"
        assert (await change(nodes, key, Add(TOMBSTONE))).version.is_marker
    assert await history_of(nodes, key) == [DELETED, "a"]

    key, ids = await key_with(nodes, "a")
    await nodes.promise(FileName.from_key(key).noncurrent(ids["a"]).key, *OWNERS)
    await change(nodes, key, Add(draft("b")))
    assert await history_of(nodes, key) == ["b", "a"]


@on_nodes()
async def test_change_of_an_older_version_holds_although_its_noncurrent_record_is_written_later(nodes):
    await lock_bucket(nodes)
    key, ids = await key_with(nodes, *"abc")
    with nodes.script(StoreRecord, **for_noncurrent(key, broken)):
        assert isinstance(await change(nodes, key, SetLegalHold(ids["a"], is_on=True)), Receipt)
    assert isinstance(await change(nodes, key, Purge(ids["a"])), VersionLocked)
    with nodes.script(StoreRecord, **for_noncurrent(key, broken)):
        assert isinstance(await change(nodes, key, Purge(ids["b"])), Receipt)
    assert isinstance(await read_by_id(nodes, key, ids["b"]), NotFound)
    await nodes["n1"].committer.finish_note(key, STRONG)
    await settle()
    assert nodes.record(key, "n1").newest.history.note is None
    assert nodes.held(FileName.from_key(key).noncurrent(ids["b"]).key) == [DELETED] * 3
    assert (await read_by_id(nodes, key, ids["a"])).lock.legal_hold


@on_nodes()
async def test_head_of_a_single_owner_reaches_a_quorum_before_a_noncurrent_record_is_written_from_it(nodes):
    await nodes.bucket.switch()
    key, _ = await key_with(nodes, "a")
    with nodes.script(
        StoreRecord, **each(["n2", "n3"], lambda call: (broken if call.request.key == key else served)(call))
    ):
        assert lost_write(await change(nodes, key, Add(draft("b")))) == "unknown"
    nodes.forget_calls()
    await change(nodes, key, Add(draft("c")))
    written = [(call.request.key == key, text_of(decode_record(call.body).newest)) for call in nodes.calls(StoreRecord)]
    assert list(dict.fromkeys(written)) == [(True, "b"), (False, "b"), (True, "c")]


@on_nodes(nodes=4)
async def test_batch_of_purges_leaves_locked_versions_and_is_acknowledged_only_without_its_noncurrent_records(nodes):
    await lock_bucket(nodes)
    for through in ("n1", "n4"):
        key, ids = await key_with(nodes, *"abcde")
        await change(nodes, key, SetLegalHold(ids["b"], is_on=True))
        outcomes = {}

        async def purge(text, key=key, ids=ids, through=through, outcomes=outcomes):
            outcome = await change(nodes, key, Purge(ids[text]), through)
            outcomes[text] = text_of(outcome.version) if isinstance(outcome, Receipt) else type(outcome)

        purges = [Deletion(key, partial(purge, text), is_purge=True) for text in "abce"]
        await Waves(nodes[through].committer.bulk).run_all(purges)
        assert outcomes == {"a": "a", "b": VersionLocked, "c": "c", "e": "e"}
        assert await history_of(nodes, key) == ["d", "b"]


@on_nodes()
async def test_batch_of_purges_whose_noncurrent_records_remain_has_an_unknown_outcome(nodes):
    await nodes.bucket.switch()
    key, ids = await key_with(nodes, *"abc")
    with nodes.script(StoreRecord, **for_noncurrent(key, broken)):
        assert isinstance(await change(nodes, key, PurgeMany((Purge(ids["a"]), Purge(ids["b"])))), OutcomeUnknown)


@on_nodes()
async def test_retention_ends_by_the_clocks_of_a_majority(nodes):
    def set_clocks(*offsets_s):
        for name, offset_s in zip(OWNERS, offsets_s, strict=True):
            nodes.world.nodes[name].clock.offset_ms = 1000 * offset_s

    await lock_bucket(nodes)
    key, ids = await key_with(nodes, "a")
    retention = Retention(RetentionMode.COMPLIANCE, nodes["n1"].clock.wall_ms() + 2000)
    await change(nodes, key, SetRetention(ids["a"], retention))
    set_clocks(5, 0, 0)
    assert isinstance(await change(nodes, key, Purge(ids["a"])), VersionLocked)

    clocks = OwnerClocks(nodes["n1"].cluster, nodes["n1"].clocks, max_clock_skew_ms=1000)
    now_ms = nodes["n2"].clock.wall_ms()
    assert (await clocks.agree(key, {"n1": now_ms + 5000})).latest_ms == pytest.approx(now_ms, abs=50)
    with nodes.script(ReadClock, n3=broken), pytest.raises(ClocksDisagree):
        await clocks.agree(key, {"n1": now_ms + 5000})
    await asyncio.sleep(2)
    assert isinstance(await change(nodes, key, Purge(ids["a"])), Receipt)


@on_nodes(nodes=4)
async def test_unversioned_bucket_takes_no_lock_and_no_write_over_history(nodes):
    await nodes["n1"].buckets.make("versioned", nodes["n1"].buckets.default)
    await nodes["n1"].versioning.set_mode("versioned", VersioningMode.ENABLED)
    await nodes.have_clocks_accepted()
    key = nodes.key()
    await nodes.plant(key, draft("head", history=History(1, 1)))
    for name in ("n1", "n4"):
        committer = nodes[name].committer
        with pytest.raises(LockNotEnabled):
            await committer.commit(nodes.key(), draft("locked", history=HOLD), STRONG)
        with pytest.raises(BucketStateInvalid):
            await committer.commit(key, draft("plain"), STRONG)
        with pytest.raises(BucketStateInvalid):
            await committer.commit_if(key, draft("plain"), WriteCondition(if_match="*"), STRONG)
        assert (await committer.read_to_replace(key, STRONG))[1] is None
    with nodes.script(ReadRecord, n2=broken, n3=broken):
        assert lost_write(await outcome_of(nodes.write(key, "plain"))) == "not_written"
    assert nodes.held(key)[:3] == ["head"] * 3

    # n1 has missed the removal of the last version.
    removal = Version(nodes.stamp(5), VersionKind.TOMBSTONE, history=History(2))
    await nodes.plant_record(key, Record.of({NO_VERSIONS: removal.stamp.time}, [removal]), "n2", "n3")
    await nodes.write(key, "plain")
    assert await nodes.read(key) == "plain"


@on_nodes(nodes=4)
async def test_change_passes_an_owner_with_a_wrong_clock_only_if_that_wrote_nothing(nodes):
    await nodes.bucket.switch()
    skewed = {"n2": ClockSkewed.code}
    for error, asked in (
        (ClockSkewed(2, 1), ["n1", "n2"]),
        (WriteQuorumLost(2, [], skewed, "not_written"), ["n1", "n2"]),
        (WriteQuorumLost(2, [], skewed, "unknown"), ["n1"]),
        (WriteQuorumLost(2, [], {"n2": "store_full"}, "not_written"), ["n1"]),
    ):
        with nodes.script(ReadSummary, **each(OWNERS, broken)), nodes.script(CommitChange, n1=refused(error)):
            outcome = await change(nodes, nodes.key(), Add(draft("a")), "n4")
        assert (nodes.asked(CommitChange), isinstance(outcome, Receipt)) == (asked, len(asked) == 2)

    nodes.world.nodes["n1"].clock.offset_ms = 3_600_000
    assert isinstance(await change(nodes, nodes.key(), Add(draft("a"))), Receipt)
    assert nodes.asked(CommitChange) == ["n2"]


@on_nodes()
async def test_write_in_a_suspended_bucket_replaces_only_the_null_version(nodes):
    key = nodes.key()
    await nodes.write(key, "plain")
    await nodes.bucket.switch()
    await nodes.write(key, "kept")
    await nodes.bucket.switch(VersioningMode.SUSPENDED)
    for text in ("first null", "second null"):
        await nodes.write(key, text)
        assert await history_of(nodes, key) == [text, "kept"]
    assert text_of((await change(nodes, key, Purge("null"))).version) == "second null"
    assert await history_of(nodes, key) == ["kept"]
    assert isinstance(await read_by_id(nodes, nodes.key(), "null"), NotFound)


@on_nodes()
async def test_forwarded_batch_of_purges_is_not_run_again_after_its_reply_is_dropped(nodes):
    await nodes.bucket.switch()
    key, ids = await key_with(nodes, *"abc")
    request = CommitChange(key, 2, 2, b"id", nodes["n1"].cluster.view.version, 3, 0, 0)
    body = encode_change(PurgeMany((Purge(ids["a"]), Purge(ids["b"]))))
    serve = partial(nodes["n1"].commit_service.serve, request, body)
    assert await serve() == await serve()
    await asyncio.sleep(2 * TIMEOUT_S)
    with pytest.raises(OutcomeUnknown):
        await serve()
