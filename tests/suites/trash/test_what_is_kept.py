"""Which ways of ending a version leave an entry, and in whose name."""

import asyncio
import random

import pytest

from dynafs.config.master_key import key_fingerprint
from dynafs.config.sections import EncryptionSettings
from dynafs.core.files import BucketPolicy, FileName
from dynafs.core.files.history.changes import Purge
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from dynafs.core.files.versioning import VersioningMode
from dynafs.core.ring.transition import RingState
from dynafs.core.wire.records import decode_record
from dynafs.objects.auditing.own_deletes import LIFECYCLE_KEY
from dynafs.objects.contents.file_keys import SSE_S3, Encryption
from dynafs.objects.contents.moves import UNCHANGED
from dynafs.objects.gateway import BodyInfo, Write
from dynafs.objects.gateway.requests import CopySource
from dynafs.objects.past.undoing import Selection
from dynafs.sim.assembling import begin_upload, complete_upload, put_part
from dynafs.sim.client import Target
from tests.support.trash_world import TrashBucket, as_key, with_trash
from tests.support.versioned_world import BUCKET, name_of, run_with_bucket

BODIES = {"small": b"secret", "large": random.Random(1).randbytes(3000)}
SSE_C = Encryption(bytes(32))
OLD_KEY, NEW_KEY = "01" * 32, "02" * 32


def stored(bucket, prefix=b""):
    records = bucket.world.nodes["n2"].platter.index.tables["records"]
    return [one for key, data in records.items() if key.startswith(prefix) for one in decode_record(data).versions]


async def kept_sizes(bucket):
    """Return the sizes of the plain contents in the trash."""
    await asyncio.sleep(1)
    return sorted(one.size_bytes for one in stored(bucket, b"~~") if not one.envelope and (one.inline or one.manifest))


async def put_in_parts(bucket, path, *parts):
    upload_id, session = await begin_upload(bucket.services, Target(BUCKET, path), "")
    for number, part in enumerate(parts, 1):
        for _ in range(2):
            await put_part(bucket.services, session, upload_id, number, part)
    await complete_upload(bucket.services, upload_id, Target(BUCKET, path))


async def restart(bucket, key="", previous=""):
    world = bucket.world
    world.encryption = dict.fromkeys(world.names, EncryptionSettings(master_key=key, master_key_previous=previous))
    world.kill(*world.names)
    world.start()
    await world.wait_connected()
    await asyncio.sleep(5)
    return TrashBucket(world)


async def encrypting(bucket):
    bucket = await restart(bucket, OLD_KEY)
    await bucket.services.encryption.turn_on(key_fingerprint(bytes.fromhex(OLD_KEY)))
    return bucket


async def put_encrypted(bucket, path, body, encryption=SSE_S3):
    await bucket.files.put(Write(name_of(path), encryption=encryption), BodyInfo(len(body)), body)


async def encrypt_in_place(bucket, path, encryption):
    await bucket.files.copy(CopySource(name_of(path)), Write(name_of(path), encryption=encryption), UNCHANGED)


@with_trash
async def test_no_plaintext_stays_when_sse_s3_replaces_equal_contents(bucket):
    bucket = await encrypting(bucket)
    for path, body in BODIES.items():
        await bucket.put(path, body)
        await bucket.put(f"{path} again", body)
    await put_in_parts(bucket, "parts", BODIES["large"], b"end")
    at_ms = await bucket.now()
    for path in *BODIES, "parts":
        await encrypt_in_place(bucket, path, SSE_S3)
    for path, body in BODIES.items():
        await put_encrypted(bucket, f"{path} again", body)
    assert await kept_sizes(bucket) == []
    assert await bucket.undo(at_ms) == {}
    for path in BODIES:
        await bucket.delete(path)
    assert await bucket.undo(at_ms) == dict.fromkeys(BODIES, "restored")
    assert all(one.envelope for one in stored(bucket, b"demo\0"))


@with_trash
async def test_a_plain_version_is_kept_when_other_contents_or_sse_c_replace_it(bucket):
    bucket = await encrypting(bucket)
    for path, body in BODIES.items():
        for how in "other", "customer", "copied":
            await bucket.put(f"{path} {how}", body)
    at_ms, good = await bucket.now(), await bucket.state()
    for path, body in BODIES.items():
        await put_encrypted(bucket, f"{path} other", body[::-1])
        await put_encrypted(bucket, f"{path} customer", body, SSE_C)
        await encrypt_in_place(bucket, f"{path} copied", SSE_C)
    assert await bucket.undo(at_ms) == dict.fromkeys(good, "restored")
    assert await bucket.state() == good
    assert not any(one.envelope for one in stored(bucket, b"demo\0"))


@with_trash
async def test_a_plain_version_of_a_versioned_bucket_is_kept_when_it_is_removed(bucket):
    bucket = await encrypting(bucket)
    await bucket.switch()
    plain = await bucket.put("doc", b"secret")
    await encrypt_in_place(bucket, "doc", SSE_S3)
    assert await kept_sizes(bucket) == []
    await bucket.files.change(name_of("doc"), Purge(plain.version_id))
    assert await kept_sizes(bucket) == [6]


