"""What bounds a trash: its limit, the disks, and its time. The nodes' jobs run, in virtual time."""

import asyncio
import random
from functools import partial

import pytest
from msgspec.structs import replace

from dynafs.background.trash.notes import trash_notes
from dynafs.core.files import FileName
from dynafs.core.files.trash.ledger import Cuts
from dynafs.objects.gateway import BodyInfo, Write
from dynafs.sim.environment.caps import capped
from tests.support.trash_world import KEEP_S, TrashBucket
from tests.support.versioned_world import BUCKET, run_with_bucket

KIB = 1 << 10
LIMIT_MIN = 32 * KIB
DISK = 1000 * KIB
DAY_MS = 86_400_000
#: Long enough for the jobs to act on what has just happened.
SOON_S = 8


class Tended(TrashBucket):
    """A bucket whose nodes run the jobs that bound the trash."""

    def resume(self, *names):
        for node in self.world.running:
            for name in names:
                self.world.nodes[node].services.jobs[name].resume()

    async def fill(self, count, size_bytes=2 * KIB, prefix="f"):
        for number in range(count):
            await self.put(f"{prefix}{number}", random.randbytes(size_bytes))

    async def churn(self, times, size_bytes=2 * KIB, bucket=BUCKET):
        async def source():
            yield random.randbytes(size_bytes)

        for _ in range(times):
            await self.files.put(Write(FileName(bucket, "hot")), BodyInfo(size_bytes), source())
            await asyncio.sleep(0.2)

    async def delete_all(self):
        """Return the time and the state before."""
        before = await self.now(), await self.state()
        for path in before[1]:
            await self.delete(path)
        return before

    async def size(self, bucket=BUCKET):
        return await self.services.trash_sizes.of(await self.history.trash(bucket))

    async def shortened_by(self):
        return (await self.trash()).shortened_by(await self.now())

    async def is_complete(self, since_ms):
        return (await self.trash()).complete_since_ms("", await self.now()) <= since_ms

    async def notes(self):
        return " ".join(trash_notes(self.services.trash_rules, await self.now()))

    async def use_disk(self, share, *names):
        """Let disks of size DISK report this usage."""
        for name in names or self.world.running:
            node = self.world.nodes[name]
            node.disk.room_bytes = lambda: (DISK, round(DISK * (1 - share)))
        await asyncio.sleep(1)
        for name in self.world.running:
            self.world.nodes[name].store.reached_mark()

    async def restart(self, *names, keep_s=KEEP_S, clock_ms=0):
        for name in names or self.world.names:
            self.world.nodes[name].services.clocks.note_run()
        await asyncio.sleep(1)
        self.world.kill(*(names or self.world.names))
        self.world.healing = replace(self.world.healing, trash_keep_s=keep_s)
        self.set_clocks(clock_ms, *names)
        self.world.start()
        await self.world.wait_connected()
        self.__init__(self.world)

    def set_clocks(self, offset_ms, *names):
        for name in names or self.world.names:
            self.world.nodes[name].clock.offset_ms = offset_ms


def tended(test=None, *, limit_min=LIMIT_MIN, keep_s=KEEP_S, **options):
    """Turn an async function that takes a `Tended` into a test."""
    if test is None:
        return partial(tended, limit_min=limit_min, keep_s=keep_s, **options)

    async def resumed(bucket):
        bucket.resume("trash", "trash-limit")
        await test(bucket)
        assert bucket.world.crashes == []
        for node in bucket.world.running:
            assert not any(
                job.status.state == "failed" for job in bucket.world.nodes[node].services.jobs.by_name.values()
            )

    def run():
        with capped({"dynafs.LIMIT_BYTES_MIN": limit_min, "dynafs.background.trash.PAGE_ENTRIES": 16}):
            run_with_bucket(resumed, Tended, keep_s, **options)

    return run


async def assert_undone(bucket, at_ms, good):
    assert "unavailable" not in (await bucket.undo(at_ms)).values()
    assert await bucket.state() == good


@pytest.mark.parametrize(("nodes", "count", "size_bytes"), [(3, 40, 2 * KIB), (3, 60, 1), (6, 3, 30 * KIB)])
def test_deleting_all_of_a_bucket_that_was_just_filled_can_be_undone(nodes, count, size_bytes):
    async def test(bucket):
        await bucket.fill(count, size_bytes)
        at_ms, good = await bucket.delete_all()
        await asyncio.sleep(SOON_S)
        held_bytes = count * max(size_bytes, KIB)
        size = await bucket.size()
        assert held_bytes == size.size_bytes <= size.limit_bytes <= 1.5 * held_bytes
        assert await bucket.shortened_by() == ""
        await assert_undone(bucket, at_ms, good)

    tended(test, nodes=nodes)()


