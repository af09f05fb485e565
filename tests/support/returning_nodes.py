"""Nodes of a `LocalCluster` that are stopped, or that return without their disks."""

import asyncio

from dynafs.core.wire.records import decode_record
from tests.support.local_cluster import REQUEST_S
from tests.support.patience import set_wait_after_loss
from tests.support.waiting import until

#: Timeouts that outlast a busy machine, also for a node that returns. They go with `shorten_wait_after_loss`.
PATIENT = {"request_s": REQUEST_S}


def shorten_wait_after_loss(monkeypatch) -> None:
    """Have a node wait a tenth of a request timeout for the operations that were in flight when its disk was lost."""
    set_wait_after_loss(0.1, monkeypatch.setattr)


async def launch_prepared(cluster, name, prepare, **changes) -> None:
    """Launch a node, and call a function with its services before a peer can have answered it."""
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(cluster.launch(name, **changes))
        while not hasattr(cluster.nodes.get(name), "services"):
            await asyncio.sleep(0)
        prepare(cluster.nodes[name].services)


async def until_records_agree(cluster) -> None:
    """Wait until all running nodes have the same versions. Even w=3 does not cover the record of a new bucket."""

    def stamps(name):
        return {key: decode_record(data).stamps for key, data in cluster.rows(name).read("records").items()}

    first, *others = cluster.nodes
    await until(lambda: all(stamps(name) == stamps(first) for name in others))
