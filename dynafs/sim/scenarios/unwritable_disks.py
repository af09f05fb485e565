"""Members go out and return while some disks take no writes."""

import asyncio
from dataclasses import replace

from dynafs.core.wire.messages.ring import LearnRing
from dynafs.core.wire.ring import encode_ring_state
from dynafs.errors import DynafsError
from dynafs.sim.client import Target
from dynafs.sim.scenarios.absence import ABOVE_HARD
from dynafs.sim.scenarios.absence_stage import (
    ABSENT,
    COLLECTED_S,
    OUT_AFTER_S,
    THREE_OWNERS,
    gone_out,
    leave_alone_with,
    returned,
    within,
)
from dynafs.sim.scenarios.ring import see_all
from dynafs.sim.scenarios.stage import LARGE, MIDDLE, Stage, expect, resume_jobs, scenario, stop_jobs

PATHS = [f"f{number}" for number in range(8)]
#: More syncs than a scenario makes.
ALL_SYNCS = 1_000_000


async def _put_all(stage: Stage) -> None:
    for path in PATHS:
        expect(await stage.put("n1", path, path, MIDDLE), "a write fails with all nodes up")
    await asyncio.sleep(1.0)


async def _read_all(stage: Stage, node: str) -> None:
    for path in PATHS:
        expect(await stage.get(node, path), f"a read through {node} fails")


@scenario(THREE_OWNERS, faults=("unmount",))
async def member_without_a_disk_serves_reads_while_out(stage: Stage) -> None:
    """It cannot store the state that puts it out. Reads through it succeed, and show what it has missed."""
    await _put_all(stage)
    stage.world.nodes[ABSENT].platter.is_mounted = False
    await within(OUT_AFTER_S + 10, lambda: stage.world.ring_state.out, f"{ABSENT} stays in")
    expect(await stage.put("n1", PATHS[0], "new", MIDDLE), "a write fails")
    await _read_all(stage, ABSENT)
    stage.world.kill(ABSENT)
    stage.world.nodes[ABSENT].platter.is_mounted = True
    await returned(stage)


@scenario(replace(THREE_OWNERS, nodes=5), faults=("sync_failure",))
async def disk_rejects_writes_while_another_member_goes_out(stage: Stage) -> None:
    """The node counts for reads and serves them. It confirms the new state only once that is on its disk."""
    world = stage.world
    failing = stage.world.nodes["n2"]
    await _put_all(stage)
    failing.platter.sync_failures = ALL_SYNCS
    # So that a read brings the new state.
    stop_jobs(stage, "ring")
    world.network.cut(["n1", "n2"], ["n1", "n2"])
    world.kill(ABSENT)
    await within(OUT_AFTER_S + 10, lambda: world.ring_state.out, f"{ABSENT} stays in")
    await asyncio.sleep(1.0)
    world.network.heal()
    await asyncio.sleep(5.0)
    for node in ("n1", "n2"):
        await _read_all(stage, node)
    resume_jobs(stage)
    expect(not await _confirms_ring(stage, "n2"), "a node confirms a ring state that a restart would lose")
    failing.platter.sync_failures = 0
    await asyncio.sleep(10.0)
    for path in PATHS:
        expect(await stage.put("n1", path, "new", MIDDLE), "a disk that works again takes no writes")
    await returned(stage)


async def _confirms_ring(stage: Stage, node: str) -> bool:
    state = encode_ring_state(stage.world.ring_state)
    try:
        await stage.world.nodes["n1"].services.cluster.call(node, LearnRing(), state)
    except DynafsError:
        return False
    return True


@scenario(THREE_OWNERS, faults=("fill",))
async def member_returns_with_a_failed_write_to_full_disks(stage: Stage) -> None:
    """The others have no room for the chunks of a write that only it has. It returns without that write."""
    world = stage.world
    target = Target("demo", "f")
    expect(await stage.client.put("n1", target, "good", MIDDLE), "a write fails with all nodes up")
    await leave_alone_with(stage, (target, stage.client.put(ABSENT, target, "failed", LARGE)))
    await gone_out(stage)
    await asyncio.sleep(COLLECTED_S)
    for name in ("n1", "n2"):
        world.nodes[name].platter.used_share = ABOVE_HARD
    await asyncio.sleep(2.0)
    await returned(stage)
    await see_all(stage, {target.path: "good"}, "after the return")
    for node in world.nodes.values():
        node.platter.used_share = 0.0
