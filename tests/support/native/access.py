"""The operator's token, access keys, and the audit log of their use."""

import json
from pathlib import Path

from aiohttp import ClientSession

TOKEN = "a-token-of-good-length"
RIGHT = {"Authorization": f"Bearer {TOKEN}"}


async def lines_of(cluster) -> list[dict]:
    """Stop the node; return its audit log."""
    path = Path(cluster.settings("n1").node.data_dir) / "audit.log"
    await cluster.stop()
    assert path.stat().st_mode & 0o077 == 0
    return [json.loads(line) for line in path.read_text().splitlines()]


def bearer(value: str) -> dict[str, str]:
    return {"Authorization": f"Bearer {value}"}


async def make_key(session: ClientSession, url: str, **new: object) -> str:
    """Return ID.SECRET of a new key."""
    async with session.post(f"{url}/v1/keys", json=new, headers=bearer(TOKEN)) as response:
        assert response.status == 201
        made = await response.json()
    return f"{made['key']['id']}.{made['secret']}"
