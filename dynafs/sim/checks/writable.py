"""Once all clocks are right again, every node takes writes, and dates them by its clock."""

from collections.abc import Sequence

from dynafs.sim.checks.checkers import newest_of
from dynafs.sim.checks.history import History
from dynafs.sim.client import SimClient, Target
from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken

#: How far the date of a new version may lie from the true time: a restart moves the hybrid clock ahead.
DATE_ERROR_S_MAX = 30.0


async def check_writable(world: World, history: History, written: Sequence[Target]) -> None:
    """Write a new name through each running node, then read, replace and delete what was written under wrong clocks.
    Each request must succeed at its first attempt. Raises PromiseBroken."""
    client = SimClient(world, history, "corrected")
    for node in world.running:
        for target in (*(one._replace(path=f"new through {node}") for one in written), *written):
            value = f"{target.name} through {node} at {world.loop.time()}"
            _require(await client.get(node, target), f"{target.name} cannot be read through {node}")
            _require(await client.put(node, target, value, 30), f"{target.name} cannot be written through {node}")
            _check_date(world, target)
            if target.bucket not in history.available:
                is_swapped = await client.put(node, target, f"{value} again", 300, is_swap=True)
                _require(is_swapped, f"{target.name} takes no conditional write through {node}")
                _check_date(world, target)
            _require(await client.delete(node, target), f"{target.name} cannot be deleted through {node}")


def _check_date(world: World, target: Target) -> None:
    version = newest_of(world, target.name)
    assert version is not None
    error_s = version.modified_ms / 1000 - world.true_s()
    _require(abs(error_s) < DATE_ERROR_S_MAX, f"the date of {target.name} is wrong by {error_s:.0f} s")
    if target.path.startswith("new"):
        _require(version.stamp.wall_ms == version.modified_ms, f"{target.name} has a stamp from the wrong clock")


def _require(condition: object, message: str) -> None:
    if not condition:
        raise PromiseBroken("writable", message)
