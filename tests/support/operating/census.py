"""Taking a census through the native API."""

import asyncio

from aiohttp import ClientSession


async def census(session: ClientSession, url: str) -> dict[str, object]:
    """Take a census and return its report."""
    number = 0
    async with session.get(f"{url}/v1/census") as response:
        if response.status == 200:
            number = (await response.json())["number"]
    async with session.post(f"{url}/v1/jobs/census/start") as response:
        assert response.status == 202
    async with asyncio.timeout(60):
        while True:
            async with session.get(f"{url}/v1/census") as response:
                report = await response.json()
            if response.status == 200 and report["number"] > number:
                return report
            await asyncio.sleep(0.05)
