"""An operator who does what `dynafs status` says, and nothing else, gets the cluster back."""

import asyncio

from dynafs.core.ring.transition import RingState
from dynafs.sim.scenarios.absence_stage import ABSENT, ONE_SPARE, cut_off, returned
from dynafs.sim.scenarios.lost_majority import recover, replace_disks
from dynafs.sim.scenarios.ring import settled
from dynafs.sim.scenarios.stage import LARGE, SMALL, Stage, expect, scenario

#: No refill of a scenario takes this long.
PATIENCE_S = 30.0
FILES = 6


async def step_if_stuck(stage: Stage, name: str) -> str:
    """Wait for the refill of a node. If it does not end, return the next step, which must not be to wait."""
    loop = asyncio.get_running_loop()
    node = stage.world.nodes[name]
    deadline_s = loop.time() + PATIENCE_S
    while loop.time() < deadline_s:
        await asyncio.sleep(0.1)
        if node.services.disk.is_complete:
            return ""
    step = (await stage.client.ask(name, lambda services: services.verdict())).next_step
    expect(step and not step.startswith("wait"), f"the refill of {name} is stuck, and the next step is: {step}")
    return step


async def _lose_the_last_step(stage: Stage) -> str:
    """Replace the disk of the only node that knows the end of a dead member's rebuild; return the next step."""
    world = stage.world
    ended = asyncio.Event()
    for number in range(FILES):
        expect(await stage.put("n1", f"f{number}", "v", SMALL if number else LARGE), "a write fails with all nodes up")
    await asyncio.sleep(1.0)

    def on_ring(_: RingState, state: RingState) -> None:
        if state.ring.vacated:
            cut_off(stage, "n1")
            ended.set()

    world.nodes["n1"].services.register.observe(on_ring)
    world.kill(ABSENT)
    await ended.wait()
    replace_disks(stage, "n1")
    world.network.heal()
    return await step_if_stuck(stage, "n1")


async def _expect_all_files(stage: Stage) -> None:
    expect(not await step_if_stuck(stage, "n1"), "the next step has not ended the refill")
    for number in range(FILES):
        expect(await stage.get("n1", f"f{number}"), "a read fails after the next step")


@scenario(ONE_SPARE, faults=("lost_disk",))
async def stuck_rebuild_is_recovered_as_advised(stage: Stage) -> None:
    """Too few can vote for the last step of a rebuild again. The dead member is permanently gone."""
    expect("`dynafs ring recover" in await _lose_the_last_step(stage), "the next step does not name the recovery")
    await recover(stage, "n2")
    await settled(stage)
    await _expect_all_files(stage)
    # The runner starts all nodes in the end, and simulated connections have no keys that would shut this one out.
    replace_disks(stage, ABSENT)


@scenario(ONE_SPARE, faults=("lost_disk",))
async def stuck_rebuild_gets_its_member_back_as_advised(stage: Stage) -> None:
    """The same, but the member can be started again."""
    expect(f"bring back {ABSENT}" in await _lose_the_last_step(stage), "the next step does not name the member")
    await returned(stage)
    await _expect_all_files(stage)
