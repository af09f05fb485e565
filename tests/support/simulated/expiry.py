"""Lifecycle rules and the jobs that apply them, on simulated nodes."""

from dynafs.core.files.history.changes import Purge
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from dynafs.core.wire.messages.operations import ControlJob
from tests.support.versioned_world import name_of
from tools.bench.counted_cluster import with_cluster


def paths(number, prefix=""):
    return [f"{prefix}{one:05}" for one in range(number)]


def on_one_node(test):
    return lambda: with_cluster(1, test, partitions=16)


def jobs(cluster, name="lifecycle"):
    return [cluster.world.nodes[one].services.jobs[name] for one in cluster.world.running]


def deleted(cluster, name="lifecycle"):
    return sum(job.status.items for job in jobs(cluster, name))


async def set_rule(cluster, bucket="demo", **fields):
    await cluster.services.buckets.find_or_make(bucket)
    await cluster.services.lifecycle.set(bucket, Lifecycle((LifecycleRule(id="rule", **fields),)))


async def left(cluster, bucket="demo"):
    services = cluster.world.nodes["n1"].services
    return [path for path, _ in (await services.lister.page(bucket, "", "", b"", 1000, services.own_quorum)).files]


def start(cluster, name="lifecycle"):
    """Start a run as the schedule does."""
    for job in jobs(cluster, name):
        job.resume()
        job.run_soon()


async def order(cluster, name, action):
    await cluster.services.node_jobs.control("", ControlJob(name, action))


async def purge(cluster, path, version_id):
    await cluster.services.committer.change(name_of(path).key, Purge(version_id), cluster.services.own_quorum)
