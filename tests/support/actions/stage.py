"""The rows of both tables, and the clients and scenes with which they run."""

import itertools
from types import SimpleNamespace

import pytest
from aiohttp import ClientSession
from aiohttp.test_utils import RawTestServer

from dynafs.api.buckets import NewBucket
from dynafs.client import DynafsClient
from tests.support.actions import operator_table, table
from tests.support.actions.scene import OBJECTS, Relay, Scene
from tests.support.missing import skip_unless_ci

TOKEN = "a-token-of-good-length"
ROWS = [*table.ROWS, *operator_table.ROWS]
CONSOLE = [*table.CONSOLE, *operator_table.CONSOLE]
NAMED = {row.name: row for row in ROWS}
NUMBERS = itertools.count(1000)


async def connect_stage(stack, cluster, s3_address, token, other_node):
    """Put the relay in front of n1, and open the clients."""
    session = await stack.enter_async_context(ClientSession(auto_decompress=False))
    relay = Relay(session, cluster.url("n1"), f"http://{s3_address}", token)
    server = await stack.enter_async_context(RawTestServer(relay.forward))
    near = await stack.enter_async_context(DynafsClient(cluster.url("n1"), token, is_ring_aware=False))
    other = await stack.enter_async_context(DynafsClient(cluster.url(other_node), token, is_ring_aware=False))
    url = f"http://127.0.0.1:{server.port}"
    return SimpleNamespace(cluster=cluster, relay=relay, near=near, other=other, url=url, stack=stack, page=None)


async def open_console(stage):
    browsers = pytest.importorskip("tests.support.browser")
    program = browsers.find_chromium() or skip_unless_ci("no Chromium on this machine")
    browser = await stage.stack.enter_async_context(browsers.open_chromium(program))
    page = await browser.new_page()
    page.set_default_timeout(browsers.WAIT_MS_MAX)
    await page.goto(f"{stage.url}/ui/transfers")
    return page


@pytest.fixture
def prepare(stage, tmp_path, monkeypatch, aws_profiles):
    """Return a function that makes a new scene for a row."""
    monkeypatch.setattr("dynafs.client.requests.retries.PAUSES_S", (0.0,))
    for module in ("file", "s3.endpoint"):
        monkeypatch.setattr(f"dynafs.mirror.{module}.RETRY_DELAYS_S", (0,))

    async def make(row, **policy):
        stage.relay.reset()
        bucket = f"scene-{next(NUMBERS)}"
        scene = Scene(stage.cluster, stage.other, stage.url, bucket, tmp_path / bucket)
        scene.aws_profiles = aws_profiles
        if row in operator_table.ROWS:
            await operator_table.clear(stage.other)
        await scene.fill(OBJECTS if row.has_objects else {}, NewBucket(**(row.policy or policy)))
        for step in row.before:
            await step(scene)
        if row in CONSOLE:
            scene.page = stage.page = stage.page or await open_console(stage)
        return scene

    return make