@tended
async def test_a_purged_bucket_keeps_all_its_versions(bucket):
    await bucket.switch()
    for _ in range(2):
        await bucket.fill(15)
    at_ms, good = await bucket.delete_all()
    await bucket.purge_all()
    await asyncio.sleep(SOON_S)
    assert (await bucket.size()).size_bytes > 2 * LIMIT_MIN
    assert await bucket.shortened_by() == ""
    await assert_undone(bucket, at_ms, good)


@pytest.mark.parametrize("nodes", [3, 5])
def test_churn_stays_within_the_limit_and_spares_versions_that_lived_longer(nodes):
    async def test(bucket):
        await bucket.fill(30)
        await asyncio.sleep(30)
        at_ms, good = await bucket.delete_all()
        await bucket.churn(60)
        await asyncio.sleep(SOON_S)
        size = await bucket.size()
        assert 70 * KIB < size.size_bytes <= size.limit_bytes <= 1.5 * 62 * KIB
        assert await bucket.shortened_by() == "limit"
        assert "The trash of demo is shortened, because it has reached the limit" in await bucket.notes()
        assert not await bucket.is_complete(at_ms)
        await bucket.undo(at_ms)
        assert good.items() <= (await bucket.state()).items()

    tended(test, nodes=nodes)()


@tended
async def test_one_large_object_that_is_overwritten_counts_once_for_the_limit(bucket):
    await bucket.churn(3, 40 * KIB)
    await asyncio.sleep(SOON_S)
    assert await bucket.size() == (40 * KIB, 1, 60 * KIB)


@tended
async def test_a_small_trash_is_not_cut_although_its_bucket_is_smaller(bucket):
    await bucket.churn(17)
    await asyncio.sleep(SOON_S)
    assert (await bucket.size(), await bucket.notes()) == ((LIMIT_MIN, 16, LIMIT_MIN), "")


@tended
async def test_a_slow_restore_pushes_out_nothing_that_it_needs_and_can_be_undone(bucket):
    await bucket.fill(30)
    at_ms, good = await bucket.now(), await bucket.state()
    await bucket.fill(30)
    undo_ms, bad = await bucket.now(), await bucket.state()
    for path in good:
        assert await bucket.undo(at_ms, path=path) == {path: "restored"}
        await asyncio.sleep(1)
    await asyncio.sleep(60)
    size = await bucket.size()
    assert size.size_bytes <= size.limit_bytes == 90 * KIB
    await assert_undone(bucket, undo_ms, bad)


@tended(limit_min=DISK)
async def test_a_filling_disk_takes_only_the_oldest_part_of_the_largest_trash(bucket):
    await bucket.services.buckets.make("other", bucket.services.buckets.default)
    await bucket.churn(3, 10 * KIB, "other")
    await bucket.churn(10, 10 * KIB)
    late_ms = await bucket.now()
    await bucket.churn(11, 10 * KIB)
    await bucket.use_disk(0.79)
    await asyncio.sleep(SOON_S)
    assert (await bucket.size()).size_bytes == 200 * KIB
    await bucket.use_disk(0.85, "n2")
    await asyncio.sleep(SOON_S)
    assert 120 * KIB <= (await bucket.size()).size_bytes <= 150 * KIB
    assert (await bucket.size("other")).size_bytes == 20 * KIB
    assert (await bucket.shortened_by(), await bucket.is_complete(late_ms)) == ("disk", True)
    assert "The trash of demo is shortened, because a disk" in await bucket.notes()


@tended
async def test_a_disk_that_others_have_filled_to_85_percent_keeps_a_small_trash(bucket):
    await bucket.use_disk(0.85)
    await bucket.fill(3)
    at_ms, good = await bucket.delete_all()
    await asyncio.sleep(30)
    await assert_undone(bucket, at_ms, good)


@tended(nodes=5)
async def test_one_disk_at_the_soft_watermark_stops_the_trash_until_it_has_room(bucket):
    await bucket.fill(8)
    await bucket.fill(4)
    await bucket.use_disk(0.91, "n4")
    await asyncio.sleep(SOON_S)
    assert not (await bucket.trash()).is_taking
    assert "keeps nothing while the disk of n4" in await bucket.notes()
    full_ms, _ = await bucket.delete_all()
    assert not any(map(bucket.entries_on, bucket.world.names))
    await bucket.use_disk(0.5, "n4")
    await asyncio.sleep(SOON_S)
    assert (await bucket.trash()).is_taking
    assert (await bucket.is_complete(full_ms), await bucket.shortened_by()) == (False, "disk")
    await bucket.fill(2)
    at_ms, good = await bucket.delete_all()
    assert await bucket.is_complete(at_ms)
    await assert_undone(bucket, at_ms, good)


