"""Deletes: their requests to owners, and clocks that are too far ahead."""

from collections import Counter

from aiohttp import ClientSession

from dynafs.core.files import FileName
from dynafs.core.wire.messages.codec import Request
from tests.support.waiting import until

HOUR_MS = 3_600_000


def count_requests(cluster, key: bytes) -> Counter[str]:
    """Return a counter of the requests between nodes about one record, by message name."""
    seen: Counter[str] = Counter()
    for node in cluster.nodes.values():

        def counted(peer: str, request: Request, body: bytes, handle=node.listener.handler):
            seen[type(request).__name__] += getattr(request, "key", None) == key
            return handle(peer, request, body)

        node.listener.handler = counted
    return seen


async def test_delete_reads_the_record_once(make_cluster, session: ClientSession) -> None:
    """One read at R owners, this node included, provides both the record and the context for the tombstone."""
    # A hedge would be a further read.
    cluster, key = make_cluster(timeouts={"hedge_min_ms": 60_000}), FileName("demo", "a").key
    await cluster.start()
    async with session.put(cluster.file_url("demo/a"), data=b"x") as response:
        assert response.status == 201
    # Wait for the third owner, so that any two have the same record.
    await until(lambda: all(node.store.read_record(key) for node in cluster.nodes.values()))
    seen = count_requests(cluster, key)
    async with session.delete(cluster.file_url("demo/a")) as response:
        assert response.status == 204
    assert seen["ReadRecord"] == 1
    for url in map(cluster.url, cluster.nodes):
        async with session.get(f"{url}/v1/files/demo/a") as response:
            assert response.status == 404


async def test_node_with_a_clock_far_ahead_cannot_delete(cluster, session: ClientSession, monkeypatch) -> None:
    """Owners reject it before any node stores the tombstone, so the file stays readable."""
    async with session.put(cluster.file_url("demo/a"), data=b"x") as response:
        assert response.status == 201
    clock = cluster.nodes["n1"].clock
    right_ms = clock.wall_ms
    monkeypatch.setattr(clock, "wall_ms", lambda: right_ms() + HOUR_MS)
    async with session.delete(cluster.file_url("demo/a")) as response:
        assert response.status == 503
        assert (await response.json())["error"]["outcome"] == "not_written"
    async with session.get(cluster.file_url("demo/a")) as response:
        assert (response.status, await response.read()) == (200, b"x")
