"""The checker of Object Lock."""

import pytest

from dynafs.core.files import FileName
from dynafs.core.files.history.changes import Purge
from dynafs.core.files.versioning import DefaultRetention, RetentionMode
from dynafs.sim.checks.locks_hold import LocksHold
from dynafs.sim.client import SimClient
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.run import run_world

NAME = FileName("vault", "a")


@pytest.mark.parametrize(
    ("days_passed", "days_ahead", "then", "problem"),
    [
        (1, 0, "", ""),
        (1, 0, "bypass", "cannot read it"),
        (3, 0, "bypass", ""),
        (0, 3, "", "has deleted it"),
        (0, 3, "excuse", ""),
    ],
)
def test_retention_of_two_days_counts_in_true_time(days_passed, days_ahead, then, problem) -> None:
    async def script(world, history):
        world.start()
        await world.wait_connected()
        client, locks = SimClient(world, history), LocksHold(world, history)
        await client.ask("n1", lambda one: one.versioning.make_locked("vault", one.buckets.default))
        await client.ask(
            "n1", lambda one: one.versioning.set_lock("vault", DefaultRetention(RetentionMode.GOVERNANCE, 2))
        )
        version = await locks.put("n1", NAME, "v", default_days=2)
        world.kill(*world.names)
        world.sleep(days_passed)
        for node in world.nodes.values():
            node.clock.offset_ms = days_ahead * 86_400_000
        world.start()
        await world.wait_connected()
        if then == "bypass":
            await client.ask(
                "n1", lambda one: one.gateway.change(NAME, Purge(version.version_id, bypasses_governance=True))
            )
        if then == "excuse":
            locks.excuse(world.nodes["n1"].clock.wall_ms() / 1000)
        await locks.check()

    outcome = run_world(WorldOptions(partitions=8), script)
    assert outcome.checker == ("locks" if problem else ""), outcome.failure
    assert problem in outcome.failure
