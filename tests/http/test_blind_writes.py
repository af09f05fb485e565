"""Writes in one round of requests, with real nodes."""

import pytest
from aiohttp import ClientSession

from tests.support.native.writes import put, writes
from tests.support.waiting import until


async def test_writes_take_one_round_while_all_owners_are_up(make_cluster, session: ClientSession) -> None:
    """The first write through a node reads, so that another node checks its clock; so do writes while an owner is
    down, and those of nodes that are set to."""
    cluster = make_cluster(node={"one_round_writes": True})
    await cluster.start("n1", "n2")
    await cluster.start("n3", node={"one_round_writes": False})
    for node in cluster.names:
        await put(session, cluster.file_url("demo/f", node), b"first")
    one = writes("one")
    for number in range(6):
        await put(session, cluster.file_url(f"demo/f{number}", f"n{number % 2 + 1}"), bytes(number * 50_000))
        async with session.get(cluster.file_url(f"demo/f{number}", "n3")) as response:
            assert await response.read() == bytes(number * 50_000)
    assert writes("one") > one
    one, two = writes("one"), writes("two")
    await put(session, cluster.file_url("demo/g", "n3"), b"two rounds")
    await cluster.stop("n3")
    await until(lambda: not cluster.nodes["n1"].services.cluster.is_up("n3"))
    await put(session, cluster.file_url("demo/h", "n1"), b"last")
    assert (writes("one"), writes("two")) == (one, two + 2)


@pytest.mark.parametrize(("busy_ms", "rounds"), [(600_000, "two"), (-1000, "one")])
async def test_overwrite_takes_two_rounds_while_its_file_is_busy(
    cluster, session, monkeypatch, busy_ms, rounds
) -> None:
    monkeypatch.setattr("dynafs.cluster.coordinator.blind_write.BUSY_FILE_MS", busy_ms)
    await put(session, cluster.file_url("demo/f"), b"first")
    before = writes(rounds)
    await put(session, cluster.file_url("demo/f"), b"second")
    assert writes(rounds) == before + 1
    assert await (await session.get(cluster.file_url("demo/f", "n2"))).read() == b"second"
