"""What a member brings back from an absence: nothing that the others have given up, and all that only it has."""

import asyncio
from contextlib import suppress
from dataclasses import replace

from dynafs.config.sections import DAY_S
from dynafs.core.files import BucketPolicy
from dynafs.core.files.versioning import VersioningMode
from dynafs.core.ring import file_hash
from dynafs.core.wire.messages.records import StoreRecord
from dynafs.errors import DynafsError
from dynafs.sim.client import Target
from dynafs.sim.environment.loop import Life
from dynafs.sim.environment.world import HEALING
from dynafs.sim.scenarios.absence_stage import (
    ABSENT,
    COLLECTED_S,
    ONE_SPARE,
    THREE_OWNERS,
    cut_off,
    gone_out,
    holders_of,
    leave_alone_with,
    make_bucket,
    returned,
    within,
)
from dynafs.sim.scenarios.availability import make_available
from dynafs.sim.scenarios.coded_stage import Obstacle
from dynafs.sim.scenarios.lost_majority import replace_disks
from dynafs.sim.scenarios.ring import see_all
from dynafs.sim.scenarios.stage import LARGE, MIDDLE, SMALL, Stage, expect, resume_jobs, scenario, stop_jobs
from dynafs.sim.versions.client import VersionClient

FILE = Target("demo", "f")
#: The absent member has only some of a file's chunks, and keeps its partitions.
FOUR_OWNERS = replace(THREE_OWNERS, nodes=4)


def _owned(stage: Stage, bucket: str) -> Target:
    """Return a file of which the absent member is the first owner."""
    targets = (Target(bucket, f"f{number}") for number in range(100))
    return next(one for one in targets if stage.world.owners(file_hash(one.file.key))[0] == ABSENT)


async def _fail_to_replace(stage: Stage) -> Target:
    target = _owned(stage, "demo")
    client = stage.client
    expect(await client.put("n1", target, "good", MIDDLE), "a write fails with all nodes up")
    await leave_alone_with(stage, (target, client.put(ABSENT, target, "failed", LARGE)))
    return target


@scenario(FOUR_OWNERS)
async def failed_write_loses_its_chunks_during_an_absence(stage: Stage) -> None:
    """Only a member that is out has a failed write, so its chunks are collected. It must not replace the good file."""
    target = await _fail_to_replace(stage)
    await gone_out(stage)
    await asyncio.sleep(COLLECTED_S)
    await returned(stage)
    await see_all(stage, {target.path: "good"}, "after the return")


@scenario(FOUR_OWNERS)
async def failed_write_waits_on_a_member_that_stays_in(stage: Stage) -> None:
    """Healing is off, so the member is only down, and nothing will review its failed write. That keeps its chunks."""
    await stage.client.ask("n1", lambda services: services.absences.set_healing(is_on=False))
    target = await _fail_to_replace(stage)
    await asyncio.sleep(COLLECTED_S)
    expect(not stage.world.ring_state.away, "a member goes out while healing is off")
    await returned(stage)
    await stage.world.wait_connected()
    expect(await stage.client.get(ABSENT, target._replace(r=3)), "the newest version of a file has lost its chunks")


@scenario(THREE_OWNERS)
async def bucket_is_deleted_during_an_absence(stage: Stage) -> None:
    """A member that is out has failed writes in two buckets. Both are deleted, and one is made again. Neither gets a
    file: not by a repair that the member sends before its review, and not afterwards."""
    world = stage.world
    client = stage.client
    targets = [Target("gone", "f"), Target("again", "f")]
    for target in targets:
        await make_bucket(stage, target.bucket)
    await leave_alone_with(stage, *((one, client.put(ABSENT, one, "failed", SMALL)) for one in targets))
    await gone_out(stage)
    for target in targets:
        expect(await client.delete_bucket("n1", target.bucket), "a member that is out keeps a bucket from deletion")
    # Within the clock skew, the write may be later than the new bucket.
    world.sleep(1.0)
    await client.ask("n1", lambda services: services.buckets.find_or_make("again"))
    stop_jobs(stage, "return")
    world.network.heal()
    await world.wait_connected()
    absent = world.nodes[ABSENT]
    key = targets[0].file.key
    with suppress(DynafsError):
        await absent.services.cluster.call("n1", StoreRecord(key), absent.store.read_record(key))
    expect(holders_of(stage, targets[0]) == [ABSENT], "a peer takes a record from a member that is out")
    resume_jobs(stage)
    await returned(stage)
    expect(not any(holders_of(stage, one) for one in targets), "a file of a deleted bucket is back")


