"""A pool closes at any moment, or its node would never stop."""

import asyncio

import pytest

from tests.support.pairs import TcpPair
from tests.support.waiting import WAIT_S_MAX

pytestmark = pytest.mark.everyday


@pytest.mark.parametrize("turns", range(8))
async def test_pool_closes_just_after_a_connection_has_ended(turns: int) -> None:
    """That is when a node stops whose last calls have waited for a frozen peer."""
    pair = TcpPair()
    await pair.open()
    await pair.wait_up()
    # As whenever the peer connects in turn.
    pair.pool.hurry("b")
    for connection in list(pair.listener.connections):
        connection.abort()
    while pair.pool.is_up("b"):
        await asyncio.sleep(0)
    for _ in range(turns):
        await asyncio.sleep(0)
    try:
        async with asyncio.timeout(WAIT_S_MAX):
            await pair.pool.close()
    finally:
        await pair.close()
