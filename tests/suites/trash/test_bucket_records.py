"""What is kept of a deleted bucket when nodes fail, and for how long."""

import asyncio
from itertools import count

import pytest

from dynafs.core.causality import Stamp
from dynafs.core.files import Version, VersionKind
from dynafs.core.files.bucket_fields import bucket_id
from dynafs.core.files.name import DELETED_BUCKET, LEDGERS_BUCKET
from dynafs.core.files.trash.entries import entry_of
from dynafs.core.files.trash.ledger import ALL_BUCKETS, Cuts
from dynafs.core.files.trash.provenance import Provenance
from dynafs.errors import DynafsError, NotFound
from dynafs.sim.scenarios.coded_stage import Obstacle
from tests.support.trash_world import KEEP_S, with_trash
from tests.support.versioned_world import BUCKET
from tests.support.world_steps import run_job, stage_of


async def listed(services):
    return [one.trash.bucket_id for one in (await services.deleted_buckets.page("", b"", 100))[0]]


async def exists(services):
    try:
        return bool(await services.buckets.read(BUCKET))
    except NotFound:
        return False


async def kept_records(services):
    pages = [
        await services.lister.page(one, "", "", b"", 100, services.own_quorum)
        for one in (DELETED_BUCKET, LEDGERS_BUCKET)
    ]
    return [len([name for name, _ in page.files if name != ALL_BUCKETS]) for page in pages]


async def run_everywhere(bucket, *names):
    for name in names:
        for node in bucket.world.nodes.values():
            await run_job(node.services.jobs[name])


@with_trash
async def test_a_deletion_that_breaks_off_anywhere_leaves_the_bucket_either_there_or_restorable(bucket):
    services = bucket.services
    its_id = bucket_id((await services.buckets.read(BUCKET)).version)
    was_copied_in_vain = False
    for allowed in count():
        calls = count()
        obstacle = Obstacle(stage_of(bucket), "fails", lambda *_, calls=calls, allowed=allowed: next(calls) >= allowed)
        await asyncio.gather(services.bucket_deleter.delete(BUCKET), return_exceptions=True)
        obstacle.lift()
        await asyncio.sleep(40)  # by when a deletion is given up
        if not await exists(services):
            break
        assert await listed(services) == []
        was_copied_in_vain |= (await kept_records(services))[0] == 1
    assert was_copied_in_vain
    assert await listed(services) == [its_id]


@with_trash
async def test_a_stalled_deletion_does_not_replace_what_a_later_one_has_kept(bucket):
    services = bucket.services
    earlier = (await services.buckets.read(BUCKET)).draft("a mark")
    await services.bucket_settings.change(BUCKET, "tags", '{"later": "yes"}')
    await services.bucket_deleter.delete(BUCKET)
    await services.buckets.make(BUCKET, services.buckets.default)
    with pytest.raises(DynafsError):
        await services.deleted_buckets.keep(BUCKET, earlier)
    (found,), _ = await services.deleted_buckets.page(BUCKET, b"", 100)
    assert "later" in found.settings["tags"]


@with_trash(healing={"tombstone_grace_s": 2 * KEEP_S})
async def test_a_deleted_bucket_is_forgotten_after_its_entries_and_its_ledger_after_the_tombstones(bucket):
    services = bucket.services
    await services.buckets.make("living", services.buckets.default)
    await services.ledgers.cut((await services.ledgers.trash("living")).name, Cuts(1))
    await bucket.put("a")
    await bucket.delete("a")
    await services.bucket_deleter.delete(BUCKET)
    await run_everywhere(bucket, "trash", "expiry")
    assert len(await listed(services)) == 1

    await asyncio.sleep(1.2 * KEEP_S)
    await run_everywhere(bucket, "expiry")
    assert len(await listed(services)) == 1
    await run_everywhere(bucket, "trash", "trash", "expiry")
    assert await kept_records(services) == [0, 2]
    await asyncio.sleep(2 * KEEP_S)
    await run_everywhere(bucket, "expiry")
    assert await kept_records(services) == [0, 1]
    assert (await services.ledgers.trash("living")).cuts.expired_ms


@with_trash
async def test_an_empty_bucket_stays_restorable_for_the_time_of_its_trash(bucket):
    await bucket.services.bucket_deleter.delete(BUCKET)
    for expected in 1, 0:
        await asyncio.sleep(0.8 * KEEP_S)
        await run_everywhere(bucket, "expiry")
        assert len(await listed(bucket.services)) == expected


@with_trash
async def test_full_disks_stop_no_deletion(bucket):
    for node in bucket.world.nodes.values():
        node.platter.used_share = 0.985
    await asyncio.sleep(1)
    await bucket.services.bucket_deleter.delete(BUCKET)
    assert not await exists(bucket.services)


def test_a_file_that_a_replica_has_kept_past_its_bucket_goes_to_the_trash_of_that():
    failed = Version(Stamp(1 << 20, "n1"), VersionKind.FILE, bytes(16), provenance=Provenance(bucket_id="old"))
    first = Version(Stamp(2 << 20, "n2"), VersionKind.FILE, b"1" * 16, provenance=Provenance(bucket_id="new"))
    assert entry_of(failed, first, is_noncurrent=False, is_copy=True).bucket_id == "old"
