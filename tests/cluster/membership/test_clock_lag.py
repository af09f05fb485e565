"""What a node knows of slow clocks in its cluster."""

import asyncio

from dynafs.cluster.membership.clock_lag import REUSED_S, ClockLag
from tests.support.versioned_world import with_bucket


@with_bucket
async def test_lag_is_remembered_while_the_slow_member_is_silent(bucket):
    lag = ClockLag(bucket.services.cluster, bucket.services.clock)
    slow = bucket.world.nodes["n2"].clock
    slow.offset_ms = -20_000
    await lag.measure()
    await asyncio.sleep(2 * REUSED_S)
    bucket.world.network.clogged = {("n2", "n1"): bucket.world.loop.time() + 1}
    await lag.measure()
    assert lag.lag_ms >= 20_000
    slow.offset_ms = 0
    await asyncio.sleep(2 * REUSED_S)
    await lag.measure()
    assert lag.lag_ms == 0
