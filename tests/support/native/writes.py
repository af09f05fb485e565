"""Writes and deletes that must succeed, and the count of their rounds."""

from aiohttp import ClientSession

from dynafs.local.observe import metrics


def writes(rounds: str) -> float:
    return metrics.REGISTRY.get_sample_value("dynafs_write_rounds_total", {"rounds": rounds}) or 0.0


async def put(session: ClientSession, url: str, body: bytes) -> None:
    async with session.put(url, data=body) as response:
        assert response.status == 201, await response.text()


async def delete(session: ClientSession, url: str) -> None:
    async with session.delete(url) as response:
        assert response.status == 204
