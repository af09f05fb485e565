"""What a real process does when it wakes up from a freeze."""

import asyncio
import os
from contextlib import AsyncExitStack

import aiohttp
import pytest

from dynafs.api.keys import KeyGrant
from dynafs.client import DynafsClient
from tests.support.processes import ProcessCluster

#: Peers close the connections of a frozen node after 5.5 s.
TIMEOUTS = {"request_s": 15.0, "connect_s": 10.0, "ping_interval_s": 0.5, "ping_timeout_s": 3.0}
CLIENT_LIMITS = ("IDLE_TIMEOUT_S", "HEADER_TIMEOUT_S", "BODY_STALL_TIMEOUT_S", "BODY_RATE_WINDOW_S")
LARGE = os.urandom(300_000)


@pytest.fixture
async def stack():
    async with AsyncExitStack() as entered:
        yield entered


async def status_of(session, method, url, **arguments):
    try:
        async with session.request(method, url, **arguments) as response:
            await response.read()
            return response.status
    except aiohttp.ClientError as error:
        return repr(error)


async def test_node_that_wakes_up_serves_what_has_queued_by_current_permissions(tmp_path, stack):
    cluster = ProcessCluster(tmp_path, has_s3=True, timeouts=TIMEOUTS)
    cluster.environment["n1"] = {f"DYNAFS_HTTP_{name}": "5" for name in CLIENT_LIMITS}
    stack.push_async_callback(lambda: cluster.kill(*cluster.processes))
    await cluster.start()
    operator = await stack.enter_async_context(DynafsClient(cluster.url("n2")))
    new, fast, general = [await stack.enter_async_context(aiohttp.ClientSession()) for _ in range(3)]
    native = f"{cluster.url('n1')}/v1/files/demo"
    s3 = f"{cluster.s3_url('n1')}/demo"
    await operator.allow_key("anonymous", KeyGrant(("read", "write"), "demo"))
    made = await operator.make_key("app", grants={"demo": ["read"]})
    key = {"Authorization": f"Bearer {made.key.id}.{made.secret}"}
    assert await status_of(general, "PUT", f"{native}/old?w=3", data=b"old") == 201
    assert await status_of(fast, "GET", f"{native}/old", headers=key) == 200
    has_begun = asyncio.Event()
    is_frozen = asyncio.Event()

    async def halves():
        yield LARGE
        has_begun.set()
        await is_frozen.wait()
        yield LARGE

    upload = asyncio.create_task(status_of(new, "PUT", f"{native}/halves", data=halves(), expect100=True))
    await has_begun.wait()
    with cluster.frozen("n1"):
        is_frozen.set()
        # Unlike a GET, a POST is not repeated by aiohttp when its connection is closed.
        deletes = {"url": f"{cluster.url('n1')}/v1/deletes/demo", "json": {"files": [{"path": "none"}]}}
        queued = [
            (201, upload),
            (200, status_of(fast, "POST", **deletes)),
            (200, status_of(general, "POST", **deletes)),
            (200, status_of(new, "GET", f"{native}/old")),
            (201, status_of(new, "PUT", f"{native}/small", data=b"new")),
            (201, status_of(new, "PUT", f"{native}/large", data=LARGE)),
            (200, status_of(new, "GET", f"{s3}/old")),
            (200, status_of(new, "PUT", f"{s3}/other", data=b"new")),
            (401, status_of(new, "GET", f"{native}/old", headers=key)),
        ]
        statuses = asyncio.gather(*(request for _, request in queued))
        await asyncio.sleep(6.5)
        await operator.revoke_key(made.key.id)
    assert await statuses == [status for status, _ in queued]
    assert await status_of(new, "GET", f"{native}/old", headers=key) == 401
