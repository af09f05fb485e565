"""The turns that an upload takes. Waiting pieces shorten the event loop's iterations, which slows small files down."""

import asyncio

import pytest

from dynafs.cluster.admission.tickets import Ticket

pytestmark = pytest.mark.everyday


@pytest.mark.parametrize(("size_bytes", "takes_turns"), [(1000, False), (8 << 20, True)])
async def test_only_further_pieces_of_a_body_take_turns(make_cluster, session, monkeypatch, size_bytes, takes_turns):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    turns = []
    next_turn = Ticket.next_turn
    monkeypatch.setattr(Ticket, "next_turn", lambda ticket, size: turns.append(size) or next_turn(ticket, size))

    async def late_body():
        await asyncio.sleep(0.05)
        yield bytes(size_bytes)

    headers = {"Content-Length": str(size_bytes)}
    async with session.put(cluster.file_url("demo/f"), data=late_body(), headers=headers, expect100=True) as response:
        assert response.status == 201
    assert bool(turns) == takes_turns
