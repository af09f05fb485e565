"""Absences and reviews beside a second problem: restored disks, failed writes, a dead owner, a disk without room."""

import asyncio
from dataclasses import replace

import msgspec

from dynafs.core.files import BucketPolicy, FileName
from dynafs.core.files.versioning import VERSIONING, Versioning
from dynafs.core.ring import file_hash
from dynafs.core.wire.erasure import encode
from dynafs.core.wire.segments import chunk_id_of
from dynafs.local.ports.progress import Doubt
from dynafs.sim.client import Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.absence_stage import (
    ABSENT,
    COLLECTED_S,
    ONE_SPARE,
    THREE_OWNERS,
    gone_out,
    holders_of,
    leave_alone_with,
    make_bucket,
    returned,
    within,
)
from dynafs.sim.scenarios.coded_stage import set_code
from dynafs.sim.scenarios.remains import _free
from dynafs.sim.scenarios.rollback import _restore, _snapshots
from dynafs.sim.scenarios.stage import LARGE, MIDDLE, SMALL, Stage, expect, restart_with, scenario


@scenario(WorldOptions(nodes=4, partitions=8), faults=("restored_disk",))
async def review_keeps_a_file_whose_bucket_nobody_knows(stage: Stage) -> None:
    """All nodes are restored. One snapshot is late enough for a file, and none for the record of its bucket."""
    world = stage.world
    await stage.client.ask("n1", lambda services: services.absences.set_healing(is_on=True))
    late = next(name for name in world.names if name not in world.owners(file_hash(FileName.of_bucket("demo").key)))
    path = next(f"f{number}" for number in range(99) if late in stage.owners(f"f{number}"))
    snapshots = await _snapshots(stage, *(name for name in world.names if name != late))
    expect(await stage.put(late, path, "only copy", SMALL), "the write failed")
    snapshots |= await _snapshots(stage, late)
    for one in snapshots.values():
        one.doubt = Doubt.LIVE_COPY
    _restore(stage, snapshots)
    await world.wait_connected()
    expect(holders_of(stage, Target("demo", path)), "the last copy of a file was withdrawn")
    expect(await stage.put("n1", "makes the bucket again", "other"), "a write failed")


