"""Repairs, returns and ring changes keep the trash as it is, and its damage raises no alarm."""

import asyncio
import random

from dynafs.core.files.trash.ledger import Cuts
from dynafs.core.ring import file_hash
from dynafs.core.ring.change import Change
from dynafs.sim.checks.history import History
from dynafs.sim.client import Target
from dynafs.sim.environment.caps import NO_ORPHAN_GRACE, SMALL_STRIPES, capped
from dynafs.sim.scenarios.absence_stage import COLLECTED_S, OUT_AFTER_S, cut_off, gone_out, leave_alone_with, returned
from dynafs.sim.scenarios.coded_stage import nodes_with, set_code
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import Stage, chunk_count, resume_jobs, rot_all
from tests.support.trash_world import TrashBucket
from tests.support.versioned_world import BUCKET, name_of, run_with_bucket

LARGE = random.Random(1).randbytes(3000)
RESTORED = {"deleted": "restored", "replaced": "restored"}
#: Longer than tombstones are kept.
KEEP_S = 90 * 86_400.0


class Upkept(TrashBucket):
    def __init__(self, world):
        super().__init__(world)
        self.stage = Stage(world, History())
        resume_jobs(self.stage)

    async def damage(self):
        """Delete a large object and replace a small one."""
        await self.put("deleted", LARGE)
        await self.put("replaced", b"good")
        self.good_ms, self.good = await self.now(), await self.state()
        await self.delete("deleted")
        await self.put("replaced", b"bad")
        await asyncio.sleep(1)

    async def assert_undone(self):
        assert await self.undo(self.good_ms) == RESTORED
        assert await self.state() == self.good
        version = await self.files.newest(name_of("deleted"))
        pieces = self.services.files.stream(name_of("deleted"), version, 0, version.size_bytes, None)
        assert b"".join([bytes(one) async for one in pieces]) == LARGE

    async def empty(self):
        await self.services.ledgers.cut((await self.trash()).name, Cuts(erased={"": await self.now()}))
        await self.services.ledgers.announce()

    async def problems(self):
        return [one.text for one in (await self.services.verdict()).problems]

    async def census(self):
        self.services.census.start(is_deep=True)
        await asyncio.sleep(30)
        return self.services.census.result()

    async def scrub(self):
        for node in self.world.running:
            self.world.nodes[node].services.jobs["scrub"].run_now()
        await asyncio.sleep(30)

    def entry_counts(self):
        return [len(self.entries_on(node)) for node in self.world.names]

    async def forget_tombstones(self):
        self.world.sleep(days=10)
        await asyncio.sleep(COLLECTED_S)
        assert name_of("deleted").key not in self.world.nodes["n1"].platter.index.tables["records"]


def upkept(**options):
    def run(test):
        with capped(SMALL_STRIPES | NO_ORPHAN_GRACE):
            run_with_bucket(test, Upkept, KEEP_S, partitions=8, **options)

    return lambda test: lambda: run(test)


@upkept()
async def test_a_lost_disk_and_damaged_chunks_get_the_trash_back(bucket):
    world = bucket.world
    await bucket.damage()
    chunks = chunk_count(bucket.stage)
    world.kill("n3")
    world.nodes["n3"].replace_disk()
    world.start("n3")
    await asyncio.sleep(COLLECTED_S)
    rot_all(bucket.stage, "n2")
    await bucket.scrub()
    assert (bucket.entry_counts(), chunk_count(bucket.stage), await bucket.problems()) == ([2, 2, 2], chunks, [])
    assert not world.nodes["n2"].platter.index.tables["quarantine"]
    await bucket.assert_undone()


@upkept(nodes=5, founders=3, zones="abcde")
async def test_the_trash_follows_the_ring_and_the_erasure_code(bucket):
    await bucket.damage()
    await change(bucket.stage, Change("replace", "n2", by="n4"), Change("replace", "n3", by="n5"))
    await settled(bucket.stage)
    await set_code(bucket.stage)
    await asyncio.sleep(2 * COLLECTED_S)
    assert bucket.entry_counts() == [2, 0, 0, 2, 2]
    assert (nodes_with(bucket.stage, "copies"), nodes_with(bucket.stage, "fragments")) == ([], ["n1", "n4", "n5"])
    await bucket.assert_undone()


