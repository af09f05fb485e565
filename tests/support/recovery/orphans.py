"""A cluster with chunks that no record lists."""

import json
import os

from dynafs.core.files import FileName
from dynafs.core.wire.segments import chunk_id_of
from tests.support.lost_nodes import request
from tests.support.recovery.lost_files import FILES, put
from tests.support.waiting import until

QUICK = {"collection_interval_s": 0.1, "collection_grace_s": 0.3, "reference_age_s": 1.0, "walk_interval_s": 0.3}
ALONE = {"count": 1, "n": 1, "r": 1, "w": 1}
ALARM = "no object lists and nobody deleted"


async def started(make_cluster, **shape):
    cluster = make_cluster(healing=QUICK, **shape)
    await cluster.start()
    await put(cluster, FILES)
    return cluster


def states(cluster, *bodies):
    return {node.store.chunk_state(chunk_id_of(one)) for node in cluster.nodes.values() for one in bodies}


async def until_orphans(cluster, count):
    """Return the preview once it has so many chunks."""

    async def preview():
        return json.loads((await request(cluster, "n1", "/v1/space/orphans"))[1])

    async def is_so():
        return sum(one["chunks"] for one in (await preview())["nodes"]) == count

    await until(is_so, 30)
    return await preview()


async def lose_records(cluster):
    """Remove the records of all objects behind the nodes' backs, and return them."""
    stores = [node.store for node in cluster.nodes.values()]
    ids = [chunk_id_of(one) for one in FILES.values()]
    await until(lambda: all(store.reference_of(one).was_listed for store in stores for one in ids))
    records = {key: stores[0].read_record(key) for key in (FileName("demo", path).key for path in FILES)}
    for removal in [store.put_record(key, b"") for store in stores for key in records]:
        await removal
    await until_orphans(cluster, len(FILES) * len(stores))
    return records


async def leave_a_chunk(cluster):
    """Store what an upload leaves when its node crashes."""
    body = os.urandom(500_000)
    await cluster.nodes["n1"].store.put_chunk(chunk_id_of(body), os.urandom(16), FileName("demo", "cut").key, body)
    return body
