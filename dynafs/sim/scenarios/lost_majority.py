"""A majority of the members lose their disks, or are gone for good."""

import asyncio

from dynafs.ring.change import Change
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.operators import Decisions, moved, propose
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import LARGE, Stage, expect, scenario


def _replace_disks(stage: Stage, *names: str) -> None:
    stage.world.cut_power(*names)
    for name in names:
        stage.world.nodes[name].replace_disk()
    stage.world.start(*names)


@scenario(faults=("lost_disk",))
async def two_disks_lost_at_once(stage: Stage) -> None:
    """Two of three nodes lose their votes together. They vote again, even once the third node is down."""
    await stage.put("n1", "f", "v", LARGE)
    await asyncio.sleep(5.0)
    _replace_disks(stage, "n2", "n3")
    await stage.world.wait_connected()
    await asyncio.sleep(30.0)
    stage.world.kill("n1")
    await change(stage, Change("weight", "n1", weight=2.0))
    await settled(stage)


@scenario(WorldOptions(nodes=5, n=5, r=3, w=3), faults=("lost_disk",))
async def only_witness_of_a_decision_is_down(stage: Stage) -> None:
    """Three of five nodes decide a change. Two of them lose their disks while the third is down.

    The four running nodes must not decide anything else for that version.
    """
    world, learned = stage.world, asyncio.Event()
    await asyncio.sleep(5.0)
    world.partition(["n1", "n2", "n3"], ["n4", "n5"])
    first = world.ring_state
    decided = moved(first, Change("weight", "n1", weight=2.0))
    world.nodes["n1"].services.register.observe(lambda *_: learned.set())
    propose(world, "n1", decided)
    await learned.wait()
    world.cut_power("n1")
    _replace_disks(stage, "n2", "n3")
    await asyncio.sleep(1.0)
    world.network.heal()
    await asyncio.sleep(20.0)
    await asyncio.wait([propose(world, "n4", first.renewed())])
    decisions = Decisions()
    for state in (decided, world.ring_state):
        decisions.add(state)


@scenario(faults=("lost_disk",))
async def disks_lost_during_a_vote(stage: Stage) -> None:
    """The only node that keeps its disk has accepted a change without learning the outcome. The change completes."""
    world = stage.world
    await asyncio.sleep(5.0)
    learned = asyncio.Event()
    world.nodes["n2"].services.register.observe(lambda *_: learned.set())
    world.nodes["n2"].services.register.observe(lambda *_: world.partition())
    propose(world, "n2", moved(world.ring_state, Change("weight", "n1", weight=2.0)))
    await learned.wait()
    _replace_disks(stage, "n2", "n3")
    await asyncio.sleep(1.0)
    world.network.heal()
    await world.wait_connected()
    await settled(stage)
    expect(world.ring_state.ring.epoch == 2, "the decided change is lost")
