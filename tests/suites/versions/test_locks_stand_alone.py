"""A lock holds whatever nodes believe about its bucket."""

import asyncio
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from dynafs.core.causality import Stamp
from dynafs.core.files import Record
from dynafs.core.files.history.changes import Purge, SetLegalHold
from dynafs.core.files.history.locks import Lock, Retention, RetentionMode
from dynafs.core.files.history.upkeep import may_be_deleted
from dynafs.core.files.version import EMPTY
from dynafs.core.files.versioning import VERSIONING, Versioning, VersioningMode
from dynafs.core.files.write_condition import WriteCondition
from dynafs.core.wire.records import encode_record
from dynafs.errors import BucketNotEmpty, BucketStateInvalid, VersionLocked
from dynafs.objects.gateway import Attributes, BodyInfo, CopySource, Write
from tests.support.versioned_world import BUCKET, name_of, run_with_bucket, with_bucket

F = name_of("f")


async def locked(bucket):
    await bucket.switch()
    await bucket.services.versioning.set_lock(BUCKET, None)
    return (await bucket.files.put(Write(F, lock=Lock(legal_hold=True)), BodyInfo(4), b"held")).receipt.version


async def believe(bucket, setting=""):
    await bucket.services.bucket_settings.change(BUCKET, VERSIONING, setting)
    for node in bucket.world.nodes.values():
        node.services.buckets.drop_all()
    await asyncio.sleep(2)  # idle files are written in one round


async def delete_in_batch(bucket):
    outcomes = []
    entry = SimpleNamespace(path="f", version_id=None, admit=lambda: asyncio.sleep(0, Write(F)), end=outcomes.append)
    await bucket.services.deletion.delete_many(BUCKET, [entry])
    if isinstance(outcomes[0], Exception):
        raise outcomes[0]


@pytest.mark.parametrize("options", [{}, {"nodes": 1, "n": 1, "r": 1, "w": 1}, {"nodes": 4, "n": 1, "r": 1, "w": 1}])
def test_plain_writes_are_refused_until_versioning_is_on(options):
    async def test(bucket):
        version, files = await locked(bucket), bucket.files
        await believe(bucket)
        if_same = Write(F, WriteCondition(f'"{version.etag}"'))
        for request in (
            lambda: bucket.put("f"),
            lambda: bucket.put("f", b"x" * 5000),
            lambda: files.put(if_same, BodyInfo(1), b"x"),
            lambda: bucket.delete("f"),
            lambda: files.delete(if_same),
            lambda: delete_in_batch(bucket),
            lambda: files.change(F, Purge(version.version_id)),
            lambda: files.amend(F, Attributes(tags="a=b")),
            lambda: files.copy(CopySource(F, is_moved=True), Write(name_of("moved")), Attributes()),
        ):
            with pytest.raises(BucketStateInvalid, match="dynafs versioning demo on"):
                await request()
        await bucket.switch()
        await bucket.put("f")
        with pytest.raises(VersionLocked):
            await files.change(F, Purge(version.version_id))

    run_with_bucket(test, **options)


@with_bucket
async def test_outdated_cache_is_noticed(bucket):
    version, setting = await locked(bucket), (await bucket.services.versioning.read(BUCKET)).setting
    await believe(bucket)
    await bucket.put("other")
    await bucket.services.bucket_settings.change(BUCKET, VERSIONING, setting)
    assert (await bucket.put("f")).version_id
    assert (await bucket.files.newest(F, version.version_id)).inline == b"held"


@with_bucket
async def test_suspended_bucket_keeps_a_locked_null_version(bucket):
    await bucket.put("f")
    await bucket.put("g")
    await locked(bucket)
    for path in "fg":
        await bucket.files.change(name_of(path), SetLegalHold("null", is_on=True))
    await believe(bucket, Versioning(VersioningMode.SUSPENDED).setting)
    for path in "fg":
        for request in (bucket.put, bucket.delete):
            with pytest.raises(VersionLocked):
                await request(path)


@with_bucket
async def test_bucket_stays_while_it_has_a_locked_version_that_is_out_of_sight(bucket):
    await locked(bucket)
    await bucket.delete("f")
    await believe(bucket)
    with pytest.raises(BucketNotEmpty):
        await bucket.services.bucket_deleter.delete(BUCKET)
    for node in bucket.world.nodes.values():
        await node.store.put_record(F.key, b"")
    with pytest.raises(BucketStateInvalid, match="recount"):
        await bucket.services.bucket_deleter.delete(BUCKET)


@with_bucket
async def test_plain_write_that_a_replica_has_stored_becomes_a_version(bucket):
    plain, version = await bucket.put("other", b"plain"), await locked(bucket)
    await asyncio.sleep(2)
    plain = replace(plain, stamp=Stamp(version.stamp.time + (1000 << 16), "elsewhere"))
    await bucket.services.record_service.merge_record(F.key, encode_record(Record.of({}, [plain])))
    bucket.services.jobs["recount"].resume()
    await asyncio.sleep(10)
    assert (await bucket.files.newest(F, version.version_id)).inline == b"held"
    assert (await bucket.files.newest(F)).inline == b"plain"


@with_bucket
async def test_replica_that_missed_the_removal_of_all_versions_revives_none(bucket):
    await bucket.switch()
    version, store = await bucket.put("f"), bucket.world.nodes["n1"].store
    outdated = store.latest_record(F.key)
    await bucket.files.change(F, Purge(version.version_id))
    await bucket.services.bucket_deleter.delete(BUCKET)
    await bucket.services.buckets.find_or_make(BUCKET)
    for body in (b"first", b"second"):
        await store.put_record(F.key, outdated)
        await bucket.put("f", body)
        await asyncio.sleep(2)
        await store.put_record(F.key, outdated)
        assert (await bucket.files.newest(F)).inline == body


@with_bucket
async def test_version_is_no_zombie_while_nobody_could_delete_it(bucket):
    version, now_ms = await locked(bucket), await bucket.now()
    retained = replace(version.history, lock=Lock(Retention(RetentionMode.COMPLIANCE, now_ms + 1000)))
    assert not may_be_deleted(replace(version, history=retained), EMPTY, now_ms)
    assert may_be_deleted(replace(version, history=retained), EMPTY, now_ms + 1000)
