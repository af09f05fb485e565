"""Many listings at once take the memory of a few, and their steps are short beside another client."""

import asyncio
import gc
import tracemalloc
from collections import Counter
from contextlib import AsyncExitStack
from random import Random

import aiohttp
import pytest

from dynafs.core.files import FileName
from dynafs.errors import Overloaded
from dynafs.local.threads.pool import OWNER
from dynafs.objects.catalog.listing_slots import SLOTS, ListingSlots
from tests.support.s3.both_paths import Node, request, send
from tests.support.s3.servers import TOKEN
from tests.support.storage.contents import record
from tests.support.waiting import until
from tools.bench.calls import Profiler


@pytest.fixture
async def node(tmp_path, monkeypatch):
    monkeypatch.setattr("dynafs.objects.catalog.listing_slots.SLOTS", 4)
    monkeypatch.setattr("dynafs.cluster.admission.scheduler.SHARED_S", 1e9)
    await (node := Node(tmp_path)).start()
    yield node
    await node.cluster.stop()


async def fill(node, count):
    store = node.cluster.nodes["n1"].store
    await asyncio.gather(*(store.put_record(FileName("bbb", f"{n:04}").key, record(n)) for n in range(count)))


async def get(node, target, client):
    response = await send(node, request("GET", target, added=[("X-Forwarded-For", f"192.0.2.{client}")]))
    assert response.status == 200


@pytest.mark.parametrize(("target", "clients"), [("/bbb?list-type=2", 1), ("/bbb?versions", 40), ("/v1/files/bbb", 5)])
async def test_listings_that_wait_hold_no_rows(node, target, clients):
    await fill(node, 400)
    await get(node, target, 0)
    tracemalloc.start()
    try:
        await asyncio.gather(*(get(node, target, number % clients) for number in range(40)))
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak_bytes < 5 << 20


async def test_idle_connections_do_not_keep_their_last_page(node):
    async def list_on_new_connection():
        session = await sessions.enter_async_context(aiohttp.ClientSession(raise_for_status=True))
        async with session.get(url, headers={"Authorization": f"Bearer {TOKEN}"}) as response:
            return sum([len(piece) async for piece in response.content.iter_any()])

    await fill(node, 1000)
    url = f"{node.cluster.url()}/v1/files/bbb?limit=1000"
    async with AsyncExitStack() as sessions:
        await list_on_new_connection()
        tracemalloc.start()
        try:
            listed_bytes = sum([await list_on_new_connection() for _ in range(10)])
            gc.collect()
            held_bytes, _ = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
    assert held_bytes < listed_bytes / 2


@pytest.mark.parametrize("target", ["/bbb?versions", "/v1/versions/bbb"])
async def test_versions_are_listed_in_short_steps_beside_another_client(node, target):
    await fill(node, 1000)
    await get(node, target, 1)
    profiler = Profiler()
    listing = asyncio.create_task(get(node, target, 2))
    steps = []
    with profiler.in_this_thread():
        while not listing.done():
            profiler.calls = []
            await asyncio.sleep(0)
            steps.append(len(profiler.calls))
    await listing
    assert max(steps) < sum(steps) / 5


async def hold(slots, client, held, end):
    OWNER.set(client)
    async with slots.hold():
        held[client] += 1
        await end.wait()


@pytest.mark.everyday
async def test_floods_leave_a_slot_for_a_newcomer_and_lose_none_when_cancelled():
    slots = ListingSlots(connections_max=200)
    for seed in range(3):
        held = Counter()
        end = asyncio.Event()
        tasks = [asyncio.create_task(hold(slots, client, held, end)) for client in "a" * 150 + "b" * 150 + "c"]
        await asyncio.sleep(0)
        assert held == {"a": SLOTS / 2, "b": SLOTS / 4, "c": 1}
        end.set()
        ended = asyncio.gather(*tasks, return_exceptions=True)
        await asyncio.sleep(0)
        for one in Random(seed).sample(tasks, 100):
            one.cancel()
        await until(ended.done)
        assert {type(one) for one in ended.result()} == {type(None), Overloaded, asyncio.CancelledError}
