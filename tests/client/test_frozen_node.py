"""Beside a frozen node, the client fails no request and takes at most 3 s. The nodes are real processes."""

import asyncio
import random
import time
from collections.abc import Awaitable

import pytest

from dynafs.client import DynafsClient
from dynafs.client.requests import routing
from dynafs.filesystem import DynafsFileSystem
from tests.client.nodes import serving_node
from tests.support.file_requests import sender_of
from tests.support.stored_files import running

BOUND_S = 3.0
PATHS = [f"f{i}" for i in range(12)]
#: Too large for the socket buffers.
LARGE = random.Random(0).randbytes(24 << 20)


@pytest.fixture
async def nodes(tmp_path):
    async with running(tmp_path, 4) as cluster:
        yield cluster


@pytest.fixture
async def client(nodes, monkeypatch):
    """A client that was given n1, under another name than n1 advertises, and reads from all nodes."""
    async with DynafsClient(nodes.url("n1").replace("127.0.0.1", "localhost")) as made:
        for path in PATHS:
            await made.put("demo", path, path.encode())
        left = set(nodes.names)
        with monkeypatch.context() as patch:
            patch.setattr(routing, "PLACEMENT_AGE_S", 0.0)  # a node that has just started may be missing at first
            while left:
                left -= {await serving_node(made, "HEAD", path) for path in PATHS for _owner in range(3)}
        yield made


async def in_time(*requests: Awaitable) -> list:
    """Return the results of requests that run at once, and print how long the slowest took."""
    began_s = time.monotonic()
    async with asyncio.timeout(BOUND_S):
        results = await asyncio.gather(*requests)
    print(f"slowest: {time.monotonic() - began_s:.2f} s")
    return results


async def test_no_request_waits_for_a_node_that_was_not_named(nodes, client):
    files = DynafsFileSystem(url=nodes.url("n1"), skip_instance_cache=True)
    contents = {f"demo/{path}": path.encode() for path in PATHS}
    for _ in range(5):
        await asyncio.to_thread(files.cat, list(contents))
    with nodes.frozen("n2"):
        read, through_fsspec, _, _ = await asyncio.gather(
            in_time(*(client.get("demo", path) for path in PATHS * 3)),
            in_time(asyncio.to_thread(files.cat, list(contents))),
            in_time(*(client.put("demo", f"new-{path}", b"new") for path in PATHS)),
            in_time(asyncio.to_thread(files.pipe, {f"demo/piped-{path}": b"new" for path in PATHS})),
        )
        await in_time(*(client.delete("demo", path) for path in PATHS))
    assert read == list(contents.values()) * 3
    assert through_fsspec == [contents]


async def test_other_nodes_stand_in_for_the_named_one_until_it_wakes(nodes, client):
    with nodes.frozen("n1"):
        await asyncio.sleep(1.1)  # a write within a second of the node's last response would go to it
        await in_time(
            *(client.get("demo", path) for path in PATHS),
            *(client.put("demo", f"new-{path}", b"new", is_new=True) for path in PATHS),
        )
    await client.node_version()
    assert await serving_node(client, "DELETE", "new-f0") == "n1"


@pytest.mark.parametrize("stop", [None, len(LARGE) - 7], ids=["whole", "range"])
async def test_a_download_goes_on_when_its_node_freezes(nodes, client, stop):
    start = 5 if stop else 0
    await client.put("demo", "large", LARGE)
    async with client.open("demo", "large", start=start, stop=stop) as file:
        pieces = file.pieces()
        received = [await anext(pieces)]
        with nodes.frozen(sender_of(file)):
            began_s = time.monotonic()
            while piece := await asyncio.wait_for(anext(pieces, b""), BOUND_S):
                received.append(piece)
            print(f"the rest: {time.monotonic() - began_s:.2f} s")
    assert b"".join(received) == LARGE[start:stop]