@with_trash
async def test_a_rotation_reaches_the_trash_and_a_lost_key_counts_it(bucket):
    bucket = await encrypting(bucket)
    for path, body in BODIES.items():
        await put_encrypted(bucket, path, body)
    at_ms = await bucket.now()
    for path in BODIES:
        await bucket.delete(path)
    await bucket.put("small", b"plain")

    bucket = await restart(bucket, NEW_KEY)
    counted = (await bucket.services.encryption.plan_give_up("")).buckets
    assert {name: (one.files, one.versions, one.trashed) for name, one in counted.items()} == {BUCKET: (0, 0, 2)}

    bucket = await restart(bucket, NEW_KEY, OLD_KEY)
    await bucket.services.encryption.rotate(key_fingerprint(bytes.fromhex(NEW_KEY)))
    bucket = await restart(bucket, NEW_KEY)
    assert await bucket.undo(at_ms) == dict.fromkeys(BODIES, "restored")
    await encrypt_in_place(bucket, "large", SSE_C)  # this has to decrypt it


@pytest.mark.parametrize("mode", [None, VersioningMode.ENABLED, VersioningMode.SUSPENDED])
def test_the_work_of_a_lifecycle_rule_is_undone_by_its_name(mode):
    async def test(bucket):
        if mode is not None:
            await bucket.switch()
            await bucket.switch(mode)
        with as_key("app"):
            for path, body in BODIES.items():
                await bucket.put(path, body, metadata={"owner": "ops"})
        at_ms, good = await bucket.now(), await bucket.state()
        rule = LifecycleRule(id="typo", expire_days=1, noncurrent_days=1)
        await bucket.services.lifecycle.set(BUCKET, Lifecycle((rule,)))
        for _ in range(2):
            bucket.world.sleep(days=4)
            for node in bucket.world.nodes.values():
                node.services.lifecycle.job.resume()
                node.services.lifecycle.job.run_now()
            await asyncio.sleep(60)
        assert not [one for one in (await bucket.versions())[0] if not one.is_marker]
        assert await bucket.undo(at_ms, Selection(by_key="app")) == {}
        assert await bucket.undo(at_ms, Selection(by_key=LIFECYCLE_KEY)) == dict.fromkeys(BODIES, "restored")
        assert await bucket.state() == good

    run_with_bucket(test, TrashBucket, 30 * 86_400.0)


@pytest.mark.parametrize("conflict", ["", "last-writer-wins", "keep-both"])
def test_a_move_is_undone_by_its_key(conflict):
    async def test(bucket):
        if conflict:
            await bucket.services.bucket_deleter.delete(BUCKET)
            await bucket.services.buckets.make(
                BUCKET, BucketPolicy(r=1, w=1, consistency="available", conflict=conflict)
            )
        await bucket.put("source", BODIES["large"])
        await asyncio.sleep(1)
        at_ms, good = await bucket.now(), await bucket.state()
        with as_key("mover"):
            await bucket.files.copy(CopySource(name_of("source"), is_moved=True), Write(name_of("moved")), UNCHANGED)
        await asyncio.sleep(1)
        assert await bucket.undo(at_ms, Selection(by_key="mover")) == {"moved": "deleted", "source": "restored"}
        await asyncio.sleep(1)
        assert await bucket.state() == good

    run_with_bucket(test, TrashBucket, 600.0)


@with_trash
async def test_parts_and_the_records_of_the_cluster_get_no_entries(bucket):
    await put_in_parts(bucket, "parts", BODIES["large"], b"end")
    await bucket.services.buckets.make("other", bucket.services.buckets.default)
    await bucket.services.bucket_deleter.delete("other")
    await bucket.switch()
    await asyncio.sleep(5)
    assert bucket.entries_on("n2") == []


@with_trash(postpones_upgrade=True)
async def test_nothing_of_the_trash_is_written_until_the_upgrade_is_finished(bucket):
    world = bucket.world
    await bucket.services.consensus.amend(RingState.renewed)
    bucket = await restart(bucket)
    for path in "doc", "doc", "gone":
        await bucket.put(path, BODIES["large"])
    await bucket.delete("gone")
    await asyncio.sleep(60)
    assert not any(one.provenance or one.end for one in stored(bucket))
    assert stored(bucket, FileName(".trash", "").key) == []
    assert max(node.platter.format for node in world.nodes.values()) <= 10

    world.options.postpones_upgrade = False
    bucket = await restart(bucket)
    assert {node.platter.format for node in world.nodes.values()} == {11}
    at_ms, good = await bucket.now(), await bucket.state()
    await bucket.delete("doc")
    assert await bucket.undo(at_ms) == {"doc": "restored"}
    assert await bucket.state() == good
