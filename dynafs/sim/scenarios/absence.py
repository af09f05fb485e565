"""Members go out and are vacated while nobody acts. `returns` has what they bring back."""

import asyncio
from dataclasses import replace

import msgspec

from dynafs.core.files import BucketPolicy
from dynafs.core.files.versioning import VersioningMode
from dynafs.core.ring.change import Change
from dynafs.core.ring.transition import Step
from dynafs.sim.assembling import copy
from dynafs.sim.client import Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import HEALING
from dynafs.sim.scenarios.absence_stage import (
    ABSENT,
    ONE_SPARE,
    OUT_AFTER_S,
    REBUILD_AFTER_S,
    THREE_OWNERS,
    cut_off,
    gone_out,
    returned,
    within,
)
from dynafs.sim.scenarios.coded_stage import nodes_with, put_coded, set_code
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.room import ABOVE_SOFT
from dynafs.sim.scenarios.stage import (
    LARGE,
    MIDDLE,
    Stage,
    chunk_count,
    expect,
    restart_with,
    resume_jobs,
    scenario,
    stop_jobs,
    until,
)

SELF_HEALING = msgspec.structs.replace(HEALING, out_after_s=OUT_AFTER_S, rebuild_after_s=100.0)
ABOVE_HARD = 0.96
PATHS = [f"f{number}" for number in range(8)]


async def _dies_and_returns(stage: Stage) -> None:
    world = stage.world
    await restart_with(stage, SELF_HEALING)
    # Until clocks cannot be ahead of the restart any more, versioning needs every member.
    world.sleep(1.0)
    founded = world.ring_state.ring
    services = world.nodes["n1"].services
    for path in PATHS:
        expect(await stage.put("n1", path, f"old {path}", MIDDLE), "a write failed")
    for bucket in ("empty", "kept"):
        await services.buckets.make(bucket, BucketPolicy(r=2, w=2))
    world.cut_power(ABSENT)
    await until(lambda: world.ring_state.out == [ABSENT], 0.01)
    await services.bucket_deleter.delete("empty")
    await services.versioning.set_mode("kept", VersioningMode.ENABLED)
    await asyncio.sleep(5.0)
    before = chunk_count(stage)
    for path in PATHS[:4]:
        expect(await stage.client.delete("n2", Target("demo", path)), "a delete failed")
    await until(lambda: chunk_count(stage) < before, 0.01)
    expect(not world.ring_state.newest.vacated, "space was freed only after the rebuild")
    await until(lambda: world.ring_state.ring.vacated == (ABSENT,), 0.1)
    expect(await stage.put("n4", PATHS[-1], "new", MIDDLE), "a write failed")
    world.network.heal()
    world.start(ABSENT)
    await until(lambda: not world.ring_state.away and not world.ring_state.ring.vacated, 0.1)
    ring = world.ring_state.ring
    expect((ring.owners, ring.holders) == (founded.owners, founded.holders), "the member has other partitions now")
    for path in PATHS:
        expect(await stage.get(ABSENT, path), "a read failed")


@scenario(WorldOptions(nodes=4, partitions=8))
async def member_goes_out_and_returns(stage: Stage) -> None:
    """Settings change, space is freed and the copies are rebuilt without it. It gets its own partitions back."""
    await _dies_and_returns(stage)


@scenario(WorldOptions(nodes=4, zones="abcd", partitions=8))
async def holder_goes_out_and_returns(stage: Stage) -> None:
    """The same with fragments."""
    await set_code(stage)
    await _dies_and_returns(stage)


@scenario(replace(THREE_OWNERS, nodes=5))
async def two_owners_die_together(stage: Stage) -> None:
    """Each of them could go out, but not both: their partitions would have no quorum that knows all writes."""
    stage.world.kill(*stage.owners("f")[1:])
    await asyncio.sleep(3 * OUT_AFTER_S)
    expect(stage.world.ring_state.out, "neither goes out")


@scenario(THREE_OWNERS)
async def minority_misses_a_member(stage: Stage) -> None:
    """The node that looks after absences loses its link to one member, then to both. Only that node itself goes out."""
    world = stage.world
    world.network.cut(["n1", "n3"], ["n1", "n3"])
    await asyncio.sleep(4 * OUT_AFTER_S)
    expect(world.ring_state.version == 1, "a member that the majority reaches was put out")
    cut_off(stage, "n1")
    await gone_out(stage, "n1")
    await asyncio.sleep(2 * OUT_AFTER_S)
    expect(not world.nodes["n1"].services.cluster.view.away, "a minority has put a member out")
    await returned(stage)
    expect(stage.history.counts["members out"] == 1, "what a minority has seen puts a member out later")


