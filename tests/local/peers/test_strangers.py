"""Callers without a proof: how many, how fast, and how much of it is logged."""

import asyncio

import pytest

from dynafs.core.wire.messages.records import ReadRecord, RecordReply
from dynafs.local.peers.strangers import CONNECTIONS_MAX, NETWORKS_MAX, PAUSE_S_MIN, REMEMBERED_S, Refusals, Strangers
from tests.support.pairs import TIMEOUTS, SealedPair
from tests.support.waiting import WAIT_S_MAX, until

pytestmark = pytest.mark.everyday


def test_address_with_most_connections_gives_way() -> None:
    """A peer that proves itself does not wait for those that open many connections, nor do they wait for it."""
    strangers = Strangers[str](1)
    assert strangers.add("peer", "10.0.0.1") is None
    for number in range(CONNECTIONS_MAX - 1):
        assert strangers.add(f"stranger {number}", f"2001:db8::{number:x}") is None
    assert strangers.add("late peer", "10.0.0.2") == "stranger 0"
    assert strangers.add("stranger", "2001:db8::ffff") == "stranger 1"
    strangers.discard("peer")
    assert strangers.add("another", "10.0.0.3") is None
    assert len(strangers) == CONNECTIONS_MAX


def test_refused_address_waits_longer_each_time_up_to_a_limit() -> None:
    strangers = Strangers[str](0.5)
    waited = []
    for now_s in range(6):
        strangers.note_refusal("10.0.0.1", now_s)
        waited.append(strangers.pause_s("10.0.0.1", now_s))
    assert waited == pytest.approx([PAUSE_S_MIN, 2 * PAUSE_S_MIN, 4 * PAUSE_S_MIN, 8 * PAUSE_S_MIN, 0.5, 0.5])
    assert strangers.pause_s("10.0.0.1", 5.4) > 0
    assert strangers.pause_s("10.0.0.1", 5.6) == 0
    assert strangers.pause_s("10.0.0.2", 5) == 0
    strangers.note_refusal("10.0.0.1", 6 + REMEMBERED_S)
    assert strangers.pause_s("10.0.0.1", 6 + REMEMBERED_S) == pytest.approx(PAUSE_S_MIN)
    strangers.note_proof("10.0.0.1")
    assert strangers.pause_s("10.0.0.1", 6 + REMEMBERED_S) == 0


def test_refusals_are_summarised_once_a_second() -> None:
    """Whatever the number of addresses; and the table of them is bounded."""
    strangers = Strangers[str](1)
    assert strangers.note_refusal("10.0.0.1", 0) == Refusals(0, 0)
    for number in range(2 * NETWORKS_MAX):
        assert strangers.note_refusal(f"10.1.{number >> 8}.{number & 255}", 0.5) is None
    assert strangers.note_refusal("10.0.0.1", 1) == Refusals(2 * NETWORKS_MAX, NETWORKS_MAX + 1)
    assert strangers.note_refusal("10.0.0.1", 2) == Refusals(0, 0)
    assert strangers.pause_s("10.1.0.0", 0.5) == 0


async def test_node_serves_its_peers_while_strangers_hold_connections() -> None:
    """Of 300 connections that send nothing at most 64 stay open, and a peer that comes then gets in."""
    pair = SealedPair()
    await pair.open()
    await pair.wait_up()
    writers = []
    for _ in range(6):
        opened = await asyncio.gather(*(asyncio.open_connection("127.0.0.1", pair.port) for _ in range(50)))
        writers += [writer for _, writer in opened]
        assert len(pair.listener.strangers) <= CONNECTIONS_MAX
    await pair.wait_up()
    assert (await pair.pool.call("b", ReadRecord(b"k"), timeout_s=WAIT_S_MAX)).message == RecordReply(b"k")
    late = SealedPair()
    await late.open(through=lambda _: asyncio.sleep(0, f"127.0.0.1:{pair.port}"))
    await late.wait_up()
    assert len(pair.listener.connections) <= CONNECTIONS_MAX + 2
    for writer in writers:
        writer.transport.abort()
    await late.close()
    await pair.close()


async def test_pause_leaves_a_caller_its_time_for_the_proof(monkeypatch, events: list[dict]) -> None:
    """Else each attempt after a long pause would be refused, and would renew the pause."""
    monkeypatch.setattr(Strangers, "pause_s", lambda *_: 3 * TIMEOUTS.ping_interval_s)
    pair = SealedPair()
    await pair.open()
    try:
        await until(lambda: pair.pool.is_up("b") or any(one["event"] == "peer.refused" for one in events))
        assert pair.pool.is_up("b")
    finally:
        await pair.close()
