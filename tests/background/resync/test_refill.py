"""The refill of a node that lost its disk."""

import json
import os
import re
import shutil
from functools import partial

import pytest
from aiohttp import ClientSession

from dynafs.core.wire.messages.records import PullRecords
from dynafs.errors import PeerRefused
from tests.support import patience
from tests.support.file_requests import get, put
from tests.support.lost_nodes import FILES, QUICK, replace_disks, request, run, wait_for
from tests.support.processes import ProcessCluster
from tests.support.releases import RELEASES, release
from tests.support.returning_nodes import PATIENT, launch_prepared, shorten_wait_after_loss
from tests.support.waiting import until, until_equal


async def failures(session: ClientSession, url: str) -> dict[str, str]:
    async with session.get(url) as response:
        assert response.status == 503
        error = (await response.json())["error"]
    assert error["code"] == "read_quorum_lost"
    return error["failures"]


async def test_node_that_lost_its_disk_refuses_reads_until_it_is_refilled(
    make_cluster, session: ClientSession, events: list[dict], monkeypatch
) -> None:
    """An owner that lost a write and one that missed it must not together answer 404."""
    shorten_wait_after_loss(monkeypatch)
    cluster = make_cluster(timeouts=PATIENT)
    await cluster.start()
    assert await put(session, cluster.file_url("demo/f"), b"old") == 201
    await cluster.stop("n3")
    assert await put(session, cluster.file_url("demo/f"), b"new") == 201
    await cluster.stop("n1", "n2")
    shutil.rmtree(cluster.path / "n2")
    await cluster.launch("n2", "n3")
    refused = {"n1": "peer_unreachable", "n2": "replica_incomplete"}
    for name in ("n2", "n3"):
        await until_equal(refused, partial(failures, session, cluster.file_url("demo/f", name)))
    async with session.get(f"{cluster.url('n2')}/readyz") as response:
        assert response.status == 503
    await cluster.start("n1")
    await cluster.stop("n1")
    for name in ("n2", "n3"):
        assert await get(session, cluster.file_url("demo/f", name)) == (200, b"new")
    assert {"node.disk_lost", "node.refilled"} <= {event["event"] for event in events}


async def test_commands_show_how_far_a_limited_refill_is(make_cluster, session: ClientSession, monkeypatch) -> None:
    """The ring is not in order until the chunks are back, though the node answers reads."""
    shorten_wait_after_loss(monkeypatch)
    cluster = make_cluster(timeouts=PATIENT)
    await cluster.start()
    for number in range(40):
        assert await put(session, cluster.file_url(f"demo/f{number}?w=3"), os.urandom(100_000)) == 201
    await cluster.stop("n3")
    shutil.rmtree(cluster.path / "n3")
    await launch_prepared(cluster, "n3", lambda services: services.jobs["refill"].limit(100_000))
    progress = r"refill: [1-9]\d?% of the chunks, [\d.]+ KiB/s, about \d+ s left"
    await wait_for(cluster, "ring status", f"n3, {progress}".replace("refill", "resync"))
    await wait_for(cluster, "jobs", progress, at="n3")
    await cluster.wait_connected()
    assert "n3 lost its disk and is being resynced" in await run(cluster, "ring check", code=1)
    assert re.search(r"refill \w+ [^%]* none", await run(cluster, "jobs --limit refill=0", at="n3"))
    await wait_for(cluster, "ring check", "all 3 nodes are up and agree")
    await run(cluster, "census")


async def test_pull_with_a_malformed_bit_map_is_rejected(cluster) -> None:
    with pytest.raises(PeerRefused, match="leaves: must be empty, or have a bit for each"):
        await cluster.nodes["n1"].services.cluster.call("n2", PullRecords(b"", 1, "g", b"\xff"))


async def are_connected(cluster) -> bool:
    seen = [json.loads((await request(cluster, name, "/v1/cluster"))[1]) for name in cluster.names]
    return all(all(one["is_up"].values()) for one in seen)


async def test_node_is_refilled_by_peers_of_the_last_release(tmp_path) -> None:
    """Their anti-entropy does not run."""
    slow = {"anti_entropy_interval_s": 3600.0, "anti_entropy_after_return_s": 3600.0}
    # Nothing here repairs a copy that a timeout or an unanswered ping has cost.
    cluster = ProcessCluster(tmp_path, timeouts={**QUICK["timeouts"], **PATIENT, "ping_interval_s": 20.0}, healing=slow)
    try:
        await cluster.start(source=release(RELEASES[-1], tmp_path))
        # A node is ready with one of its two peers.
        await until(partial(are_connected, cluster))
        for path, body in FILES.items():
            assert (await request(cluster, "n1", f"/v1/files/demo/{path}?w=3", "PUT", data=body))[0] == 201
        cluster.environment["n3"] = {patience.VARIABLE: "1"}
        await replace_disks(cluster, "n3")
        await cluster.wait_ready("n3")
        await wait_for(cluster, "jobs", "refill idle 1 ", at="n3")
        await run(cluster, "census --deep", at="n3")
    finally:
        await cluster.kill(*cluster.processes)
