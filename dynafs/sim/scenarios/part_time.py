"""Nodes that are off for most of each day."""

from msgspec.structs import replace

from dynafs.config.sections import DAY_S
from dynafs.sim.quarter.days import Quarter
from dynafs.sim.quarter.scale import options_for
from dynafs.sim.scenarios.stage import Stage, scenario


@scenario(options_for(nodes=1), is_forked=True)
async def month_of_short_days(stage: Stage) -> None:
    """The first month of `sim.quarter`, on one node that runs for 50 minutes a day."""
    quarter = Quarter(stage.world, 50 * 60.0)
    # Weekly rebuilds would double the cost.
    stage.world.healing = replace(stage.world.healing, tree_rebuild_interval_s=60.0 * DAY_S)
    await quarter.run(days=32)