@scenario(THREE_OWNERS)
async def versioning_begins_during_an_absence(stage: Stage) -> None:
    """A member that is out has a failed write from a clock that is ahead, and has cached that the bucket keeps no
    history. Neither that write nor its next one may overwrite a version."""
    world = stage.world
    await make_bucket(stage, "demo")
    # With another versioned bucket, the switch changes nothing in the ring's state.
    await make_bucket(stage, "other")
    expect(await VersionClient(world, stage.history, "other").set_mode("n1", VersioningMode.ENABLED), "no versioning")
    client = VersionClient(world, stage.history, "demo")
    target = _owned(stage, "demo")
    expect(await client.put(ABSENT, target.path, "plain"), "a write fails with all nodes up")
    world.nodes[ABSENT].clock.offset_ms = 40_000
    await leave_alone_with(stage, (target, client.put(ABSENT, target.path, "failed")))
    await gone_out(stage)
    expect(await client.set_mode("n1", VersioningMode.ENABLED), "a member that is out prevents versioning")
    for value in ("v1", "v2"):
        expect(await client.put("n1", target.path, value), "a write fails while a member is out")
    await returned(stage)
    await client.versions(ABSENT)
    expect(await client.put(ABSENT, target.path, "v3"), "a write fails after the return")


@scenario(ONE_SPARE, faults=("lost_disk",))
async def disks_are_replaced_during_an_absence(stage: Stage) -> None:
    """Two disks are replaced one after the other while a member is out, which its review takes for a fork. Its failed
    write has lost its chunks, and must not become a version."""
    world = stage.world
    await make_bucket(stage, "demo")
    client = VersionClient(world, stage.history, "demo")
    target = _owned(stage, "demo")
    expect(await client.set_mode("n1", VersioningMode.ENABLED), "no versioning")
    expect(await client.put(ABSENT, target.path, "v1"), "a write fails with all nodes up")

    def is_head(node: str, request: object) -> bool:
        return node != ABSENT and isinstance(request, StoreRecord) and request.key == target.file.key

    obstacle = Obstacle(stage, "fails", is_head)
    expect(not await client.put(ABSENT, target.path, "failed", LARGE), "one owner is enough for a write")
    cut_off(stage)
    obstacle.lift()
    await within(60.0, lambda: ABSENT in world.nodes["n1"].services.cluster.view.state.ring.vacated, "no rebuild")
    expect(await client.put("n1", target.path, "v2"), "a write fails while a member is out")
    await asyncio.sleep(COLLECTED_S)
    for name in ("n1", "n2"):
        replace_disks(stage, name)
        await world.wait_connected("n1", "n2", "n4")
    await returned(stage)


async def _keep_only_record(stage: Stage, target: Target) -> None:
    await leave_alone_with(stage, (target, stage.client.put(ABSENT, target, "alone", LARGE)))
    expect(stage.history.stamps.get(target.name), "one owner is not enough for a write")
    await gone_out(stage)
    expect(not await stage.client.delete_bucket("n1", target.bucket), "a bucket with a file is deleted")
    await asyncio.sleep(COLLECTED_S)
    await returned(stage)
    expect(await stage.client.get("n1", target._replace(r=3)), "an acknowledged file has lost its chunks")


