"""One node that holds a version keeps its references from expiring.

The scan of all manifests would save the chunks as well, so this test looks at the check before it.
"""

import asyncio
from itertools import combinations

import pytest

from dynafs.core.wire.segments import chunk_id_of
from tests.support.versioned_world import name_of, run_with_bucket
from tests.support.world_steps import expired_references, record_of

pytestmark = pytest.mark.everyday

KEY = name_of("file").key


def test_released_reference_expires_only_if_no_owner_or_fallback_holds_its_version(rng):
    async def check(bucket):
        world = bucket.world
        body = rng.randbytes(bucket.services.settings.cluster.inline_limit_bytes + 1)
        record = await record_of(bucket, bucket.put("file", body), KEY)
        chunk_id = chunk_id_of(body)
        node = world.nodes[world.owners(chunk_id)[0]]
        collector = node.services.collector
        first_check_s = collector.grace.now_s()
        await asyncio.sleep(node.services.cluster.limits.grace_s + 1)
        for holders in (some for count in range(5) for some in combinations(world.names, count)):
            for name in world.names:
                await world.nodes[name].store.put_record(KEY, record if name in holders else b"")
            await node.store.release_reference(chunk_id, node.store.reference_of(chunk_id).upload_id)
            reference = node.store.reference_of(chunk_id)
            expired = await expired_references(collector, {reference: first_check_s})
            assert expired == ([] if holders else [reference]), holders

    run_with_bucket(check, nodes=4)