@scenario(replace(ONE_SPARE, zones="abcd"))
async def rebuild_passes_a_partial_stripe(stage: Stage) -> None:
    """A write has failed after three fragments. The dead member could have a fourth, but is not waited for."""
    world = stage.world
    await set_code(stage)
    usual = world.healing
    await restart_with(stage, msgspec.structs.replace(usual, reference_age_s=86_400.0))
    body = bytes(range(256)) * (LARGE // 256)
    chunk_id = chunk_id_of(body)
    pieces = zip(world.nodes["n1"].services.cluster.view.slots(chunk_id), encode(chunk_id, body), strict=True)
    for place, fragment in [one for one in pieces if one[0].node != ABSENT][:3]:
        await world.nodes[place.node].store.put_chunk(
            place.piece_id, b"u" * 16, FileName("demo", "z").key, bytes(fragment)
        )
    world.kill(ABSENT)
    await within(60.0, lambda: world.ring_state.ring.vacated, "the rebuild waits for the dead member")
    await restart_with(stage, usual)
    await returned(stage)


@scenario(replace(THREE_OWNERS, nodes=4), faults=("lost_disk",))
async def return_waits_for_a_dead_owner(stage: Stage) -> None:
    """A member must withdraw a write, and another owner is dead. It counts for nothing until that has a new disk."""
    world = stage.world
    await make_bucket(stage, "brief")
    targets = (Target("brief", f"f{number}") for number in range(99))
    target = next(one for one in targets if world.owners(file_hash(one.file.key))[0] == ABSENT)
    dead = next(name for name in world.owners(file_hash(target.file.key)) if name not in (ABSENT, "n1"))
    await leave_alone_with(stage, (target, stage.client.put(ABSENT, target, "failed", SMALL, 1024)))
    await gone_out(stage)
    await asyncio.sleep(5.0)
    await stage.client.ask("n1", lambda services: services.bucket_deleter.delete("brief"))
    world.kill(dead)
    world.network.heal()
    await within(30.0, lambda: not world.ring_state.out, "the return does not begin")
    await asyncio.sleep(20.0)
    reports = await stage.client.ask("n1", lambda services: services.surveyor.ask())
    expect(ABSENT in world.ring_state.away and not reports[ABSENT].is_serving, "a returning member counts as serving")
    world.nodes[dead].replace_disk()
    await returned(stage)
    expect(not holders_of(stage, target), "a file of the deleted bucket is back")


async def _strand_failed_write(stage: Stage) -> None:
    """A member alone has a failed write, and its walk confirms the chunks. Then the others delete the bucket."""
    target = Target("brief", "f")
    await make_bucket(stage, "brief")
    await leave_alone_with(stage, (target, stage.client.put(ABSENT, target, "failed", MIDDLE, 1024)))
    await gone_out(stage)
    await asyncio.sleep(COLLECTED_S)
    references = await stage.world.nodes[ABSENT].store.scan_references(b"", 100)
    expect(any(reference.was_listed for reference in references), "the walk has confirmed nothing")
    await stage.client.ask("n1", lambda services: services.bucket_deleter.delete("brief"))


async def _return_raises_alarm(stage: Stage) -> bool:
    """Let the member return and withdraw its write. Return whether a node then reports missing objects."""
    await returned(stage)
    await asyncio.sleep(COLLECTED_S)
    return any(node.services.collector.backstop.tally.is_alarming for node in stage.world.nodes.values())


@scenario(THREE_OWNERS)
async def withdrawn_write_raises_no_alarm(stage: Stage) -> None:
    """All other owners confirm that the write has failed."""
    await _strand_failed_write(stage)
    expect(not await _return_raises_alarm(stage), "the withdrawn write passes for a lost object")


@scenario(replace(THREE_OWNERS, zones="abc"))
async def withdrawn_fragments_raise_no_alarm(stage: Stage) -> None:
    """The same with erasure coding, where the member's references are those of fragments."""
    await set_code(stage)
    await _strand_failed_write(stage)
    expect(not await _return_raises_alarm(stage), "the withdrawn write passes for a lost object")


@scenario(THREE_OWNERS, faults=("lost_disk",))
async def withdrawal_beside_a_new_disk_raises_no_alarm(stage: Stage) -> None:
    """An owner with a new disk can confirm nothing, but a file of a deleted bucket is not missing."""
    await _strand_failed_write(stage)
    stage.world.kill("n2")
    stage.world.nodes["n2"].replace_disk()
    expect(not await _return_raises_alarm(stage), "the withdrawn write passes for a lost object")


@scenario(THREE_OWNERS)
async def unsure_withdrawal_raises_the_alarm(stage: Stage) -> None:
    """The file is older than its bucket, which acknowledges at one node, so it may have been the only copy."""
    await _strand_failed_write(stage)
    await stage.client.ask("n1", lambda services: services.buckets.make("brief", BucketPolicy(r=3, w=1)))
    expect(await _return_raises_alarm(stage), "a file that may be lost passes for a failed upload")
    await _free(stage.client)


@scenario(THREE_OWNERS)
async def file_older_than_its_bucket_is_set_aside(stage: Stage) -> None:
    """A member alone has a file from before its bucket, which acknowledges at one node. Here the bucket was made again.
    But one that was made under a wrong clock looks the same, and the file may then be the only copy."""
    await _withdraw_older_file(stage, "brief")


@scenario(THREE_OWNERS)
async def each_absence_sets_its_files_aside(stage: Stage) -> None:
    """That happens twice without a restart. The folder from the first return lacks the second file."""
    await _withdraw_older_file(stage, "brief")
    await _withdraw_older_file(stage, "later")


async def _withdraw_older_file(stage: Stage, bucket: str) -> None:
    world = stage.world
    target = Target(bucket, "f")
    await make_bucket(stage, bucket)
    await leave_alone_with(stage, (target, stage.client.put(ABSENT, target, "failed", SMALL, 1024)))
    await gone_out(stage)
    await asyncio.sleep(world.nodes["n1"].services.settings.cluster.max_clock_skew_ms / 1000)
    await stage.client.ask("n1", lambda services: services.bucket_deleter.delete(bucket))
    await stage.client.ask("n1", lambda services: services.buckets.make(bucket, BucketPolicy(r=3, w=1)))
    world.network.heal()
    await returned(stage)
    expect(not holders_of(stage, target), "a file of the deleted bucket is back")
    kept = (folder.index.record(target.file.key) for folder in world.nodes[ABSENT].platter.aside)
    expect(any(kept), "the file was dropped without a copy")


@scenario(replace(ONE_SPARE, chunk_kib=128), faults=("lost_disk",))
async def change_back_needs_room(stage: Stage) -> None:
    """The dead member returns with a disk that has no room. The ring stays as it is until there is."""
    world = stage.world
    # Less data is moved without a look at the room.
    expect(await stage.client.put("n1", Target("demo", "f"), "v", 2 << 20, 1 << 17), "a write failed")
    world.kill(ABSENT)
    await within(60.0, lambda: world.ring_state.ring.vacated, "the data is not rebuilt")
    world.nodes[ABSENT].replace_disk()
    world.nodes[ABSENT].platter.used_share = 0.92
    world.start(ABSENT)
    await within(60.0, lambda: not world.ring_state.away, "the member does not return")
    await asyncio.sleep(10.0)
    expect(world.ring_state.next_ring is None and world.ring_state.ring.vacated, "data moves to a disk without room")
    world.nodes[ABSENT].platter.used_share = 0.0
    await returned(stage)


@scenario(THREE_OWNERS, faults=("lost_disk",))
async def return_passes_an_abandoned_switch(stage: Stage) -> None:
    """A switch to versioning was given up. Ending it needs an owner that refills, which needs the return."""
    world = stage.world
    target = Target("half", "f")
    await make_bucket(stage, target.bucket)
    await leave_alone_with(stage, (target, stage.client.put(ABSENT, target, "failed", SMALL, 1024)))
    await gone_out(stage)
    mark = Versioning(switch_id="given up").setting
    await stage.client.ask("n1", lambda services: services.bucket_settings.change(target.bucket, VERSIONING, mark))
    world.kill("n2")
    world.nodes["n2"].replace_disk()
    await returned(stage)
