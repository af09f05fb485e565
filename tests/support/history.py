"""Helpers for tests of versioned buckets."""

import asyncio
from datetime import UTC, datetime

import pytest

from dynafs.client import DynafsClient
from dynafs.errors import ServerRefused


async def moment() -> str:
    """Return a time after all earlier writes and before all later ones; times count in milliseconds."""
    now = datetime.now(UTC).isoformat(timespec="milliseconds")
    await asyncio.sleep(0.003)
    return now


async def history(client: DynafsClient, bucket: str, path: str) -> list[bytes | None]:
    """Return the contents of a file's versions, oldest first; None for a delete marker."""
    return [
        None if one.is_delete_marker else await client.get(bucket, path, version_id=one.version_id)
        async for one in client.versions(bucket, path)
    ][::-1]


async def current(client: DynafsClient, bucket: str) -> dict[str, bytes]:
    return {one.path: await client.get(bucket, one.path) async for one in client.list(bucket)}


async def code_of(call) -> str:
    """Return the error code of a client's call that has to fail."""
    with pytest.raises(ServerRefused) as refused:
        await call
    return refused.value.remote_code
