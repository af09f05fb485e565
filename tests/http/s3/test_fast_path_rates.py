"""Rate limits hold on the fast path and leave it on. A request that falls back counts once."""

import asyncio
from contextlib import closing

import pytest

from dynafs.http.access import rate_limits
from dynafs.local.observe import metrics
from tests.support.controlled_clocks import stop_clock
from tests.support.native.fast_path import MIB, next_response
from tests.support.s3.both_paths import Node, request
from tests.support.s3.raw_requests import head_of

APIS = pytest.mark.parametrize(("root", "refusal"), [("/v1/files", 429), ("", 503)], ids=["native", "s3"])


@pytest.fixture
async def send_limited(tmp_path, monkeypatch):
    """Return a function that sends requests over one connection to a new node whose limits allow a burst of 3.5 s.

    It returns their statuses, and how many took the fast path. Loopback is exempt until the objects are stored."""
    stop_clock(monkeypatch, rate_limits)
    monkeypatch.setattr(rate_limits, "BURST_S", 3.5)
    nodes = []

    async def send(requests, **limits):
        nodes.append(node := Node(tmp_path, **limits))
        await node.start()
        for key, size_bytes in (("small", 1000), ("chunk", MIB // 8), ("large", 2 * MIB)):
            await node.send(request("PUT", f"/bbb/{key}", body=bytes(size_bytes)))
        monkeypatch.setattr(rate_limits, "counted_address", lambda host: host)
        port = node.cluster.http_ports["n1"] if requests[0].path.startswith("/v1/") else node.port
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        statuses, before = [], metrics.http.fast_path_count
        with closing(writer):
            for raw in requests:
                writer.write(head_of(raw) + raw.body)
                statuses.append((await next_response(reader, raw.method))[0])
        return [200 if one == 201 else one for one in statuses], metrics.http.fast_path_count - before

    yield send
    for node in nodes:
        await node.cluster.stop()


@APIS
@pytest.mark.everyday
async def test_requests_are_fast_up_to_the_limit_and_refused_above(send_limited, root, refusal):
    requests = [request(method, f"{root}/bbb/small") for method in ("PUT", "GET")] * 3
    assert await send_limited(requests, requests_per_s_per_address_max=1) == ([200] * 4 + [refusal] * 2, 4)


@APIS
async def test_a_request_that_falls_back_counts_once(send_limited, root, refusal):
    """The second one is never offered to the fast path, and must not pass as counted."""
    large = request("GET", f"{root}/bbb/large")
    general = request("GET", f"{root}/bbb/small", [("If-Range", '"a"')])
    malformed = request("PUT", f"{root}/bbb/small", [("Content-Type", "a" * 2000)])
    found = await send_limited([large, general, malformed, large, general], requests_per_s_per_address_max=1)
    assert found == ([200, 200, 400, 200, refusal], 0)


@pytest.mark.parametrize(
    ("method", "key", "size_bytes", "fast_count"),
    [("PUT", "small", 1000, 4), ("GET", "small", 1000, 4), ("GET", "chunk", MIB // 8, 4), ("GET", "large", 2 * MIB, 0)],
)
async def test_bytes_count_once(send_limited, method, key, size_bytes, fast_count):
    requests = [request(method, f"/bbb/{key}", body=bytes(size_bytes))] * 5
    assert await send_limited(requests, bytes_per_s_per_address_max=size_bytes) == ([200] * 4 + [503], fast_count)
