"""A snapshot is restored in a cluster whose other disks were replaced before it was taken."""

import shutil

import pytest

from tests.support.lost_nodes import request, wait_for
from tests.support.recovery.merging import until_merged
from tests.support.stored_files import read_back, store


@pytest.mark.parametrize("count", [2, 3])
async def test_deleted_objects_stay_deleted(make_cluster, count):
    # After a lost disk, tombstones are ahead by the permitted skew, and are reaped that much later.
    cluster = make_cluster(
        count=count,
        n=count,
        cluster={"max_clock_skew_ms": 500},
        healing={"tombstone_grace_s": 1, "walk_interval_s": 1},
    )
    await cluster.start()
    *others, restored = cluster.names
    kept, deleted = await store(cluster, {"kept": b"x"}), await store(cluster, {"before": b"x"})
    for name in others:
        await cluster.stop(name)
        shutil.rmtree(cluster.path / name)
        await cluster.start(name)
        await until_merged(cluster)
    deleted |= await store(cluster, {"after": b"x"})
    await cluster.stop(restored)
    shutil.copytree(cluster.path / restored, cluster.path / "copy")
    await cluster.start(restored)
    for path in deleted:
        assert (await request(cluster, "n1", f"/v1/files/demo/{path}", "DELETE"))[0] == 204
    await wait_for(cluster, "census", "deleted objects: 0")

    await cluster.stop(restored)
    shutil.rmtree(cluster.path / restored)
    (cluster.path / "copy").rename(cluster.path / restored)
    await cluster.start(restored)
    await until_merged(cluster)
    assert [(await request(cluster, "n1", f"/v1/files/demo/{path}?r={count}"))[0] for path in deleted] == [404, 404]
    await read_back(cluster, kept, restored)
