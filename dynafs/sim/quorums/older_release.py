"""A node of a release before wire version 10, whose reads ask only R owners."""

from dynafs.core.quorum import QuorumPolicy
from dynafs.sim.checks.history import History
from dynafs.sim.client import SimClient, Target
from dynafs.sim.environment.world import World

OLDER_WIRE_VERSION = 9


def take_for_older(world: World, node: str, *, by: str, version: int = OLDER_WIRE_VERSION) -> None:
    """Let a node believe that another one has this wire version; 0 means that they have not been connected."""
    peers = world.nodes[by].peers
    peers.wire_versions = {**peers.wire_versions, node: version}


async def read_one_owner(world: World, history: History, node: str, target: Target) -> None:
    """Read as that release does with R = 1 and W = 3, and record the result. Raises ReadQuorumLost."""
    called = world.loop.time()
    policy = QuorumPolicy(3, 1, 3, is_exact=True)
    client = SimClient(world, history)
    newest = (await client.ask(node, lambda services: services.records.read_durable(target.file.key, policy))).newest
    history.read(target.name, newest.metadata["value"] if newest else None, called, world.loop.time())
