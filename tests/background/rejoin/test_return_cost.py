"""A return costs what has changed."""

import asyncio

from dynafs.config.time_limits import TimeLimits
from dynafs.core.files import FileName
from tests.support.lost_nodes import request, run, wait_for
from tests.support.rows_read import rows_read
from tests.support.waiting import until

BUCKET = "many"
CHANGES = 3
#: With fewer objects, most branches of the tree are empty and have no row.
FEW = 1000
#: These would read rows of their own, and change what differs.
OTHER_JOBS = ("walk", "anti-entropy", "collection", "scrub", "expiry", "lifecycle")


def pause_other_jobs(cluster):
    for node in cluster.nodes.values():
        for name in OTHER_JOBS:
            node.services.jobs[name].pause()


async def store_everywhere(cluster, numbers):
    """Store files without requests, which would take too long: all get the record of the model."""
    data = cluster.nodes["n1"].store.read_record(FileName(BUCKET, "model").key)
    assert data
    rows = [(FileName(BUCKET, f"f{number}").key, data) for number in numbers]
    await asyncio.gather(*(node.store.put_record(*row) for node in cluster.nodes.values() for row in rows))


async def rows_of_a_return(cluster, body):
    """Return the rows that all nodes read for the return of n3, which has missed some overwrites."""
    await cluster.stop("n3")
    await wait_for(cluster, "ring out n3", "n3 has been out")
    for number in range(CHANGES):
        status, _ = await request(cluster, "n1", f"/v1/files/{BUCKET}/f{number}", "PUT", data=body)
        assert status < 300
    with rows_read() as rows:
        await cluster.launch("n3")
        pause_other_jobs(cluster)
        job = cluster.nodes["n3"].services.jobs["return"]
        await until(
            lambda: job.status.begun and not any(one.services.cluster.view.away for one in cluster.nodes.values())
        )
    assert job.status.mended >= CHANGES
    await cluster.wait_connected()
    return rows.total()


async def test_a_return_reads_at_most_twice_the_rows_at_ten_times_the_objects(make_cluster, monkeypatch):
    monkeypatch.setattr(TimeLimits, "delivered_s", 0.0)
    cluster = make_cluster()
    await cluster.start()
    await run(cluster, f"mb {BUCKET}")
    await request(cluster, "n1", f"/v1/files/{BUCKET}/model?w=3", "PUT", data=b"old")
    pause_other_jobs(cluster)
    await store_everywhere(cluster, range(FEW))
    few = await rows_of_a_return(cluster, b"first")
    await store_everywhere(cluster, range(FEW, 10 * FEW))
    many = await rows_of_a_return(cluster, b"second")
    assert many <= 2 * few


async def test_a_member_that_has_lost_its_tree_reviews_all_its_records(make_cluster, monkeypatch):
    monkeypatch.setattr(TimeLimits, "delivered_s", 0.0)
    cluster = make_cluster()
    await cluster.start()
    await run(cluster, f"mb {BUCKET}")
    await request(cluster, "n1", f"/v1/files/{BUCKET}/f?w=3", "PUT", data=b"old")
    pause_other_jobs(cluster)
    cluster.rows("n3").drop_trees()
    await cluster.stop("n3")
    await wait_for(cluster, "ring out n3", "n3 has been out")
    assert (await request(cluster, "n1", f"/v1/files/{BUCKET}/f", "PUT", data=b"new"))[0] < 300
    await cluster.launch("n3")
    pause_other_jobs(cluster)
    job = cluster.nodes["n3"].services.jobs["return"]
    await until(lambda: job.status.begun and not any(one.services.cluster.view.away for one in cluster.nodes.values()))
    assert b"new" in cluster.nodes["n3"].store.read_record(FileName(BUCKET, "f").key)
