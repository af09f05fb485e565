"""Changing the time of a trash and emptying it, on simulated nodes with wrong clocks, outages and old disks."""

import asyncio

import pytest
from msgspec.structs import replace

from dynafs.errors import BucketStateInvalid, DynafsError, NotSafe
from dynafs.objects.past.control import ERASED_PATHS_MAX
from tests.support.trash_world import KEEP_S, TrashBucket
from tests.support.versioned_world import run_with_bucket

DAY_MS = 86_400_000
LARGE = bytes(range(256)) * 20


class Controlled(TrashBucket):
    def on(self, node):
        """Return a client of another node, or of one that has restarted."""
        other = Controlled(self.world)
        other.services = self.world.nodes[node].services
        other.files, other.history = other.services.gateway, other.services.history
        return other

    async def discard(self, *paths, body=b"x"):
        for path in paths:
            await self.put(path, body)
            await self.delete(path)

    async def kept(self):
        return [one.path for one in (await self.history.list_trashed(await self.trash(), "", "", "", 1000)).versions]

    async def keep(self, keep_s, *, may_shorten=True):
        await self.services.trash_control.keep(await self.trash(), keep_s, may_shorten=may_shorten)

    async def empty(self, path="", **options):
        return await self.services.trash_control.empty(await self.trash(), path, **options)

    async def complete_for_s(self):
        now_ms = self.services.clock.wall_ms()
        return (now_ms - (await self.trash()).complete_since_ms("", now_ms)) / 1000

    async def restart(self, *nodes):
        self.world.kill(*nodes)
        self.world.start(*nodes)
        await self.world.wait_connected()

    def resume_jobs(self):
        for node in self.world.running:
            for job in self.world.nodes[node].services.jobs.by_name.values():
                job.resume()


def controlled(default_s=KEEP_S, **options):
    return lambda test: lambda: run_with_bucket(test, Controlled, default_s, **options)


@controlled()
async def test_lengthening_brings_nothing_back_and_claims_no_more_than_was_kept(bucket):
    await bucket.discard("expired")
    await asyncio.sleep(KEEP_S - 10)
    await bucket.discard("young")
    await asyncio.sleep(20)
    await bucket.keep(10 * KEEP_S, may_shorten=False)
    assert await bucket.kept() == ["young"]
    assert await bucket.complete_for_s() == pytest.approx(KEEP_S, abs=1)
    assert (await bucket.trash()).shortened_by(bucket.services.clock.wall_ms()) == "new"


@controlled()
@pytest.mark.everyday
async def test_shortening_erases_only_what_is_older_and_for_good(bucket):
    await bucket.discard("old")
    await asyncio.sleep(100)
    await bucket.discard("young")
    await bucket.keep(60)
    await bucket.keep(None)
    assert await bucket.kept() == ["young"]


@controlled()
async def test_turning_off_drops_all_and_turning_on_counts_from_then(bucket):
    await bucket.discard("before")
    await bucket.keep(0)
    held = {node: bucket.entries_on(node) for node in bucket.world.names}
    await bucket.discard("meanwhile")
    await asyncio.sleep(60)
    assert {node: bucket.entries_on(node) for node in held} == held
    await bucket.keep(None, may_shorten=False)
    assert 0 <= await bucket.complete_for_s() < 1
    await bucket.on("n2").discard("after")
    assert await bucket.kept() == ["after"]


@controlled()
async def test_without_the_permission_no_way_leads_to_a_shorter_time(bucket):
    await bucket.keep(2 * KEEP_S, may_shorten=False)
    await bucket.keep(2 * KEEP_S, may_shorten=False)
    for keep_s in (0, 2 * KEEP_S - 1, None):
        with pytest.raises(BucketStateInvalid, match="would shorten it"):
            await bucket.keep(keep_s, may_shorten=False)
    for round_ in range(1, 6):
        longest_s = 10_000 * round_
        calls = [bucket.on(f"n{1 + (one + round_) % 3}").keep(longest_s - one, may_shorten=False) for one in range(3)]
        await asyncio.gather(*calls, return_exceptions=True)
        assert (await bucket.trash()).keep_s == longest_s


@controlled(clock_offsets_ms={"n3": 40_000})
async def test_emptying_covers_a_fast_clock_only_as_far_as_it_has_written(bucket):
    await bucket.discard("early")
    await bucket.empty()
    await bucket.discard("next")
    assert await bucket.kept() == ["next"]

    await bucket.on("n3").discard("ahead")
    await bucket.empty()
    assert (await bucket.kept(), (await bucket.trash()).is_taking) == ([], False)
    await asyncio.sleep(40)
    assert (await bucket.trash()).is_taking
    await bucket.discard("later")
    assert await bucket.kept() == ["later"]


@pytest.mark.parametrize("restarted", [(), ("n1", "n2")])
def test_emptying_covers_the_writes_of_a_fast_node_that_is_down(restarted):
    async def test(bucket):
        await bucket.on("n3").discard("ahead")
        assert await bucket.kept() == ["ahead"]
        bucket.world.kill("n3")
        await bucket.restart(*restarted)
        await bucket.on("n1").empty()
        assert await bucket.on("n1").kept() == []

    controlled(clock_offsets_ms={"n3": 50_000})(test)()


