"""Requests release their reservations however they end."""

import asyncio
import os
import random

from aiohttp import ClientError, ClientSession

from tests.support.waiting import until_equal

MIB = 1 << 20
REQUESTS = 60


async def none_held(cluster) -> None:
    """Wait until no node has bytes reserved."""
    nodes = [node.services for node in cluster.nodes.values()]
    await until_equal(
        {0}, lambda: {one.held_bytes for n in nodes for one in (n.upload_buffers, n.sending, n.downloads)}
    )


async def test_rejected_body_releases_its_bytes(cluster, session: ClientSession) -> None:
    """The digest is checked at the end, when the last chunk is buffered but not yet sent."""
    wrong = {"Content-MD5": "AAAAAAAAAAAAAAAAAAAAAA=="}
    for _ in range(4):
        for chunks in (1, 2):
            async with session.put(cluster.file_url("b/f"), data=bytes(chunks * MIB), headers=wrong) as response:
                assert response.status == 422
    await none_held(cluster)


async def test_aborted_requests_release_their_bytes(cluster, session: ClientSession, rng: random.Random) -> None:
    """Clients of uploads and downloads disconnect at random moments."""
    contents = os.urandom(3 * MIB + 1)
    async with session.put(cluster.file_url("b/there"), data=contents) as response:
        assert response.status == 201

    async def request(number: int) -> None:
        try:
            if number % 2:
                async with session.put(cluster.file_url(f"b/up{number % 7}"), data=contents) as response:
                    await response.read()
            else:
                async with session.get(cluster.file_url("b/there", rng.choice(cluster.names))) as response:
                    await response.content.readexactly(rng.randrange(len(contents)))
        except ClientError:
            return

    async def cut(number: int) -> None:
        task = asyncio.create_task(request(number))
        await asyncio.sleep(rng.random() * 0.5)
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)

    for first in range(0, REQUESTS, 20):
        await asyncio.gather(*(cut(number) for number in range(first, first + 20)))
    await none_held(cluster)
