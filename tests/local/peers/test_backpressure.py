"""A caller that does not take its replies: what it can make a node hold."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from dynafs.core.wire.frames import FrameKind
from dynafs.core.wire.messages.chunks import ReadChunk, StoreChunk
from dynafs.core.wire.messages.codec import encode_message
from dynafs.core.wire.messages.message import Stored
from dynafs.core.wire.messages.records import ReadRecord, RecordReply
from dynafs.local.peers.serving import SERVED_MAX
from dynafs.local.ports import Answer
from tests.support.pairs import BIG, SealedPair, TcpPair
from tests.support.waiting import WAIT_S_MAX, until

REQUESTS = 60
#: A few replies: what the transport may hold, and the last one written.
HELD_BYTES_MAX = 12 << 20


@pytest.fixture(params=[TcpPair, SealedPair])
async def pair(request: pytest.FixtureRequest) -> AsyncIterator[TcpPair]:
    made = request.param()
    await made.open(calls_max=2 * REQUESTS)
    await made.wait_up()
    yield made
    await made.close()


async def test_replies_that_are_not_taken_stop_further_requests(pair: TcpPair) -> None:
    """60 requests of a few bytes for 3 MiB each make a node hold some of the replies; all come once they are read."""
    calling, listening = await pair.open_bulk()
    pair.set_receiving(calling, on=False)
    calls = [calling.call(ReadChunk(bytes(32)), b"", WAIT_S_MAX) for _ in range(REQUESTS)]
    await asyncio.sleep(0.3)
    assert pair.service.chunks_served * len(BIG) <= HELD_BYTES_MAX + (8 << 20)
    assert listening.unsent_bytes <= HELD_BYTES_MAX
    pair.set_receiving(calling, on=True)
    for call in calls:
        assert (await call).body == BIG
    assert pair.service.chunks_served == REQUESTS + 1


async def test_caller_that_takes_nothing_is_cut_off(pair: TcpPair) -> None:
    """A frozen peer does not keep its replies in memory for ever."""
    calling, listening = await pair.open_bulk()
    pair.freeze_caller(calling)
    for number in range(20):
        calling.send(FrameKind.REQUEST, 1000 + number, encode_message(ReadChunk(bytes(32))))
    with pair.impatient_b():
        await until(lambda: listening not in pair.listener.connections)


async def test_requests_in_service_are_bounded(pair: TcpPair) -> None:
    """Further ones wait their turn; cancelled ones lose theirs; small calls have a connection of their own."""
    calling, _ = await pair.open_bulk()
    count = SERVED_MAX["bulk"] + 10
    calls = [calling.call(StoreChunk(bytes(32), bytes(16), b""), b"", WAIT_S_MAX) for _ in range(count)]
    await until(lambda: pair.service.running >= SERVED_MAX["bulk"])
    assert (await pair.pool.call("b", ReadRecord(b"k"), timeout_s=WAIT_S_MAX)).message == RecordReply(b"k")
    assert pair.service.running == SERVED_MAX["bulk"]
    calls.pop().cancel()
    calls.pop(0).cancel()
    pair.service.gate.set()
    assert await asyncio.gather(*calls) == [Answer(Stored())] * (count - 2)


async def test_number_of_a_request_in_service_cannot_be_used_again(pair: TcpPair, events: list[dict]) -> None:
    """Or one number could stand for any number of requests."""
    calling, listening = await pair.open_bulk()
    for _ in range(2):
        calling.send(FrameKind.REQUEST, 77, encode_message(StoreChunk(bytes(32), bytes(16), b"")))
    await until(lambda: listening not in pair.listener.connections)
    assert any("in service already" in event.get("reason", "") for event in events)
