"""Changing the ring through the native API."""

import asyncio

import msgspec
from aiohttp import ClientSession

from tests.support.local_cluster import LocalCluster


async def post(session: ClientSession, url: str, **body: object) -> tuple[int, dict]:
    async with session.post(url, data=msgspec.json.encode(body)) as response:
        return response.status, await response.json()


async def commit(session: ClientSession, url: str, **change: object) -> None:
    status, plan = await post(session, f"{url}/v1/ring/stage", **change)
    assert (status, plan.get("error")) == (200, None)
    status, reply = await post(session, f"{url}/v1/ring/commit", hash=plan["hash"])
    assert (status, reply.get("error")) == (200, None)


async def wait_over(session: ClientSession, cluster: LocalCluster, epoch: int) -> None:
    async with asyncio.timeout(60):
        for name in cluster.nodes:
            while True:
                async with session.get(f"{cluster.url(name)}/v1/ring/transfers") as response:
                    reply = await response.json()
                if response.status == 200 and (reply["step"], reply["epoch"]) == ("stable", epoch):
                    break
                await asyncio.sleep(0.1)
