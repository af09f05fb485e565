"""No version leaves the trash before it is due. The tests run the jobs by hand, and are quick enough for `mutate`."""

import asyncio
import random
from functools import partial

import pytest
from msgspec.structs import replace

from dynafs.background.trash.lived_time import LivedTime
from dynafs.cluster.replica.trash import TrashRules
from dynafs.core.files.history.changes import Purge
from dynafs.core.files.trash.entry_ids import UNCONFIRMED, EntryId
from dynafs.core.files.trash.ledger import ALL_BUCKETS, Cuts, Ledger
from dynafs.core.files.version import Record
from dynafs.errors import BucketStateInvalid
from dynafs.sim.environment.caps import capped
from tests.support.trash_world import TrashBucket
from tests.support.versioned_world import name_of, run_with_bucket

KIB = 1 << 10
DISK = 100 * KIB
KEEP_S = 24.0
HOUR_MS = 3_600_000
ONE_NODE = {"nodes": 1, "n": 1, "r": 1, "w": 1}
MIRRORED = {"nodes": 2, "n": 2, "r": 1, "w": 2}


async def run_once(job):
    runs = job.status.runs
    job.run_now()
    while job.status.runs == runs or job.status.state == "busy":
        assert not job.status.failures, job.status.last_error
        await asyncio.sleep(0.02)
    job.pause()


class Stepped(TrashBucket):
    async def tend(self):
        """Run the jobs until what they have cut is dropped."""
        await self.now()
        for name in ("trash", "trash-limit", "trash"):
            jobs = [node.services.jobs[name] for node in self.world.nodes.values()]
            await asyncio.wait_for(asyncio.gather(*map(run_once, jobs)), 10)

    async def discard(self, *paths, kib=1):
        """End one version after the other, which all live about equally long."""
        for path in paths:
            await self.put(path, random.randbytes(kib * KIB))
            await asyncio.sleep(0.15)
            await self.delete(path)

    async def fill(self, paths, kib=1):
        for path in paths:
            await self.put(path, random.randbytes(kib * KIB))

    async def held(self):
        """Return the paths of the entries that the nodes have after their jobs have run."""
        await self.tend()
        keys = {key for node in self.world.names for key in self.entries_on(node)}
        return "".join(sorted(key.split(b"\0")[1].decode() for key in keys))

    async def keep(self, keep_s, *, may_shorten=True):
        await self.services.trash_control.keep(await self.trash(), keep_s, may_shorten=may_shorten)

    async def empty(self, path, **options):
        return await self.services.trash_control.empty(await self.trash(), path, **options)

    async def use_disk(self, share):
        node = self.world.nodes["n1"]
        node.disk.room_bytes = lambda: (DISK, round(DISK * (1 - share)))
        await asyncio.sleep(0.6)
        node.store.reached_mark()


def stepped(test=None, *, limit_kib=100, keep_s=KEEP_S, world=ONE_NODE):
    if test is None:
        return partial(stepped, limit_kib=limit_kib, keep_s=keep_s, world=world)

    def run():
        with capped({"dynafs.LIMIT_BYTES_MIN": limit_kib * KIB, "dynafs.background.trash.PAGE_ENTRIES": 4}):
            run_with_bucket(test, Stepped, keep_s, **world)

    return run


@stepped
async def test_each_version_stays_for_the_default_time(bucket):
    await bucket.discard("a")
    assert await bucket.held() == "a"
    assert (await bucket.services.ledgers.read(ALL_BUCKETS)).settings == {"n1": KEEP_S}
    await asyncio.sleep(3)
    await bucket.discard("b")
    await asyncio.sleep(KEEP_S - 5)
    assert await bucket.held() == "ab"
    await asyncio.sleep(3)
    assert await bucket.held() == "b"
    assert (await bucket.trash()).cuts.expired_ms <= await bucket.now() - 1000 * KEEP_S


@stepped(keep_s=1.0)
async def test_an_own_time_and_the_default_of_another_node_are_kept_to(bucket):
    await bucket.keep(KEEP_S, may_shorten=False)
    await bucket.discard("a")
    await asyncio.sleep(3)
    await bucket.keep(KEEP_S - 1)
    assert await bucket.held() == "a"
    rules = bucket.services.trash_rules
    others = Ledger(settings={"n2": 0.5, "n3": 7.0})
    assert [rules.keep_s(Ledger(one), others) for one in (None, 0, 2)] == [7, 0, 2]
    await rules.follow({ALL_BUCKETS: others})
    assert rules.keep_s(Ledger()) == 7