@upkept()
async def test_lost_chunks_of_the_trash_raise_no_alarm_but_those_of_an_object_do(bucket):
    async def lose_all():
        for node in bucket.world.names:
            rot_all(bucket.stage, node)
        await bucket.scrub()
        return [one.path for one in (await bucket.services.loss_search.page("", 10)).objects]

    await bucket.damage()
    assert (await lose_all(), await bucket.problems()) == ([], [])
    census = await bucket.census()
    assert (census.is_whole, census.chunks, census.noncurrent) == (True, {}, 0)
    await asyncio.sleep(COLLECTED_S)
    assert await bucket.problems() == []

    await bucket.put("live", LARGE[::-1])
    assert await lose_all() == ["live"]
    assert any("objects are lost" in one for one in await bucket.problems())
    await bucket.delete("live")
    await asyncio.sleep(60)
    await bucket.problems()
    await asyncio.sleep(5)
    assert await bucket.problems() == []


@upkept()
async def test_a_lost_chunk_that_the_trash_shares_with_an_object_is_reported(bucket):
    await bucket.damage()
    await bucket.put("twin", LARGE)
    for node in bucket.world.names:
        rot_all(bucket.stage, node)
    await bucket.scrub()
    await asyncio.sleep(COLLECTED_S)
    problems = " ".join(await bucket.problems())
    assert "objects are lost" in problems
    assert "n2 has damaged chunks" in problems


@upkept()
async def test_a_proof_of_absence_outlasts_the_grace_of_tombstones(bucket):
    await bucket.damage()
    absent_ms = await bucket.now()
    await bucket.put("deleted", b"again")
    bucket.world.sleep(days=10)
    await asyncio.sleep(COLLECTED_S)
    assert bucket.entry_counts() == [3, 3, 3]
    assert await bucket.undo(absent_ms) == {"deleted": "deleted"}


@upkept()
async def test_a_rolled_back_disk_revives_nothing_that_was_emptied(bucket):
    world = bucket.world
    await bucket.damage()
    snapshot = world.nodes["n3"].platter.snapshot()
    await bucket.put("replaced", b"later")
    await bucket.empty()
    await bucket.forget_tombstones()
    world.kill("n3")
    world.nodes["n3"].platter = snapshot
    world.start("n3")
    await asyncio.sleep(2 * COLLECTED_S)
    assert (bucket.entry_counts(), chunk_count(bucket.stage), await bucket.problems()) == ([0, 0, 0], 0, [])
    assert not snapshot.aside
    repairs = [node.services.anti_entropy.job.status for node in world.nodes.values()]
    mended = [one.mended for one in repairs]
    await asyncio.sleep(60)
    assert [one.mended for one in repairs] == mended


@upkept(out_after_s=OUT_AFTER_S)
async def test_a_member_that_was_out_revives_nothing_that_was_emptied(bucket):
    await bucket.damage()
    cut_off(bucket.stage)
    await gone_out(bucket.stage)
    await bucket.put("replaced", b"later")
    await bucket.empty()
    await asyncio.sleep(COLLECTED_S)
    await returned(bucket.stage)
    await asyncio.sleep(COLLECTED_S)
    assert (bucket.entry_counts(), chunk_count(bucket.stage), await bucket.problems()) == ([0, 0, 0], 0, [])


@upkept(nodes=4, out_after_s=OUT_AFTER_S)
async def test_a_failed_write_that_is_withdrawn_leaves_no_past(bucket):
    path = next(one for one in "abcdefghijklmnop" if bucket.world.owners(file_hash(name_of(one).key))[0] == "n3")
    target = Target(BUCKET, path)
    await bucket.put(path, b"good")
    await asyncio.sleep(5)
    await leave_alone_with(bucket.stage, (target, bucket.stage.client.put("n3", target, "failed", 9000)))
    assert bucket.entry_counts() == [0, 0, 1, 0]
    await gone_out(bucket.stage)
    await asyncio.sleep(COLLECTED_S)
    at_ms = await bucket.now()
    await returned(bucket.stage)
    await asyncio.sleep(60)
    await bucket.put(path, b"bad")
    assert await bucket.undo(at_ms) == {path: "restored"}
    assert (await bucket.files.newest(name_of(path))).inline == b"good"


@upkept(nodes=4, founders=3)
async def test_a_former_member_brings_no_entry_back(bucket):
    world = bucket.world
    await bucket.damage()
    world.cut_power("n3")
    await asyncio.sleep(10)
    await change(bucket.stage, Change("replace", "n3", by="n4"))
    await settled(bucket.stage)
    await bucket.empty()
    await bucket.forget_tombstones()
    world.start("n3")
    await asyncio.sleep(2 * COLLECTED_S)
    assert bucket.entry_counts() == [0, 0, 0, 0]
