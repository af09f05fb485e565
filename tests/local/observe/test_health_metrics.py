"""A scrape shows the current state of a node, also of an idle one."""

import asyncio
import hashlib
import shutil
import subprocess
import sys
import time
from pathlib import Path

from prometheus_client.parser import text_string_to_metric_families

from tests.support.waiting import until, until_equal


async def scrape(session, url):
    async with session.get(f"{url}/metrics") as response:
        families = text_string_to_metric_families(await response.text())
    return {" ".join([one.name, *one.labels.values()]): one.value for family in families for one in family.samples}


async def wait_for(session, url, expected):
    async def read():
        found = await scrape(session, url)
        return {name: found[name] for name in expected}

    await until_equal(expected, read)


async def test_lost_members_and_quorum(cluster, session):
    await wait_for(session, cluster.url(), {"dynafs_ready": 1, "dynafs_member_up n3": 1, "dynafs_copies": 3})
    await cluster.stop("n3")
    await wait_for(session, cluster.url(), {"dynafs_ready": 1, "dynafs_member_up n3": 0, "dynafs_member_up n2": 1})
    await cluster.stop("n2")
    await wait_for(session, cluster.url(), {"dynafs_ready": 0})


async def test_failure_counters_exist_before_the_first_failure(cluster, session):
    """Prometheus sees no increase in a series that starts at 1."""
    expected = {f"dynafs_quorum_lost_total {one}" for one in ("read", "write", "list", "chunk_write")}
    assert {*expected, "dynafs_internal_errors_total"} <= (await scrape(session, cluster.url())).keys()


async def test_the_time_of_the_event_loop_grows_with_requests(cluster, session):
    async def loop_s():
        return (await scrape(session, cluster.url()))["dynafs_loop_cpu_seconds_total"]

    # The nodes share this thread with the test.
    began_s, before_s = time.thread_time(), await loop_s()
    loaded_s = time.thread_time()
    for _ in range(50):
        async with session.get(f"{cluster.url()}/v1/files/demo/missing") as response:
            assert response.status == 404
    load_s = time.thread_time() - loaded_s
    await asyncio.to_thread(hashlib.pbkdf2_hmac, "sha256", b"work of another thread", b"salt", 100_000)
    assert 0 < load_s <= await loop_s() - before_s <= time.thread_time() - began_s


async def test_filling_and_removed_disk(make_cluster, session):
    cluster = make_cluster(count=1, n=1, r=1, w=1, storage={"soft_mark": 1e-9})
    await cluster.start()
    await wait_for(session, cluster.url(), {"dynafs_disk_watermark": 1, "dynafs_disk_problem": 0})
    data = Path(cluster.settings("n1").node.data_dir)
    removed = data.rename(data.with_name("removed"))
    # The node has the directory open, and may create or rename a file in it meanwhile.
    await until(lambda: shutil.rmtree(removed, ignore_errors=True) or not removed.exists())
    await wait_for(session, cluster.url(), {"dynafs_disk_problem": 1, "dynafs_ready": 0})


def test_logged_exceptions_are_counted():
    program = """
from dynafs.local.observe import events, metrics, supervision
events.configure_logs("error", "json")
events.get_logger().error("store.failed")
supervision.report_failure("task", ValueError())
try:
    1 / 0
except ZeroDivisionError:
    events.get_logger().exception("peer.connection_failed")
print(metrics.render().decode())
"""
    assert "dynafs_internal_errors_total 2.0" in subprocess.check_output([sys.executable, "-c", program], text=True)
