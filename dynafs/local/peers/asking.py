"""One question to the node at an address: for a node that has no list of its peers yet."""

import asyncio
from typing import Any

from dynafs.config import TimeoutSettings, split_address
from dynafs.core.wire.messages.message import Question
from dynafs.errors import PeerTimeout
from dynafs.local.peers.caller import CallerConnection
from dynafs.local.peers.credentials import Credentials
from dynafs.local.peers.sweeper import Sweeper
from dynafs.local.ports import Answer


async def ask_at(
    address: str, credentials: Credentials, message: Question[Any], timeouts: TimeoutSettings
) -> tuple[Answer[Any], str]:
    """Return the answer of the node at HOST:PORT, and the IP address that HOST stands for now. Raises PeerError,
    OSError."""
    loop = asyncio.get_running_loop()
    host, port = split_address(address)
    connection = CallerConnection("", "control", credentials, timeouts, 1, Sweeper(), lambda _: None)
    try:
        async with asyncio.timeout(timeouts.connect_s + timeouts.request_s):
            await loop.create_connection(lambda: connection, host, port)
            await asyncio.shield(connection.ready)
            return await connection.call(message, b"", timeouts.request_s), split_address(connection.address)[0]
    except TimeoutError:
        raise PeerTimeout(address, timeouts.connect_s + timeouts.request_s) from None
    finally:
        connection.give_up("done")