@stepped(keep_s=0.0)
async def test_only_a_trash_that_is_on_keeps_versions(bucket):
    await bucket.discard("a")
    await bucket.keep(1)
    await bucket.discard("b")
    assert await bucket.held() == "b"
    await bucket.keep(0)
    await bucket.discard("c")
    assert await bucket.held() == ""
    await bucket.keep(KEEP_S)
    await bucket.discard("d")
    assert await bucket.held() == "d"
    restarted, name = TrashRules(bucket.world.nodes["n1"].store, 0), (await bucket.trash()).name
    assert (restarted.is_on, restarted.is_taking(name)) == (True, True)
    await restarted.follow({name: Ledger(keep_s=0)})
    assert (restarted.is_on, restarted.is_taking(name)) == (False, False)


@stepped
async def test_a_replica_keeps_each_version_that_ends_with_its_chunks(bucket):
    await bucket.put("a", random.randbytes(10 * KIB))
    at_ms, good = await bucket.now(), await bucket.state()
    await bucket.delete("a")
    assert not bucket.services.collector.backlog.size_bytes
    await bucket.switch()
    await bucket.fill("bb")
    for one in reversed((await bucket.versions("b"))[0]):
        await bucket.files.change(name_of("b"), Purge(one.version_id))
    assert len((await bucket.history.list_trashed(await bucket.trash(), "b", "", "", 10)).versions) == 2
    await bucket.undo(at_ms)
    assert await bucket.state() == good


@stepped
async def test_a_merge_keeps_an_ended_version_behind_others_or_notes_that_it_has_not(bucket):
    old, new = await bucket.put("a"), replace(await bucket.put("a"), provenance=None)
    before = [Record({}, (new, replace(old, provenance=None), old))]
    rules = bucket.services.trash_rules
    entries = partial(rules.entries, b"a-b\0c", before, Record({}, (new,)), is_copy=True)
    (key,) = entries()[0]
    assert EntryId.of_key(key).flags == UNCONFIRMED
    await bucket.use_disk(0.91)
    assert entries() == ({}, [])
    assert list(rules.skipped.values()) == [EntryId.of_key(key).ended_ms]


@stepped
async def test_a_jump_of_the_clock_ages_nothing(bucket):
    await bucket.discard("a", "b")
    await bucket.tend()
    bucket.world.nodes["n1"].clock.offset_ms = HOUR_MS
    await bucket.keep(KEEP_S - 1)
    await asyncio.sleep(2)
    assert await bucket.held() == "ab"


@stepped
async def test_age_leaves_out_the_time_that_a_node_has_not_lived_through(bucket):
    node = bucket.world.nodes["n1"]
    await node.store.put_fact("trash_unlived", b"[]")
    lived = LivedTime(node.clock, node.store, node.clock.wall_ms() - 1000 * node.clock.uptime_s())
    await asyncio.sleep(10)
    began_ms = node.clock.wall_ms()

    def dates_s(lived):
        return [round((lived.ago_ms(1000 * age_s) - began_ms) / 1000) for age_s in (1, 3, 10)]

    node.clock.offset_ms = 60_002
    lived.check_clock()
    await asyncio.sleep(2)
    assert dates_s(lived) == [61, -1, -8]
    node.clock.offset_ms += 60_000
    assert dates_s(lived) == [61, -1, -8]
    await asyncio.sleep(0.1)
    restarted = LivedTime(node.clock, node.store, node.clock.wall_ms() - 1000 * node.clock.uptime_s())
    assert dates_s(restarted) == [61, -1, -8]
    node.clock.offset_ms = 0
    assert dates_s(restarted) == [-1, -3, -10]


@stepped
async def test_a_change_of_the_time_cuts_only_what_the_shorter_time_does_not_keep(bucket):
    await bucket.discard("a")
    await asyncio.sleep(5)
    await bucket.discard("b")
    await bucket.keep(KEEP_S, may_shorten=False)
    await bucket.keep(2 * KEEP_S, may_shorten=False)
    for keep_s in (None, 2 * KEEP_S - 1):
        with pytest.raises(BucketStateInvalid):
            await bucket.keep(keep_s, may_shorten=False)
    await bucket.keep(None)
    assert await bucket.held() == "ab"
    await bucket.keep(4)
    await bucket.keep(KEEP_S)
    await bucket.discard("c")
    assert await bucket.held() == "bc"
    assert (await bucket.trash()).cuts.expired_ms <= await bucket.now() - 4000


@stepped(keep_s=1.0)
async def test_emptying_takes_only_its_paths_and_only_the_past(bucket):
    await bucket.keep(KEEP_S)
    await bucket.discard("a", "b", "c")
    await asyncio.sleep(2)
    await bucket.empty("c", is_dry_run=True)
    first_ms, second_ms = await bucket.empty("a"), await bucket.empty("b")
    assert (await bucket.trash()).cuts.erased == {"a": first_ms, "b": second_ms}
    assert await bucket.held() == "c"
    await bucket.discard("a")
    assert "a" in await bucket.held()
    await bucket.services.trash_control.empty_all()
    await bucket.discard("d")
    assert await bucket.held() == "d"