@scenario(FOUR_OWNERS)
async def only_record_of_a_write_is_out(stage: Stage) -> None:
    """With W = 1, a member that is out may have the only record of an acknowledged file. Its chunks stay."""
    await make_bucket(stage, "weak", BucketPolicy(r=3, w=1))
    await _keep_only_record(stage, _owned(stage, "weak"))


@scenario(FOUR_OWNERS)
async def only_record_of_an_available_write_is_out(stage: Stage) -> None:
    """The same in an available bucket, in which a request lowers W."""
    await make_available(stage, "loose", "last-writer-wins")
    await _keep_only_record(stage, _owned(stage, "loose")._replace(w=1))


@scenario(THREE_OWNERS)
async def file_is_deleted_during_an_absence(stage: Stage) -> None:
    """The absence outlasts the grace of the tombstone, and the other nodes restart. The file stays deleted."""
    world = stage.world
    expect(await stage.put(ABSENT, "f", "old"), "a write fails with all nodes up")
    await asyncio.sleep(1.0)
    world.kill(ABSENT)
    await gone_out(stage)
    expect(await stage.client.delete("n1", FILE), "a delete fails while a member is out")
    world.kill("n1", "n2")
    world.sleep(2 * HEALING.tombstone_grace_s / DAY_S)
    world.start("n1", "n2")
    await asyncio.sleep(3.0)
    for name in world.running:
        world.nodes[name].services.walker.job.run_now()
    await asyncio.sleep(3.0)
    await returned(stage)
    await stage.client.get(ABSENT, FILE._replace(r=3))


@scenario(replace(THREE_OWNERS, nodes=5))
async def disk_is_lost_during_an_absence(stage: Stage) -> None:
    """Two owners have a write. One goes out, and the other loses its disk. No read returns the older version that the
    third one has, and the return keeps the only copy."""
    world = stage.world
    path = _owned(stage, "demo").path
    _, stale, wiped = stage.owners(path)
    expect(await stage.put("n1", path, "old"), "a write fails with all nodes up")
    stop_jobs(stage, "anti-entropy", "handoff", "walk")
    await asyncio.sleep(1.0)
    obstacle = Obstacle(stage, "fails", lambda node, one: node not in (ABSENT, wiped) and isinstance(one, StoreRecord))
    expect(await stage.put(wiped, path, "new"), "two owners are not enough for a write")
    cut_off(stage)
    await gone_out(stage)
    world.cut_power(wiped)
    world.nodes[wiped].replace_disk()
    world.start(wiped)
    obstacle.lift()
    await asyncio.sleep(30.0)
    await stage.get(stale, path)
    resume_jobs(stage)
    await returned(stage)


@scenario(replace(ONE_SPARE, chunk_kib=32))
async def return_moves_only_differences(stage: Stage) -> None:
    """One percent of the data is written while a member is vacated. It gets under five percent, however long the return
    and the change back take to begin."""
    world = stage.world
    chunk_bytes = 32 << 10
    received: list[int] = []
    for number in range(10):
        expect(await stage.put("n1", f"f{number}", f"v{number}", 10 * chunk_bytes), "a write fails with all nodes up")
    founded = world.ring_state.ring
    cut_off(stage)
    await within(60.0, lambda: world.ring_state.ring.vacated, "no rebuild")
    expect(await stage.put("n1", "new", "new", chunk_bytes), "a write fails while a member is out")
    send = world.network.send

    def count(source: Life, target: str, target_life: int, data: bytes) -> None:
        received.append(len(data) if target == ABSENT else 0)
        send(source, target, target_life, data)

    world.network.send = count  # type: ignore[method-assign]
    stop_jobs(stage, "return", "absences")
    world.network.heal()
    for job in ("return", "absences"):
        # The member's jobs would find that its chunks belong to others now.
        await asyncio.sleep(HEALING.reference_age_s)
        for node in world.nodes.values():
            node.services.jobs[job].resume()
    await returned(stage)
    expect(world.ring_state.ring.owners == founded.owners, "the member has other partitions now")
    expect(sum(received) < 5 * chunk_bytes, f"the return has moved {sum(received)} bytes")
