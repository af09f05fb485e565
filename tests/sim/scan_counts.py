"""What it costs a simulated node to free a few files, by the size of the cluster.

tools/dev shell python -m tests.sim.scan_counts 3 12 48
"""

import asyncio
import sys
from collections import Counter

from dynafs.core.files.versioning import VersioningMode
from dynafs.core.wire.messages.references import ScanManifests
from dynafs.core.wire.messages.scans import PlanScan, ScanUses
from dynafs.sim.checks.history import History
from dynafs.sim.client import Target
from dynafs.sim.environment.loop import run_virtually
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.trace import Trace
from dynafs.sim.environment.world import CHUNK_SIZE_BYTES, World
from dynafs.sim.guard import isolated
from dynafs.sim.scenarios.collection import AGELESS
from dynafs.sim.scenarios.shared_scans import RecordReads
from dynafs.sim.scenarios.stage import Stage, chunk_count, stop_jobs, until

#: Files of one chunk, per node of the cluster. A node stores three times as many.
KEPT, DELETED = 20, 2


def count_requests(cluster, counts):
    call = cluster.call

    async def counted(reply):
        answer = await reply
        counts.update({"requests": 1, "bytes received": len(answer.body)})
        return answer

    def counting_call(node, request, *body, **options):
        reply = call(node, request, *body, **options)
        return counted(reply) if isinstance(request, ScanManifests | ScanUses | PlanScan) else reply

    cluster.call = counting_call


async def free_files(stage, *, has_history):
    world, counts = stage.world, Counter()
    stop_jobs(stage, *(name for name in world.nodes["n1"].services.jobs.by_name if name not in ("collection", "ring")))
    if has_history:
        await stage.client.ask("n1", lambda services: services.buckets.find_or_make("other"))
        await stage.client.ask("n1", lambda services: services.versioning.set_mode("other", VersioningMode.ENABLED))
    paths = [f"f{number}" for number in range((KEPT + DELETED) * len(world.names))]
    for path in paths:
        assert await stage.put("n1", path, path, CHUNK_SIZE_BYTES)
    for path in paths[: DELETED * len(world.names)]:
        assert await stage.client.delete("n1", Target("demo", path))
    reads = RecordReads(stage)
    for node in world.nodes.values():
        count_requests(node.services.cluster, counts)
    await until(lambda: chunk_count(stage) == 3 * KEPT * len(world.names), poll_s=0.05)
    counts["records stored"] = sum(len(node.platter.index.tables["records"]) for node in world.nodes.values())
    counts["records read"] = reads.counts.total()
    return {name: count / len(world.names) for name, count in counts.items()}


def counts_per_node(nodes, *, has_history=False):
    """Return the means for the first scan after a start, which asks for the most partitions."""

    async def main():
        trace = Trace(asyncio.get_running_loop().time, None)
        trace.capture_logs()
        world = World(WorldOptions(nodes=nodes, partitions=256), trace)
        world.healing = AGELESS
        world.start()
        try:
            await world.wait_connected()
            return await free_files(Stage(world, History()), has_history=has_history)
        finally:
            world.cut_power(*world.names)

    with isolated():
        return run_virtually(main())


if __name__ == "__main__":
    for size in sys.argv[1:]:
        print(size, "nodes:", ", ".join(f"{count:.1f} {name}" for name, count in counts_per_node(int(size)).items()))
