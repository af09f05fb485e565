"""Adding nodes to a running `LocalCluster`."""

import msgspec

from dynafs.launch.node import Node
from tests.support.local_cluster import LocalCluster
from tests.support.lost_nodes import run
from tests.support.ports import free_port


async def add_node(cluster, name):
    cluster.peer_ports[name], cluster.http_ports[name] = free_port(), free_port()
    await cluster.launch(name)
    return f"{name}=127.0.0.1:{cluster.peer_ports[name]}"


async def add(cluster, name, **options):
    """Start a node that knows only the founder's address, and has the default n, r and w in its settings."""
    cluster.peer_ports.setdefault(name, free_port())
    cluster.http_ports.setdefault(name, free_port())
    seeking = {"members": (), "seeds": (f"127.0.0.1:{cluster.peer_ports['n1']}",), "n": 3, "r": 2, "w": 2}
    cluster.nodes[name] = Node(cluster.settings(name, cluster=seeking), **options)
    await cluster.nodes[name].start()


async def stage_joins(cluster, *names):
    for name in names:
        await add(cluster, name)
        await run(cluster, f"ring stage join {name} --address 127.0.0.1:{cluster.peer_ports[name]}")


async def commit(cluster):
    await run(cluster, "ring commit --yes")
    await run(cluster, "ring transfers --wait")


def newcomer(cluster: LocalCluster, name: str, seed: str, **changes: object) -> Node:
    """Return a node that is configured with the secret and one seed."""
    cluster.peer_ports[name], cluster.http_ports[name] = free_port(), free_port()
    settings = cluster.settings(name)
    bare = msgspec.structs.replace(
        settings.cluster, members=(), seeds=(f"127.0.0.1:{cluster.peer_ports[seed]}",), n=1, r=1, w=1, partitions=2
    )
    node = msgspec.structs.replace(settings.node, **{"zone": "attic", **changes})
    cluster.nodes[name] = Node(msgspec.structs.replace(settings, cluster=bare, node=node))
    return cluster.nodes[name]
