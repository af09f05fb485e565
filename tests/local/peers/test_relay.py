"""A relay between two peers that has no secret: it reads nothing, and whatever it changes ends the connection."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import suppress

import pytest

from dynafs.core.wire.messages.message import Stored
from dynafs.core.wire.messages.records import StoreRecord
from dynafs.errors import PeerError
from dynafs.local.ports import Answer
from tests.support.pairs import TcpPair, credentials
from tests.support.proxy import Proxy
from tests.support.waiting import WAIT_S_MAX, until

CONTENTS = b"contents of a file " * 20


class Relay:
    """Forwards what a sends to b, and keeps it."""

    def __init__(self) -> None:
        self.seen: list[bytes] = []
        #: how the next pieces are changed
        self.attack: Callable[[bytes], bytes] = lambda data: data

    async def start(self, port: int) -> str:
        self.proxy = Proxy(port)
        self.proxy.damage = self._pass_on
        return await self.proxy.start()

    def _pass_on(self, data: bytes) -> bytes:
        self.seen.append(data)
        return self.attack(data)


class Between:
    """Two peers, a relay, and the records that b was asked to store."""

    def __init__(self) -> None:
        self.pair, self.relay, self.stored = TcpPair(), Relay(), list[tuple[bytes, bytes]]()

    async def open(self) -> None:
        await self.pair.open(through=self.relay.start)
        self.pair.listener.handler = self._store
        await self.pair.wait_up()

    def _store(self, peer: str, request: StoreRecord, body: bytes) -> Answer:
        self.stored.append((request.key, bytes(body)))
        return Answer(Stored())

    async def store(self, key: bytes) -> Answer:
        return await self.pair.pool.call("b", StoreRecord(key), CONTENTS, timeout_s=WAIT_S_MAX)

    async def close(self) -> None:
        await self.pair.close()
        await self.relay.proxy.close()


@pytest.fixture
async def between() -> AsyncIterator[Between]:
    made = Between()
    await made.open()
    yield made
    await made.close()


async def test_relay_reads_neither_names_nor_contents(between: Between) -> None:
    """Also on loopback, where a direct connection is not sealed: both ends notice that this one is not direct."""
    await between.store(b"name of a file")
    seen = b"".join(between.relay.seen)
    assert len(seen) > len(CONTENTS)
    assert not any(word in seen for word in (b"name", b"contents", b"StoreRecord", b"ring"))
    assert between.stored == [(b"name of a file", CONTENTS)]


async def test_direct_connection_on_loopback_is_not_sealed_unless_a_node_insists() -> None:
    for seal, expected in (("auto", False), ("always", True)):
        pair = TcpPair()
        await pair.open(caller=credentials("a", seal=seal))
        await pair.wait_up()
        (connection,) = pair.listener.connections
        assert connection.is_sealed is expected
        await pair.close()


def once(change: Callable[[bytes], bytes]) -> Callable[[bytes], bytes]:
    """Return an attack on one piece only."""
    pieces = []

    def attack(data: bytes) -> bytes:
        pieces.append(data)
        return change(data) if len(pieces) == 1 else data

    return attack


def swapping() -> Callable[[bytes], bytes]:
    pieces = []

    def attack(data: bytes) -> bytes:
        pieces.append(data)
        return b"" if len(pieces) == 1 else data + pieces[0] if len(pieces) == 2 else data

    return attack


def flipping(position: int) -> Callable[[bytes], bytes]:
    return once(lambda data: data[:position] + bytes([data[position] ^ 1]) + data[position + 1 :])


ATTACKS = {
    "length raised": flipping(1), "length changed": flipping(3), "first byte flipped": flipping(4),
    "last byte flipped": once(lambda data: data[:-1] + bytes([data[-1] ^ 1])), "repeated": once(lambda data: data * 2),
    "dropped": once(lambda _: b""), "moved": swapping(),
    "inserted": once(lambda data: bytes(3) + b"\x10" + bytes(32) + data),
}  # fmt: skip


@pytest.mark.parametrize("name", ATTACKS)
async def test_change_on_the_way_ends_the_connection_and_stores_nothing_else(between: Between, name: str) -> None:
    """b serves what a sent, never twice and never something else; the peers connect again and go on."""
    await between.store(b"before")
    (connection,), calling = between.pair.listener.connections, between.pair.control_connection
    between.relay.attack = ATTACKS[name]
    calls = []
    for key in (b"1", b"2"):
        calls.append(asyncio.ensure_future(between.store(key)))
        await asyncio.sleep(0.01)
    # After a raised length, b waits for bytes that never come.
    with between.pair.impatient_b():
        await asyncio.wait_for(connection.lost, WAIT_S_MAX)
    results = await asyncio.gather(*calls, return_exceptions=True)
    assert all(isinstance(one, Answer | PeerError) for one in results)
    await until(lambda: between.pair.control_connection not in (None, calling))
    await between.pair.wait_up()
    await between.store(b"after")
    keys = [key for key, contents in between.stored if contents == CONTENTS]
    assert len(keys) == len(between.stored) == len(set(keys))
    assert keys[:: len(keys) - 1] == [b"before", b"after"]
    assert all(key in keys for key, result in zip((b"1", b"2"), results, strict=True) if isinstance(result, Answer))


async def test_relay_cannot_speak_once_the_peers_have_proved_themselves(between: Between) -> None:
    """Requests of its own, in the clear or recorded on another connection, are not served."""
    await between.store(b"recorded")
    recorded = between.relay.seen[-1]
    for sent in (recorded, b"\x01\x02" + bytes(30)):
        reader, writer = await asyncio.open_connection("127.0.0.1", between.pair.port)
        for piece in (*between.relay.seen[:2], sent):
            writer.write(piece)
            await asyncio.sleep(0.02)
        with suppress(ConnectionError):  # refused before all was read
            await asyncio.wait_for(reader.read(), WAIT_S_MAX)
        writer.close()
    assert between.stored == [(b"recorded", CONTENTS)]
