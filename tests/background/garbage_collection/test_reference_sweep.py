"""Which references the sweep hands to the collector."""

import pytest

from dynafs.background.garbage_collection.reference_sweep import ReferenceSweep
from dynafs.core.wire.segments import chunk_id_of

pytestmark = pytest.mark.everyday


async def test_young_references_are_queued_only_if_they_belong_to_another_node(make_cluster):
    cluster = make_cluster(count=2, n=1, r=1, w=1)
    await cluster.start()
    node = cluster.nodes["n1"]
    peers, store, job = node.services.cluster, node.store, node.services.collector.job
    await job.close()
    bodies = {chunk_id_of(body): body for body in (b"chunk %d" % number for number in range(16))}
    for chunk_id, body in bodies.items():
        await store.put_chunk(chunk_id, b"u" * 16, b"b\0p", body)
    misplaced = {one for one in bodies if "n1" not in peers.view.owners(one)}
    assert 0 < len(misplaced) < len(bodies)
    await ReferenceSweep(peers, store, node.clock, job, reference_age_s=3600).run()
    assert {entry.reference.chunk_id for entry in await store.scan_queue(b"", 100)} == misplaced