@tended
async def test_a_full_node_that_dies_does_not_keep_the_trash_off(bucket):
    await bucket.use_disk(0.91, "n3")
    await asyncio.sleep(SOON_S)
    assert not (await bucket.trash()).is_taking
    bucket.world.kill("n3")
    await asyncio.sleep(30)
    assert (await bucket.trash()).is_taking


@pytest.mark.parametrize("seed", range(5))
def test_an_upload_waits_until_the_trash_has_made_room(seed):
    """The nodes get their room in an order that depends on the seed."""
    tended(upload_to_full_disks, limit_min=DISK, seed=seed)()


async def upload_to_full_disks(bucket):
    bucket.resume("collection", "compaction", "reclaim")
    await bucket.churn(21, 10 * KIB)
    await asyncio.sleep(SOON_S)

    def stored_bytes(node):
        return sum(len(one.content) for one in node.platter.files.values())

    for node in bucket.world.nodes.values():
        size_bytes = stored_bytes(node) + 40 * KIB
        node.disk.room_bytes = lambda node=node, size_bytes=size_bytes: (DISK, size_bytes - stored_bytes(node))
    await asyncio.sleep(0.6)
    assert bucket.world.nodes["n1"].store.reached_mark() == "hard"
    began_ms = await bucket.now()
    await bucket.put("new", random.randbytes(20 * KIB))
    assert await bucket.now() - began_ms < 1000 * bucket.world.healing.collection_grace_s


@tended
async def test_an_idle_cluster_writes_nothing_until_entries_expire(bucket):
    await bucket.fill(30)
    await bucket.delete_all()
    await asyncio.sleep(30)
    counts = bucket.count_requests()
    before = await bucket.services.ledgers.read_all()
    await asyncio.sleep(KEEP_S - 40)
    assert await bucket.services.ledgers.read_all() == before
    assert not {"SurveyTrash", "LimitTrash", "FollowLedgers"} & counts.keys()
    await asyncio.sleep(90)
    assert bucket.entries_on("n2") == []


@pytest.mark.parametrize("how", ["one node", "running", "starting"])
def test_clocks_that_jump_ahead_empty_nothing_early_and_leave_no_cut_in_the_future(how):
    async def test(bucket):
        await bucket.fill(3)
        at_ms, good = await bucket.delete_all()
        await asyncio.sleep(SOON_S)
        if how == "starting":
            await bucket.restart(clock_ms=20 * DAY_MS)
        else:
            bucket.set_clocks(1_800_000, *(["n2"] if how == "one node" else []))
        await asyncio.sleep(KEEP_S / 2)
        assert len(bucket.entries_on("n2")) == 3
        bucket.set_clocks(0)
        await asyncio.sleep(20)
        assert (await bucket.trash()).is_taking
        await assert_undone(bucket, at_ms, good)

    tended(test)()


@pytest.mark.parametrize("reason", ["full", "off"])
def test_a_trash_that_keeps_nothing_also_drops_what_is_dated_in_the_future(reason):
    async def test(bucket):
        bucket.set_clocks(20 * DAY_MS)
        await bucket.churn(3)
        bucket.set_clocks(0)
        await asyncio.sleep(SOON_S)
        assert len(bucket.entries_on("n2")) == 2
        if reason == "full":
            await bucket.use_disk(0.91, "n3")
        else:
            await bucket.services.trash_control.keep(await bucket.trash(), 0, may_shorten=True)
        await asyncio.sleep(SOON_S)
        assert not any(map(bucket.entries_on, bucket.world.names))
        await bucket.use_disk(0.5, "n3")
        await bucket.services.trash_control.keep(await bucket.trash(), None, may_shorten=False)
        while not (await bucket.trash()).is_taking:  # the cut covers all that a fast clock may have written
            await asyncio.sleep(SOON_S)
        await asyncio.sleep(SOON_S)
        await bucket.fill(2)
        at_ms, _ = await bucket.delete_all()
        await asyncio.sleep(SOON_S)
        assert (await bucket.undo(at_ms, path="f1")) == {"f1": "restored"}

    tended(test)()


