"""The beginning and the end of a random plan with a code."""

import asyncio
import random

import msgspec

from dynafs.sim.checks.history import History
from dynafs.sim.client import SimClient, Target
from dynafs.sim.coding.survival import promised_losses
from dynafs.sim.environment.network import NetworkConditions
from dynafs.sim.environment.world import World
from dynafs.sim.operators import operate
from dynafs.sim.plan import Plan, RingChange

STOCK_FILES = 4
STOCK_SIZE_BYTES = 5_001


async def store_stock(world: World, history: History, plan: Plan) -> Plan:
    """Store files that nobody changes, over a reliable network, so that even a run in which most writes fail has data
    to convert and to lose. Return the plan with its times counted from now."""
    conditions = world.network.conditions
    world.network.conditions = NetworkConditions()
    if plan.stock == "stripes":
        await operate(world, (RingChange(0.0, "code", "n1"),), plan.options.seed)
        await asyncio.sleep(2.0)
    client = SimClient(world, history, "stock")
    for number in range(STOCK_FILES):
        await client.put("n1", Target("stock", f"f{number}"), f"stock{number}", STOCK_SIZE_BYTES)
    world.network.conditions = conditions
    now_s = world.loop.time()
    replace = msgspec.structs.replace
    return replace(
        plan,
        clients=tuple(tuple(replace(one, at_s=one.at_s + now_s) for one in steps) for steps in plan.clients),
        faults=tuple(replace(one, at_s=one.at_s + now_s) for one in plan.faults),
        changes=tuple(replace(one, at_s=one.at_s + now_s) for one in plan.changes),
    )


def destroy_disks(world: World, history: History) -> None:
    """Replace all disks of one of the losses that the ring promises to survive."""
    lost = sorted(random.Random(world.options.seed).choice(promised_losses(world.ring_state.ring)))  # noqa: S311
    world.cut_power(*lost)
    for name in lost:
        world.nodes[name].replace_disk()
    world.after_fault()
    history.count(f"last loss of {len(lost)}")
