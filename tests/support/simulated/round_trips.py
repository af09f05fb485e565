"""Requests to three simulated nodes at known distances, timed in virtual seconds."""

import asyncio

from dynafs.core.files import FileName
from dynafs.core.files.versioning import VersioningMode
from dynafs.objects.gateway import BodyInfo, Write
from dynafs.sim.client import pieces_of
from tools.bench.counted_cluster import with_cluster

PATHS = [f"f{number}" for number in range(9)]


def on_three_nodes(test):
    return lambda: with_cluster(3, test, partitions=16)


async def prepare(cluster, round_trip_s, far_s=0.0):
    """Make the buckets, then set the distances. far_s: round trip to n3."""
    services, network = cluster.services, cluster.world.network
    for bucket in ("demo", "versioned"):
        await services.buckets.find_or_make(bucket)
    await services.versioning.set_mode("versioned", VersioningMode.ENABLED)
    for node in cluster.world.nodes.values():
        node.disk_conditions.write_s = node.disk_conditions.sync_s = node.disk_conditions.read_s = 0.0001
    network.conditions.delay_s, network.conditions.jitter_s = round_trip_s / 2, 0.0
    if far_s:
        network.slow = {link: far_s / round_trip_s for node in ("n1", "n2") for link in ((node, "n3"), ("n3", node))}
    for bucket in ("demo", "versioned"):
        await put(cluster, "warm-up", bucket)


async def put(cluster, path, bucket="demo", condition=None, size_bytes=1, **info):
    write, body = Write(FileName(bucket, path), condition), pieces_of(bytes(size_bytes), 4096, 0)
    return (await cluster.services.gateway.put(write, BodyInfo(size_bytes, **info), body)).receipt.version


def delete(cluster, path):
    return cluster.services.gateway.delete(Write(FileName("demo", path)))


async def listed(cluster, bucket="demo"):
    return [path for path, _ in (await cluster.services.gateway.list(bucket, "f", "", b"", 1000)).files]


async def seconds(work):
    loop = asyncio.get_running_loop()
    began_s = loop.time()
    await work
    return loop.time() - began_s
