"""Clusters that are founded without a member, and nodes that cannot tell so by themselves."""

import asyncio
from contextlib import suppress

from dynafs.core.ring.change import Change
from dynafs.errors import DynafsError
from dynafs.services import Services
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.absence_stage import OUT_AFTER_S, gone_out, within
from dynafs.sim.scenarios.lost_majority import replace_disks
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import Stage, expect, scenario

WITH_NEWCOMER = WorldOptions(nodes=4, founders=3)


async def _start(stage: Stage, *names: str) -> None:
    stage.world.start(*names)
    await stage.world.wait_connected()
    for name in names:
        await stage.client.ask(name, lambda services: services.consensus.catch_up(["n1"]))


async def _renew(services: Services) -> None:
    await services.consensus.propose(services.consensus.state.renewed())


def _expect_unmet(stage: Stage, founder: str) -> None:
    for name in stage.world.running:
        register = stage.world.nodes[name].services.register
        expect(not register.forks.rivals, f"the ring has split at {name}")
        expect(register.state.unmet == (founder,), f"{name} has forgotten that {founder} was never met")


@scenario(WITH_NEWCOMER, is_forked=True)
async def newcomer_waits_for_an_absent_founders_place(stage: Stage) -> None:
    """The newcomer has the first state when the members decide the next one. That is no fork."""
    await _start(stage, "n1", "n2")
    await _start(stage, "n4")
    await stage.client.ask("n1", _renew)
    await _start(stage, "n4")
    await settled(stage)
    _expect_unmet(stage, "n3")
    await change(stage, Change("replace", "n3", by="n4"))
    await settled(stage)


@scenario(WITH_NEWCOMER, is_forked=True)
async def newcomer_misses_the_first_ring_change(stage: Stage) -> None:
    """The layout changes while a newcomer with the first state is off."""
    await _start(stage, "n1", "n2")
    await _start(stage, "n4")
    stage.world.kill("n4")
    await change(stage, Change("weight", "n1", weight=2.0))
    await _start(stage, "n4")
    _expect_unmet(stage, "n3")


@scenario(WITH_NEWCOMER, is_forked=True)
async def newcomer_makes_the_first_proposal(stage: Stage) -> None:
    """An operator sends the first order to a node that was not there at the founding."""
    await _start(stage, "n1", "n2")
    await _start(stage, "n4")
    await stage.client.ask("n4", _renew)
    await settled(stage)
    _expect_unmet(stage, "n3")


@scenario(is_forked=True)
async def founder_proposes_from_its_start(stage: Stage) -> None:
    """A node publishes its address while it still waits for the third founder, and tries until that is decided."""
    stage.world.start("n1", "n2")
    for _ in range(1000):
        with suppress(DynafsError):
            await stage.client.ask("n1", _renew)
            break
        await asyncio.sleep(0.05)
    await settled(stage)
    _expect_unmet(stage, "n3")


async def _arrives_late_and_stops(stage: Stage) -> None:
    world = stage.world
    world.start("n1", "n2")
    await asyncio.sleep(2 * OUT_AFTER_S)
    await _start(stage, "n3")
    world.kill("n3")
    await asyncio.sleep(OUT_AFTER_S / 2)
    expect(not world.ring_state.away, "a founder was put out for the time before its arrival")
    await gone_out(stage, "n3")


@scenario(WorldOptions(out_after_s=OUT_AFTER_S, founding_quorum="all"), is_forked=True)
async def last_founder_is_late(stage: Stage) -> None:
    """The others wait long for it, and it stops right after the founding. Only the time since then counts."""
    await _arrives_late_and_stops(stage)


@scenario(WorldOptions(out_after_s=OUT_AFTER_S), is_forked=True)
async def unmet_founder_is_late(stage: Stage) -> None:
    """The same if the others have founded the cluster without it."""
    await _arrives_late_and_stops(stage)


@scenario(WorldOptions(nodes=5, out_after_s=OUT_AFTER_S, founding_quorum="all"), is_forked=True)
async def founder_dies_before_the_first_one_arrives(stage: Stage) -> None:
    """The node that looks after absences still waits for the dead one, while the others serve. It puts it out."""
    world = stage.world
    world.start("n2", "n3", "n4", "n5")
    await asyncio.sleep(2 * OUT_AFTER_S)
    world.kill("n5")
    world.start("n1")
    await within(6 * OUT_AFTER_S, lambda: "n5" in world.ring_state.out, "a dead founder stays in")


@scenario(WorldOptions(nodes=5), is_forked=True)
async def replaced_founder_makes_the_first_proposal(stage: Stage) -> None:
    """A node with a new disk renews the ring to end its abstention. Whom it had met is lost with the old disk."""
    await _start(stage, "n1", "n2", "n3", "n4")
    stage.world.kill("n4")
    stage.world.nodes["n4"].replace_disk()
    stage.world.start("n4")
    await asyncio.sleep(20.0)
    _expect_unmet(stage, "n5")


@scenario(WITH_NEWCOMER, is_forked=True)
async def newcomer_is_ahead_of_the_real_disks(stage: Stage) -> None:
    """A newcomer merges its ring with that of members on empty disks, and is the only one to keep the result when the
    real disks return. No member asks it for its ring."""
    world = stage.world
    members = ("n1", "n2", "n3")
    await _start(stage, *members, "n4")
    await change(stage, Change("weight", "n1", weight=2.0))
    await settled(stage)
    real = {name: world.nodes[name].platter for name in members}
    world.kill("n4")
    replace_disks(stage, *members)
    await world.wait_connected()
    await stage.client.ask("n1", _renew)
    await _start(stage, "n4")
    await settled(stage)
    world.kill(*members)
    for name in members:
        world.nodes[name].platter = real[name]
    world.start(*members)
    await world.wait_connected()
    await settled(stage)
    expect(await stage.put("n4", "f", "through the newcomer"), "the newcomer cannot serve")
