"""The checker of collection."""

import asyncio

from dynafs.sim.client import Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.run import run_script
from dynafs.sim.scenarios.stage import MIDDLE, Stage, resume_jobs, stop_jobs
from tests.sim.mutants import planted


async def one_owner_misses_a_reference(world, history) -> None:
    stage = Stage(world, history)
    await stage.put("n1", "old", "same", MIDDLE)
    await asyncio.sleep(1.0)
    world.kill("n3")
    await stage.put("n1", "new", "same", MIDDLE)
    world.start("n3")
    stop_jobs(stage, "walk")
    await world.wait_connected()
    await stage.client.delete("n1", Target("demo", "old"))
    await asyncio.sleep(100.0)
    resume_jobs(stage)


def test_removed_copy_is_noticed_though_repair_replaces_it() -> None:
    assert not run_script(WorldOptions(seed=1), one_owner_misses_a_reference, []).failure
    with planted("last-reference-alone"):
        assert run_script(WorldOptions(seed=1), one_owner_misses_a_reference, []).checker == "collection"