@tended
async def test_entries_expire_after_their_time_although_the_nodes_were_off_for_days(bucket):
    await bucket.churn(3)
    await asyncio.sleep(SOON_S)
    await bucket.restart(clock_ms=20 * DAY_MS)
    await asyncio.sleep(KEEP_S + 90)
    assert bucket.entries_on("n2") == []


@tended
async def test_what_ends_while_clocks_are_behind_stays_for_its_time(bucket):
    bucket.set_clocks(-1_800_000)
    await bucket.churn(3)
    await asyncio.sleep(30)
    bucket.set_clocks(0)
    await asyncio.sleep(KEEP_S / 2)
    assert len(bucket.entries_on("n2")) == 2


@tended
async def test_a_cut_in_the_future_is_taken_back_unless_the_clocks_may_be_behind(bucket):
    name = (await bucket.trash()).name
    await bucket.churn(2)
    await bucket.services.ledgers.cut(name, Cuts(erased={"": await bucket.now() + DAY_MS}))
    assert not (await bucket.trash()).is_taking
    await asyncio.sleep(30)
    cuts = (await bucket.trash()).cuts
    await bucket.churn(1)
    assert ((await bucket.trash()).is_taking, len(bucket.entries_on("n2"))) == (True, 1)
    bucket.set_clocks(-DAY_MS)
    await asyncio.sleep(60)
    assert (await bucket.trash()).cuts == cuts


@pytest.mark.parametrize("typo_s", [0.0, 3.0])
def test_the_longest_default_of_all_nodes_applies(typo_s):
    async def test(bucket):
        await bucket.churn(3)
        await asyncio.sleep(SOON_S)
        await bucket.restart("n1", keep_s=typo_s)
        await bucket.churn(1)
        await asyncio.sleep(60)
        assert ((await bucket.trash()).keep_s, len(bucket.entries_on("n1"))) == (KEEP_S, 3)
        await bucket.restart("n2", "n3", keep_s=typo_s)
        await asyncio.sleep(60)
        assert ((await bucket.trash()).keep_s, bucket.entries_on("n1")) == (typo_s, [])

    tended(test)()


@tended(keep_s=0.0)
async def test_a_trash_is_complete_only_since_the_settings_turned_it_on(bucket):
    await bucket.fill(2)
    off_ms, _ = await bucket.delete_all()
    await bucket.restart()
    for _ in range(2):  # before and after the ledger says so
        on_ms = await bucket.now()
        assert (await bucket.is_complete(off_ms), await bucket.is_complete(on_ms)) == (False, True)
        assert await bucket.shortened_by() == "new"
        await bucket.churn(2)
        await asyncio.sleep(SOON_S)


@tended(keep_s=0.0, nodes=5)
async def test_a_time_of_its_own_holds_from_the_start_of_nodes_without_a_default(bucket):
    await bucket.services.trash_control.keep(await bucket.trash(), KEEP_S, may_shorten=False)
    await bucket.fill(6)
    await bucket.restart(keep_s=0.0)
    await assert_undone(bucket, *await bucket.delete_all())


@tended(postpones_upgrade=True)
async def test_a_trash_is_complete_only_since_the_upgrade_was_finished(bucket):
    await bucket.fill(2)
    before_ms, _ = await bucket.delete_all()
    assert not (await bucket.trash()).is_taking
    for node in bucket.world.nodes.values():
        await node.services.register.finish_upgrade()
    after_ms = await bucket.now()
    for _ in range(2):
        assert (await bucket.is_complete(before_ms), await bucket.is_complete(after_ms)) == (False, True)
        await bucket.churn(2)
        await asyncio.sleep(SOON_S)
        await bucket.restart()


@tended
async def test_a_version_that_a_briefly_full_disk_has_not_kept_ends_the_completeness(bucket):
    await bucket.fill(2)
    await bucket.churn(2)
    await asyncio.sleep(SOON_S)
    for node in bucket.world.nodes.values():
        node.services.jobs["trash"].pause()
    await bucket.use_disk(0.91)
    at_ms, _ = await bucket.delete_all()
    await bucket.use_disk(0.5)
    bucket.resume("trash")
    await asyncio.sleep(SOON_S)
    assert (await bucket.is_complete(at_ms), len(bucket.entries_on("n1"))) == (False, 1)


@tended
async def test_the_first_entries_of_a_node_wake_the_job_once(bucket):
    await asyncio.sleep(SOON_S)
    job, wakes = bucket.services.trash.job, []
    job.pause()
    job.run_soon = wakes.append
    await bucket.churn(4, 1)
    await bucket.delete("hot")
    assert len(wakes) == 2  # for the first entry, and after 1/8 of the limit for 3 nodes
