"""Hedged reads: late reads try another owner, within a budget, and never when the node's own event loop is late."""

import asyncio
import time

from aiohttp import ClientSession

from dynafs.cluster.timing.hedging import BURST, LAG_MAX_S, SHARE, Hedges
from dynafs.core.files import FileName
from dynafs.http.shared.download import whole
from dynafs.objects.gateway import BodyInfo, Write
from dynafs.sim.environment.loop import run_virtually
from dynafs.sim.environment.network import NetworkConditions
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.trace import Trace
from dynafs.sim.environment.world import World

#: Between two reads. A node keeps its order of owners for a moment.
PAUSE_S = 0.1


class _Read:
    """A read that records when it is reported late."""

    def __init__(self) -> None:
        self.is_decided = False
        self.late: list[float] = []

    def on_late(self, due_s: float) -> None:
        self.late.append(due_s)


def test_reads_earn_a_bounded_share_of_hedges() -> None:
    """The reserve is full at the start; then twenty reads earn one hedge, up to the size of the reserve."""

    async def main() -> None:
        now_s = asyncio.get_running_loop().time()
        hedges = Hedges(asyncio.get_running_loop())
        assert sum(hedges.admit(now_s) for _ in range(1000)) == BURST
        for _ in range(1000):
            hedges.count_read()
        assert abs(sum(hedges.admit(now_s) for _ in range(1000)) - 1000 * SHARE) <= 1
        for _ in range(1_000_000):
            hedges.count_read()
        assert sum(hedges.admit(now_s) for _ in range(1000)) == BURST

    run_virtually(main())


def test_node_without_reads_earns_a_hedge_a_second() -> None:
    """A node with few clients can still hedge when an owner is slow."""

    async def main() -> None:
        loop = asyncio.get_running_loop()
        hedges = Hedges(loop)
        while hedges.admit(loop.time()):
            pass
        await asyncio.sleep(3.5)
        assert sum(hedges.admit(loop.time()) for _ in range(10)) == 3

    run_virtually(main())


def test_late_node_sends_no_hedge() -> None:
    """The reply may have arrived already. A refused hedge does not use up the budget."""

    async def main() -> None:
        loop = asyncio.get_running_loop()
        hedges = Hedges(loop)
        assert not hedges.admit(loop.time() - 2 * LAG_MAX_S)
        assert sum(hedges.admit(loop.time()) for _ in range(1000)) == BURST

    run_virtually(main())


def test_each_late_read_is_reported_once_and_on_time() -> None:
    """Decided reads are skipped wherever they are in the queue."""

    async def main() -> None:
        loop = asyncio.get_running_loop()
        hedges, reads, began_s = Hedges(loop), [_Read() for _ in range(4)], loop.time()
        for number, read in enumerate(reads):
            hedges.watch(read, began_s + 1.0 + number)
        reads[0].is_decided = reads[2].is_decided = True
        await asyncio.sleep(10.0)
        assert [read.late for read in reads] == [[], [began_s + 2.0], [], [began_s + 4.0]]
        again = _Read()
        hedges.watch(again, loop.time() + 1.0)
        await asyncio.sleep(2.0)
        assert len(again.late) == 1

    run_virtually(main())


async def never(*_: object) -> None:
    await asyncio.Event().wait()


def test_reads_stay_fast_with_a_frozen_owner_and_soon_avoid_it() -> None:
    """The first reads cost a hedge each; then reads try the frozen owner last and need no hedge. In virtual time,
    because on a busy machine the other owner is slow, too."""

    async def main() -> None:
        loop = asyncio.get_running_loop()
        world = World(
            WorldOptions(seed=1, network=NetworkConditions(delay_s=0.0005, jitter_s=0.0005)), Trace(loop.time)
        )
        world.start()
        await world.wait_connected()
        services, name = world.nodes["n1"].services, FileName("demo", "a")
        await services.gateway.put(Write(name, creates_bucket=True), BodyInfo(1), whole(b"x"))
        world.nodes["n2"].peers.handler = never
        began_s, sent = loop.time(), services.cluster.hedges.sent
        for _ in range(20):
            assert (await services.gateway.newest(name)).inline == b"x"
            await asyncio.sleep(PAUSE_S)
        assert loop.time() - began_s - 20 * PAUSE_S < 10 * services.settings.timeouts.hedge_min_ms / 1000
        assert 1 <= services.cluster.hedges.sent - sent <= 5
        world.cut_power(*world.running)

    run_virtually(main())


async def test_real_node_hedges_reads_at_a_frozen_owner(make_cluster, session: ClientSession) -> None:
    """No read waits for its deadline."""
    deadline_s = 60.0
    cluster = make_cluster(timeouts={"request_s": deadline_s})
    await cluster.start()
    async with session.put(cluster.file_url("demo/a"), data=b"x") as response:
        assert response.status == 201
    coordinator = cluster.nodes["n1"].services.cluster
    # A node that was slow during the write would be tried last from the start.
    coordinator.by_read_preference = sorted
    cluster.nodes["n2"].listener.handler = never
    began_s, sent = time.monotonic(), coordinator.hedges.sent
    for _ in range(2):
        async with session.get(cluster.file_url("demo/a")) as response:
            assert (response.status, await response.read()) == (200, b"x")
    assert time.monotonic() - began_s < deadline_s / 2
    assert coordinator.hedges.sent >= sent + 2
    async with session.get(f"{cluster.url()}/metrics") as response:
        assert 'dynafs_hedges_total{outcome="sent"}' in await response.text()
