"""Crashing all nodes, and starting them with swapped directories."""

import os
import shutil

FILES = {"small": b"small", "large": os.urandom(200_000)}
LATER = {"later": os.urandom(200_000)}


async def start(cluster, *, is_split=False):
    for name in cluster.names:
        own = {"storage": {"index_dir": str(cluster.path / f"ssd-{name}")}} if is_split else {}
        await cluster.launch(name, **own)
    await cluster.wait_connected()


async def crash(cluster):
    """Stop the nodes, and leave their indexes as a kill would: the latest records are only in the logs."""
    indexes = [cluster.path / name / "index" for name in cluster.names]
    positions = {}
    for index in indexes:
        positions[index] = index.with_name("position").read_bytes()
        shutil.copytree(index, index.with_name("crashed"))
    await cluster.stop()
    for index in indexes:
        shutil.rmtree(index)
        index.with_name("crashed").rename(index)
        index.with_name("position").write_bytes(positions[index])


def swap(one, other):
    between = one.rename(one.with_name("between"))
    other.rename(one)
    between.rename(other)
