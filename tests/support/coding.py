"""Erasure coding in a `LocalCluster`. Only incompressible chunks of 512 KiB or more are coded."""

from dynafs.api.operating.ring_changes import RingChange, SetCode, SetZone
from dynafs.client import DynafsClient
from dynafs.cluster.replica.chunks import ChunkService
from dynafs.core.ring.fragments import CODE, is_codable, is_fragment
from tests.support.local_cluster import LocalCluster
from tests.support.waiting import until


async def change_ring(cluster: LocalCluster, *changes: RingChange) -> None:
    """Stage and commit changes, and wait until all running nodes use the new ring."""
    name, first = next(iter(cluster.nodes.items()))
    async with DynafsClient(cluster.url(name), first.settings.http.token) as client:
        plans = [await client.stage(change) for change in changes]
        epoch = (await client.commit_ring(plans[-1].hash)).next_epoch
    nodes = [node.services for node in cluster.nodes.values()]

    def is_reached() -> bool:
        for one in nodes:
            one.jobs.run_soon("ring")
        return all(one.cluster.view.is_stable and one.ring.epoch >= epoch for one in nodes)

    await until(is_reached)


async def turn_code_on(cluster: LocalCluster, zones: int = 3) -> None:
    """Deal the nodes into the zones z1, z2 and so on, and code new writes. Stored data waits for `convert`."""
    dealt = [SetZone(name, f"z{place % zones + 1}") for place, name in enumerate(cluster.names)]
    await change_ring(cluster, *dealt, SetCode(CODE))


async def turn_code_off(cluster: LocalCluster) -> None:
    """Store new writes as whole copies. Fragments wait for `convert`."""
    await change_ring(cluster, SetCode("off"))


async def convert(cluster: LocalCluster) -> None:
    """Run the conversion, which a `LocalCluster` postpones like anti-entropy, until it finds nothing to do.

    One run is not enough after a ring change: a former owner may hand its copy to a node that has already converted.
    """
    nodes = [node.services for node in cluster.nodes.values()]
    while True:
        converted = [one.conversion.job.status.mended for one in nodes]
        await _convert_once(nodes)
        if converted == [one.conversion.job.status.mended for one in nodes]:
            return
        await _finish_handoff(cluster)


async def _finish_handoff(cluster: LocalCluster) -> None:
    async def is_done() -> bool:
        busy = [one for one in cluster.nodes.values() if cluster.nodes.keys() & await one.store.hint_targets()]
        for one in busy:
            one.services.jobs.run_soon("handoff")
        return not busy

    await until(is_done)


async def _convert_once(nodes) -> None:
    for one in nodes:
        one.conversion.left_bytes = None

    def is_done() -> bool:
        busy = [one for one in nodes if one.conversion.left_bytes != 0 or (one.ring.holders and not one.ring.code)]
        for one in busy:
            one.jobs.run_soon("conversion")
        return not busy

    await until(is_done)


async def pieces(cluster: LocalCluster) -> tuple[int, int]:
    """Return the numbers of fragments and of large whole copies on the running nodes."""
    stored = [one for node in cluster.nodes.values() for one in await node.store.scan_chunks(b"", 100_000)]
    whole = [one for one in stored if not is_fragment(one.chunk_id)]
    return len(stored) - len(whole), sum(is_codable(one.size_bytes) for one in whole)


def intercept_stats(monkeypatch, change) -> None:
    """Pass each StatChunks that a node serves through `change(service, request)`."""
    stat = ChunkService._stat
    monkeypatch.setattr(ChunkService, "_stat", lambda self, request: stat(self, change(self, request)))