@stepped
async def test_a_replica_refuses_only_the_entries_that_are_cut(bucket):
    await bucket.discard("a", "b")
    keys = sorted(bucket.entries_on("n1"))
    await bucket.empty("a")
    assert list(map(bucket.services.trash_rules.refuses, keys)) == [True, False]


@pytest.mark.parametrize("world", [ONE_NODE, MIRRORED], ids=["one node", "mirrored"])
def test_a_trash_is_cut_only_beyond_its_limit_and_by_no_more_than_the_margin(world):
    async def test(bucket):
        await bucket.discard(*"abcdef")
        assert await bucket.held() == "abcdef"
        await bucket.empty("other")
        await bucket.discard("g")
        assert await bucket.held() == "cdefg"

    stepped(test, limit_kib=6, world=world)()


@pytest.mark.parametrize("world", [ONE_NODE, MIRRORED], ids=["one node", "mirrored"])
def test_the_limit_follows_what_the_deleted_versions_once_took(world):
    async def test(bucket):
        await bucket.fill("abcd", kib=2)
        await asyncio.sleep(1)
        for path in "abcd":
            await bucket.delete(path)
        deleted_ms = await bucket.now()
        await bucket.discard(*"wxyz")
        assert await bucket.held() == "abcdwxyz"
        room = (await bucket.trash()).room
        assert room.fullest_bytes == 8 * KIB
        assert room.until_ms >= deleted_ms + 1000 * KEEP_S

    stepped(test, limit_kib=2, world=world)()


@stepped(limit_kib=2)
async def test_the_limit_follows_what_the_bucket_holds_or_has_held(bucket):
    await bucket.fill("L", kib=20)
    await bucket.discard("a")
    checked_ms = await bucket.now()
    assert await bucket.held() == "a"
    assert (await bucket.trash()).room.until_ms >= checked_ms + 1000 * KEEP_S
    await bucket.fill("M")  # too little for a new sample
    await bucket.discard("b", "c", "d", kib=10)
    assert await bucket.held() == "abcd"
    await bucket.discard("e")
    assert await bucket.held() == "bcde"
    await bucket.delete("L")
    await bucket.empty("")
    await bucket.discard("f", "g", "h", kib=10)
    assert await bucket.held() == "fgh"


@stepped(limit_kib=4, keep_s=600.0)
async def test_a_restore_doubles_the_limit_for_a_while(bucket):
    await bucket.discard("a", "b", "c", "d")
    at_ms = await bucket.now()
    await bucket.fill("x")
    await bucket.undo(at_ms)
    assert await bucket.held() == "abcdx"
    assert (await bucket.trash()).room.restoring_until_ms >= at_ms + 600_000 / 24


@stepped
async def test_a_disk_takes_what_it_needs_from_80_percent_on_and_all_at_the_soft_watermark(bucket):
    await bucket.discard(*"abcdefghijklmnopqrst")
    await bucket.use_disk(0.79)
    assert len(await bucket.held()) == 20
    await bucket.use_disk(0.84)
    assert await bucket.held() == "fghijklmnopqrst"
    await bucket.use_disk(0.91)
    assert await bucket.held() == ""
    await bucket.use_disk(0.5)
    await bucket.tend()
    await bucket.discard("u")
    assert await bucket.held() == "u"


@stepped
async def test_a_disk_that_others_have_filled_leaves_a_small_trash_alone(bucket):
    await bucket.discard("a")
    await bucket.use_disk(0.85)
    assert await bucket.held() == "a"


@stepped
async def test_a_disk_takes_nothing_while_garbage_makes_the_room(bucket):
    await bucket.discard("a", "b", kib=10)
    await bucket.empty("a")
    await bucket.tend()
    await bucket.use_disk(0.84)
    assert await bucket.held() == "b"


@stepped(world=MIRRORED, keep_s=4.0)
async def test_one_fast_clock_ages_nothing(bucket):
    await bucket.discard("a")
    await bucket.tend()
    fast = bucket.world.nodes["n2"]
    fast.clock.offset_ms += 20_000
    assert await bucket.held() == "a"
    await fast.services.trash_control.keep(await bucket.trash(), 3, may_shorten=True)
    assert await bucket.held() == "a"


@stepped(world=ONE_NODE | {"nodes": 2})
async def test_a_disk_that_has_half_of_the_trash_counts_with_that(bucket):
    await bucket.discard(*"abcdefghij", kib=2)
    await bucket.use_disk(0.84)
    assert await bucket.held() == "fghij"
    assert (await bucket.services.ledgers.read(ALL_BUCKETS)).settings == {"n1": KEEP_S, "n2": KEEP_S}


@stepped
async def test_a_cut_that_lies_far_ahead_is_taken_back(bucket):
    name = (await bucket.trash()).name
    await bucket.discard("a")
    await bucket.services.ledgers.change(name, lambda one: replace(one, cuts=Cuts(erased={"b": 1 << 47})))
    await bucket.tend()
    await bucket.discard("b")
    assert await bucket.held() == "ab"
