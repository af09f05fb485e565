"""Requests while owners are down, failing or full: enough of them must answer."""

import os
import time

import pytest
from aiohttp import ClientSession

from dynafs.core.wire.messages.records import StoreRecord
from dynafs.errors import StoreFailed
from tests.support.file_requests import get, put
from tests.support.local_cluster import REQUEST_S

MIB = 1 << 20
#: Far longer than any request that does not wait for its deadline.
DEADLINE_S = 60.0


@pytest.mark.parametrize("size", [100, pytest.param(3 * MIB, marks=pytest.mark.everyday)])
async def test_with_one_of_three_nodes_away_everything_works(cluster, session: ClientSession, size: int) -> None:
    """PUT, GET, list and delete succeed through both remaining nodes."""
    before, after = os.urandom(size), os.urandom(size)
    assert await put(session, cluster.file_url("demo/a"), before) == 201
    await cluster.stop("n3")
    for name in ("n1", "n2"):
        assert await get(session, cluster.file_url("demo/a", name)) == (200, before)
        assert await put(session, cluster.file_url(f"demo/{name}", name), after) == 201
    assert await get(session, cluster.file_url("demo/n1", "n2")) == (200, after)
    async with session.delete(cluster.file_url("demo/a", "n2")) as response:
        assert response.status == 204
    async with session.get(cluster.file_url("demo")) as response:
        assert [row["path"] for row in (await response.json())["files"]] == ["n1", "n2"]
    await cluster.start("n3", timeouts={"request_s": REQUEST_S})
    assert (await get(session, cluster.file_url("demo/a", "n3")))[0] == 404
    assert await get(session, cluster.file_url("demo/n2", "n3")) == (200, after)


@pytest.mark.everyday
async def test_with_two_of_three_nodes_away_reads_and_writes_are_rejected(make_cluster, session: ClientSession) -> None:
    """Every request gets 503 with the right code in time, whether or not the file exists, and succeeds when the nodes
    return."""
    cluster = make_cluster(timeouts={"request_s": DEADLINE_S})
    await cluster.start()
    contents = os.urandom(2 * MIB)
    assert await put(session, cluster.file_url("demo/a"), contents) == 201
    await cluster.stop("n2", "n3")
    started = time.monotonic()
    for method, path, code in (
        ("GET", "demo/a", "read_quorum_lost"),
        ("GET", "demo/none", "read_quorum_lost"),
        ("GET", "nobucket/x", "read_quorum_lost"),
        ("GET", "demo", "read_quorum_lost"),
        ("PUT", "demo/large", "write_quorum_lost"),
        ("PUT", "demo/small", "write_quorum_lost"),
        ("DELETE", "demo/a", "read_quorum_lost"),
    ):
        body = {"demo/large": contents, "demo/small": b"x"}.get(path)
        async with session.request(method, cluster.file_url(path), data=body) as response:
            error = (await response.json())["error"]
            assert (response.status, error["code"]) == (503, code), error
            assert response.headers["Retry-After"]
            assert error["retryable"]
            assert error.get("outcome") == ("not_written" if method == "PUT" else None)
            assert set(error["failures"]) == {"n2", "n3"}
            assert "needs 2 nodes, and these failed: n2 (" in error["message"]
            assert error["message"].endswith("; nothing was written") == (method == "PUT")
    assert time.monotonic() - started < DEADLINE_S / 2
    async with session.get(f"{cluster.url()}/readyz") as response:
        assert response.status == 503
    async with session.get(f"{cluster.url()}/healthz") as response:
        assert response.status == 200
    await cluster.start("n2", "n3")
    assert await get(session, cluster.file_url("demo/a")) == (200, contents)
    assert (await get(session, cluster.file_url("demo/large")))[0] == 404


async def test_small_write_without_quorum_has_an_unknown_outcome(cluster, session: ClientSession) -> None:
    """Owners fail between the read of the version and the write.

    One node may have the record, so the outcome is unknown.
    """
    assert await put(session, cluster.file_url("demo/a"), b"one") == 201
    for name in ("n2", "n3"):
        node = cluster.nodes[name]
        original = node.listener.handler

        def refuse(peer, request, body, original=original):
            if isinstance(request, StoreRecord):
                raise StoreFailed("the disk is gone")
            return original(peer, request, body)

        node.listener.handler = refuse
    async with session.put(cluster.file_url("demo/a"), data=b"two") as response:
        error = (await response.json())["error"]
    assert (response.status, error["code"], error["outcome"]) == (503, "write_quorum_lost", "unknown")
    assert set(error["answered"]) <= {"n1"}
    assert error["failures"] == {"n2": "store_failed", "n3": "store_failed"}


@pytest.mark.everyday
async def test_full_disk_rejects_new_contents_only(make_cluster, session: ClientSession) -> None:
    """A PUT succeeds through any node while enough owners have room, else it gets 507. GET and DELETE still succeed."""
    cluster = make_cluster(timeouts={"request_s": REQUEST_S})
    await cluster.start()
    assert await put(session, cluster.file_url("demo/a"), b"contents") == 201
    full = {"soft_mark": 1e-9, "hard_mark": 1e-9}
    await cluster.stop("n1")
    await cluster.start("n1", storage=full)
    assert await put(session, cluster.file_url("demo/b"), b"contents") == 201
    await cluster.stop("n2")
    await cluster.start("n2", storage=full)
    for name in cluster.names:
        async with session.put(cluster.file_url("demo/c", name), data=b"contents") as response:
            assert (response.status, (await response.json())["error"]["code"]) == (507, "write_quorum_lost")
    for path in ("demo/a", "demo/b"):
        assert await get(session, cluster.file_url(path)) == (200, b"contents")
        async with session.delete(cluster.file_url(path)) as response:
            assert response.status == 204