@scenario(THREE_OWNERS)
async def member_is_back_just_before_the_vote(stage: Stage) -> None:
    """Its time is up, but it connects before the others next look at their peers. It stays in."""
    world = stage.world
    stop_jobs(stage, "absences")
    world.kill(ABSENT)
    await asyncio.sleep(2 * OUT_AFTER_S)
    world.start(ABSENT)
    await until(lambda: world.nodes["n1"].peers.is_up(ABSENT))
    resume_jobs(stage)
    await asyncio.sleep(OUT_AFTER_S)
    expect(world.ring_state.version == 1, "a member that is connected was put out")


@scenario(ONE_SPARE, faults=("unmount",))
async def disk_vanishes_under_a_running_node(stage: Stage) -> None:
    """The node still answers. It goes out and is vacated all the same, and returns with a new disk."""
    world = stage.world
    expect(await stage.put("n1", "f", "v", LARGE), "a write fails with all nodes up")
    world.nodes[ABSENT].platter.is_mounted = False
    await gone_out(stage)
    await within(60.0, lambda: world.ring_state.ring.vacated, "no rebuild")
    world.kill(ABSENT)
    world.nodes[ABSENT].replace_disk()
    await returned(stage)


@scenario(replace(THREE_OWNERS, zones="abc"))
async def stripes_are_copied_while_a_holder_is_out(stage: Stage) -> None:
    """A copy, and a copy onto itself as for new tags, share the fragments that are left. An upload stores copies."""
    await put_coded(stage)
    stage.world.kill(ABSENT)
    await gone_out(stage)
    for path in ("copy", "f"):
        expect(await copy(stage.client, "n1", Target("demo", path), "f", f"as {path}"), "a copy fails")
    expect(not nodes_with(stage, "copies"), "a copy moves bytes while a holder is out")
    expect(await stage.put("n1", "new", "new", MIDDLE), "a write fails while a holder is out")
    expect(nodes_with(stage, "copies"), "an upload relies on four fragments")
    await returned(stage)


async def _begin_rebuild(stage: Stage) -> None:
    """Let the rebuild of a member begin, without any pull yet."""
    stop_jobs(stage, "ring")
    stage.world.kill(ABSENT)
    await within(60.0, lambda: stage.world.ring_state.newest.vacated, "no rebuild")


@scenario(ONE_SPARE)
async def return_overtakes_the_rebuild(stage: Stage) -> None:
    """The rebuild is cancelled, instead of being finished and undone."""
    world = stage.world
    expect(await stage.put("n1", "f", "v", LARGE), "a write fails with all nodes up")
    await _begin_rebuild(stage)
    await returned(stage)
    expect(world.ring_state.ring.epoch == world.founded.epoch, "the ring has changed")
    resume_jobs(stage)


@scenario(replace(ONE_SPARE, chunk_kib=128), faults=("fill",))
async def rebuild_runs_out_of_room(stage: Stage) -> None:
    """Clients fill the disks after the rebuild has begun. It cancels itself, and begins again when there is room."""
    world = stage.world
    expect(await stage.client.put("n1", Target("demo", "f"), "v", 2 << 20, 1 << 17), "a write fails with all nodes up")
    await _begin_rebuild(stage)
    await _fill(stage, ABOVE_SOFT)
    resume_jobs(stage)
    await within(6 * REBUILD_AFTER_S, lambda: world.ring_state.step is Step.STABLE, "a rebuild waits forever")
    await asyncio.sleep(2 * REBUILD_AFTER_S)
    expect(not world.ring_state.newest.vacated, "a rebuild goes on without room")
    await _fill(stage, 0.5)
    await within(6 * REBUILD_AFTER_S, lambda: world.ring_state.ring.vacated, "no rebuild, although there is room")


async def _fill(stage: Stage, share: float) -> None:
    """Set the used share of all disks, and wait until the nodes have noticed."""
    for node in stage.world.nodes.values():
        node.platter.used_share = share
    await asyncio.sleep(2.0)


@scenario(WorldOptions(nodes=4, zones="abcd", partitions=8), faults=("fill",))
async def full_disks_are_emptied_while_a_dead_node_leaves(stage: Stage) -> None:
    """The leave waits for room, long before the node would go out. Deleting everything frees the space all the same,
    and then uploads succeed and the change ends."""
    world = stage.world
    await put_coded(stage, LARGE)
    world.kill(ABSENT)
    await _fill(stage, ABOVE_HARD)
    await change(stage, Change("leave", ABSENT))
    await asyncio.sleep(5.0)
    expect(not await stage.put("n1", "more", "refused", LARGE), "full disks take an upload")
    expect(await stage.client.delete("n1", Target("demo", "f")), "full disks take no delete")
    expect(world.ring_state.step is Step.MOVING, "the change needs no room")
    await within(200.0, lambda: set(nodes_with(stage, "fragments")) <= {ABSENT}, "deleting frees no space")
    await _fill(stage, 0.0)
    expect(await stage.put("n1", "more", "taken", LARGE), "empty disks take no upload")
    await settled(stage)
