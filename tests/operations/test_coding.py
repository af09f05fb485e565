"""Turning the erasure code on and off, as an operator sees it."""

import os

from dynafs.client import DynafsClient
from tests.support.coding import convert, pieces, turn_code_off, turn_code_on

BODY = os.urandom(1 << 20)


async def test_stored_data_is_converted_in_both_directions(cluster) -> None:
    async with DynafsClient(cluster.url()) as client:
        await client.put("files", "a", BODY)
        await turn_code_on(cluster)
        await convert(cluster)
        assert await pieces(cluster) == (6, 0)
        await turn_code_off(cluster)
        await convert(cluster)
        assert await pieces(cluster) == (0, 3)
