"""`dynafs status` names a member that is much slower than usual, and no other."""

import asyncio
from itertools import count

import pytest

from dynafs.sim.environment.disk import DiskConditions
from dynafs.sim.environment.network import NetworkConditions
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.run import run_script
from dynafs.sim.scenarios.stage import Stage

OPTIONS = WorldOptions(
    nodes=3, partitions=8, network=NetworkConditions(delay_s=0.001, jitter_s=0.0005), disk=DiskConditions(sync_s=0.002)
)


def slow_disks(*nodes):
    def strike(world):
        for node in nodes:
            world.nodes[node].disk_conditions.slowness = 200.0

    return strike


def stutter(node):
    return lambda world: world.pause(node, 0.9)


def slow_link(node):
    return lambda world: world.network.slow.update({(node, other): 200.0 for other in world.names})


def healthy(world):
    world.network.slow.clear()
    for node in world.nodes.values():
        node.disk_conditions.slowness = 1.0


CASES = {
    "slow disk": [(healthy, 5, []), (slow_disks("n3"), 22, ["n3"]), (healthy, 15, [])],
    "stutter": [(healthy, 5, []), (stutter("n3"), 22, ["n3"]), (healthy, 15, [])],
    "short stutter": [(healthy, 15, []), (stutter("n3"), 5, [])],
    "distant site": [(slow_link("n3"), 25, [])],
    "busy cluster": [(healthy, 5, []), (slow_disks("n1", "n2", "n3"), 22, [])],
    "slow observer": [(healthy, 5, []), (slow_link("n1"), 22, [])],
}


@pytest.mark.parametrize("case", CASES)
def test_status_names_only_a_member_that_has_become_slow(case):
    named = []

    async def script(world, history):
        stage = Stage(world, history)
        paths = map(str, count())
        writes = []
        for condition, seconds, _ in CASES[case]:
            for _ in range(seconds):
                condition(world)
                for _ in range(2):
                    path = next(paths)
                    writes.append(asyncio.create_task(stage.put("n1", path, path)))
                    await asyncio.sleep(0.5)
            healthy(world)
            status = await stage.client.ask("n2", lambda services: services.verdict())
            named.append([sentence.split()[0] for sentence in status.slow_nodes])
        await asyncio.gather(*writes)

    run_script(OPTIONS, script, [], None)
    assert named == [expected for _, _, expected in CASES[case]]
