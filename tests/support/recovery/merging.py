"""Waiting for nodes with different histories to agree."""

from tests.support.lost_nodes import wait_for
from tests.support.waiting import until


async def until_merged(cluster):
    """Wait until all nodes have compared their disks with each other, and have caught up."""
    disks = [node.services.disk for node in cluster.nodes.values()]
    await until(lambda: all(len(disk.checked_by) == len(disks) - 1 for disk in disks))
    await wait_for(cluster, "ring check", "up and agree")
