"""A joining node dies before it has its data."""

import asyncio
from dataclasses import replace

from dynafs.core.ring.change import Change
from dynafs.core.ring.transition import Step
from dynafs.core.ring.view import RingView
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.absence_stage import OUT_AFTER_S, gone_out, within
from dynafs.sim.scenarios.ring import change, see_all, settled
from dynafs.sim.scenarios.stage import LARGE, Stage, expect, scenario

REBUILD_AFTER_S = 60.0
JOINER = "n5"
FOUR_AND_ONE = WorldOptions(nodes=5, founders=4, partitions=8)
HEALING = replace(FOUR_AND_ONE, out_after_s=OUT_AFTER_S, rebuild_after_s=REBUILD_AFTER_S)


async def _store(stage: Stage) -> dict[str, str]:
    files = {f"f{number}": f"v{number}" for number in range(8)}
    for path, value in files.items():
        expect(await stage.put("n1", path, value, LARGE), "a write fails with all nodes up")
    await asyncio.sleep(3.0)
    return files


async def _join_and_die(stage: Stage) -> None:
    stage.world.nodes[JOINER].services.jobs["ring"].pause()
    await change(stage, Change("join", JOINER))
    await asyncio.sleep(2.0)
    stage.world.cut_power(JOINER)


async def _see_it_wait_and_end(stage: Stage, files: dict[str, str]) -> None:
    await asyncio.sleep(20.0)
    expect(stage.world.ring_state.step is Step.MOVING, "the ring moved on without the joining node")
    files["f0"] = "meanwhile"
    expect(await stage.put("n2", "f0", files["f0"]), "a write fails while the change waits")
    await see_all(stage, files, "while the change waits")
    stage.world.start(JOINER)
    await settled(stage)
    expect(JOINER in stage.world.ring_state.nodes, "the change did not go on when the joining node was back")


@scenario(FOUR_AND_ONE)
async def joiner_dies_and_returns(stage: Stage) -> None:
    """The node has all its data when reads switch to it; `CopiesMade` checks that."""
    await _store(stage)
    await _join_and_die(stage)
    await asyncio.sleep(20.0)
    stage.world.start(JOINER)
    await settled(stage)


@scenario(HEALING)
async def joiner_goes_out_and_returns(stage: Stage) -> None:
    """The change also waits for a node that is out, although nothing else does."""
    files = await _store(stage)
    await _join_and_die(stage)
    await gone_out(stage, JOINER)
    await _see_it_wait_and_end(stage, files)


@scenario(HEALING)
async def dead_joiner_holds_up_a_rebuild(stage: Stage) -> None:
    """A member is out, so the joining node cannot go out too. Self-healing cancels the change, and then rebuilds."""
    files = await _store(stage)
    stage.world.cut_power("n4")
    await within(OUT_AFTER_S + 10, lambda: "n4" in stage.world.ring_state.out, "n4 stays in")
    await _join_and_die(stage)
    await asyncio.sleep(REBUILD_AFTER_S - 10)
    expect(stage.world.ring_state.step is Step.MOVING, "the change was given up early")
    await within(60.0, lambda: stage.world.ring_state.ring.vacated == ("n4",), "the data of n4 is not rebuilt")
    expect(JOINER not in stage.world.ring_state.nodes, "a dead node has joined")
    await see_all(stage, files, "after the rebuild")


@scenario(HEALING)
async def dead_joiner_without_self_healing(stage: Stage) -> None:
    """Nothing cancels the change if an operator has turned self-healing off."""
    files = await _store(stage)
    await stage.client.ask("n1", lambda services: services.absences.set_healing(is_on=False))
    await _join_and_die(stage)
    await asyncio.sleep(OUT_AFTER_S + REBUILD_AFTER_S)
    await _see_it_wait_and_end(stage, files)


@scenario(replace(HEALING, postpones_upgrade=True))
async def older_node_drives_a_join(stage: Stage) -> None:
    """The first node waits only for those that are up, and cancels nothing. The others make up for both."""
    first = stage.world.nodes["n1"].services

    async def is_pulled(view: RingView, r_min: int, needed: list[int]) -> bool:  # noqa: ARG001
        pulled = await first.rebalancer.progress(view)
        up = filter(first.cluster.is_up, view.nodes)
        return all(len(pulled.get(node, ())) >= len(view.state.pulls(node)) for node in up)

    vars(first.rebalancer)["_is_pulled"] = is_pulled
    vars(first.absences)["_overdue_joiners"] = lambda **_: []
    files = await _store(stage)
    await _join_and_die(stage)
    await settled(stage)
    expect(JOINER not in stage.world.ring_state.nodes, "a dead node has joined")
    stage.world.start(JOINER)
    await stage.world.wait_connected()
    await change(stage, Change("join", JOINER))
    await settled(stage)
    await see_all(stage, files, "after the second attempt")