@pytest.mark.parametrize(("wrong", "offset_ms"), [("n1", DAY_MS), ("n1", 1_800_000), ("n2", DAY_MS), ("n2", -DAY_MS)])
def test_one_wrong_clock_does_not_move_a_cut(wrong, offset_ms):
    async def test(bucket):
        right = bucket.on("n3")
        await right.discard("a", "b")
        bucket.world.nodes[wrong].clock.offset_ms = offset_ms
        try:
            await bucket.keep(2 * KEEP_S)
            await bucket.empty("a")
        except DynafsError:  # a node that is far off may be unable to write
            assert wrong == "n1"
            await right.empty("a")
        assert await right.kept() == ["b"]
        await right.discard("a")
        assert await right.kept() == ["a", "b"]

    controlled()(test)()


@controlled()
async def test_two_nodes_that_disagree_on_the_time_erase_nothing(bucket):
    await bucket.discard("a")
    bucket.world.kill("n3")
    bucket.world.nodes["n2"].clock.offset_ms = DAY_MS
    with pytest.raises(NotSafe, match="agree on the time"):
        await bucket.empty()
    assert await bucket.kept() == ["a"]


@controlled()
async def test_a_jump_of_all_clocks_is_not_cut_into_the_ledger(bucket):
    await bucket.discard("a")
    for node in bucket.world.nodes.values():
        node.clock.offset_ms = 400 * DAY_MS
    for change in (bucket.empty, lambda: bucket.keep(0)):
        with pytest.raises(NotSafe, match="jumped ahead"):
            await change()
    await bucket.keep(2 * KEEP_S)
    bucket.world.end_faults()
    assert await bucket.kept() == ["a"]


@pytest.mark.parametrize("fault", ["missed the emptying", "missed the delete", "rolled back"])
def test_what_was_emptied_stays_gone_and_leaves_all_disks(fault):
    async def test(bucket):
        world, node = bucket.world, bucket.world.nodes["n3"]
        await bucket.put("secret", LARGE)
        await asyncio.sleep(1)
        if fault == "missed the delete":
            world.kill("n3")
        await bucket.delete("secret")
        await bucket.put("secret", b"harmless")
        await asyncio.sleep(1)
        snapshot = node.platter.snapshot()
        if fault != "rolled back":
            world.kill("n3")
        await bucket.empty("secret")
        await bucket.discard("other")
        if fault == "rolled back":
            world.kill("n3")
            node.platter = snapshot
        await bucket.restart("n3")
        bucket.resume_jobs()
        for _ in range(2):
            assert [await bucket.on(name).kept() for name in world.names] == [["other"]] * 3
            await asyncio.sleep(KEEP_S / 3)
        assert not [key for name in world.names for key in bucket.entries_on(name) if b"\0secret\0" in key]

    controlled()(test)()


@controlled()
async def test_the_list_of_emptied_paths_has_a_limit_and_makes_room(bucket):
    await bucket.discard("d/0", "kept")
    for number in range(ERASED_PATHS_MAX):
        await bucket.empty(f"d/{number}")
    for is_dry_run in (True, False):
        with pytest.raises(BucketStateInvalid, match="empty a folder"):
            await bucket.empty("kept", is_dry_run=is_dry_run)
    await bucket.empty("d/1")
    await bucket.empty("d/")
    await bucket.empty("e")
    assert await bucket.kept() == ["kept"]
    assert set((await bucket.trash()).cuts.erased) == {"d/", "e"}
    await asyncio.sleep(KEEP_S + 1)
    await bucket.empty("f")
    assert set((await bucket.trash()).cuts.erased) == {"", "f"}


@controlled()
async def test_a_full_disk_takes_the_order_to_empty(bucket):
    await bucket.discard("a")
    for node in bucket.world.nodes.values():
        node.platter.used_share = 0.97
    await asyncio.sleep(5)
    with pytest.raises(DynafsError):
        await bucket.put("new")
    await bucket.empty()
    assert await bucket.kept() == []


@controlled()
async def test_a_frozen_node_does_not_hold_up_a_change(bucket):
    await bucket.discard("a")
    bucket.world.pause("n3", 60)
    async with asyncio.timeout(30):
        await bucket.empty()
    assert await bucket.kept() == []


@controlled(postpones_upgrade=True)
async def test_nothing_changes_before_the_upgrade_is_finished(bucket):
    for change in (bucket.empty, lambda: bucket.keep(60)):
        with pytest.raises(NotSafe, match="the upgrade is not finished"):
            await change()


@controlled()
async def test_changes_erase_nothing_that_a_long_shutdown_has_spared(bucket):
    await bucket.discard("a", "b")
    await asyncio.sleep(20)
    bucket.world.kill(*bucket.world.names)
    bucket.world.sleep(5)
    await bucket.restart(*bucket.world.names)
    await bucket.on("n1").empty("a")
    await bucket.on("n1").keep(2 * KEEP_S, may_shorten=False)
    assert await bucket.on("n1").kept() == ["b"]


@controlled()
async def test_a_node_with_a_mistyped_default_goes_by_that_of_the_others(bucket):
    bucket.resume_jobs()
    await bucket.discard("a", "b")
    await asyncio.sleep(10)
    bucket.world.healing = replace(bucket.world.healing, trash_keep_s=0)
    await bucket.restart("n1")
    with pytest.raises(BucketStateInvalid, match="would shorten it"):
        await bucket.on("n1").keep(60, may_shorten=False)
    await bucket.on("n1").empty("a")
    assert await bucket.on("n2").kept() == ["b"]


@controlled(default_s=0)
async def test_a_node_that_was_down_learns_of_an_own_time_although_the_default_is_off(bucket):
    bucket.resume_jobs()
    bucket.world.kill("n3")
    await bucket.keep(KEEP_S)
    await asyncio.sleep(10)
    await bucket.restart("n3")
    await asyncio.sleep(3)
    assert bucket.on("n3").services.trash_rules.is_taking((await bucket.trash()).name)
