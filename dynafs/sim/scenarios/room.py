"""Ring changes on disks that are nearly full."""

import asyncio
from dataclasses import replace

from dynafs.core.ring.change import Change
from dynafs.sim.scenarios.coded_stage import THREE_AND_ONE, set_code
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import LARGE, SMALL, Stage, expect, scenario

#: Between the soft and the hard mark.
ABOVE_SOFT = 0.92


async def _wait_at_the_soft_mark(stage: Stage) -> None:
    """n4 is to replace n3, and has no room. Unforced changes never pass the soft mark: it gets nothing of the records,
    copies and fragments that were stored before, from its own jobs or from those of others."""
    world = stage.world
    platter = stage.world.nodes["n4"].platter
    expect(await stage.put("n1", "small", "v", SMALL), "a write fails with all nodes up")
    expect(await stage.put("n1", "copies", "w", LARGE), "a write fails with all nodes up")
    for name in world.running:
        world.nodes[name].services.conversion.job.pause()
    await set_code(stage)
    expect(await stage.put("n1", "stripes", "x", LARGE), "a write fails with all holders up")
    platter.used_share = ABOVE_SOFT
    await asyncio.sleep(1.0)
    await change(stage, Change("replace", "n3", by="n4"))
    await asyncio.sleep(5.0)
    for name in world.running:
        for job in ("walk", "anti-entropy", "fragments"):
            world.nodes[name].services.jobs.run_soon(job)
    await asyncio.sleep(60.0)
    files = [key for key in platter.index.tables["records"] if key.endswith((b"small", b"copies", b"stripes"))]
    expect(not platter.index.tables["chunks"] and not files, "an unforced change has passed the soft mark")
    reports = await stage.client.ask("n1", lambda services: services.surveyor.ask())
    expect(reports and reports["n4"].status.waits_for_room, "nobody is told that the change waits")
    expect(await stage.put("n2", "new", "y", LARGE), "a write fails while a change waits for room")
    for name in world.running:
        world.nodes[name].services.conversion.job.resume()


@scenario(THREE_AND_ONE, faults=("fill",))
async def pull_waits_at_the_soft_mark(stage: Stage) -> None:
    """A change stops at the soft mark, and goes on by itself when there is room."""
    await _wait_at_the_soft_mark(stage)
    stage.world.nodes["n4"].platter.used_share = 0.5
    await settled(stage)


@scenario(THREE_AND_ONE, faults=("fill",))
async def forced_pull_passes_the_soft_mark(stage: Stage) -> None:
    """A change that waits for room is forced, and ends."""
    await _wait_at_the_soft_mark(stage)
    consensus = stage.world.nodes["n1"].services.consensus
    await consensus.propose(replace(consensus.state.renewed(), is_forced=True))
    await settled(stage)
