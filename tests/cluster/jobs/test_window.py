"""The window of transfers, in virtual time."""

import asyncio
import random

import pytest

from dynafs.background.anti_entropy.tree_comparison import LISTING_BYTES
from dynafs.cluster.jobs.cluster_throttle import REPAIR_SHARE_MIN
from dynafs.cluster.jobs.job import Job, JobStatus
from dynafs.cluster.jobs.window import WINDOW_BYTES_MAX, Move, Window
from dynafs.errors import PeerTimeout
from dynafs.sim.environment.clock import SimClock
from dynafs.sim.environment.loop import run_virtually

pytestmark = pytest.mark.everyday

MIB = 1 << 20
TIMEOUT_S = 4.0


class Link:
    """A link with a round trip of 20 ms that carries one body after the other, and a job that uses it."""

    def __init__(self, bytes_per_s: float = 1e12, share: float = 1.0, calls_max: int = 1024) -> None:
        self.loop, self._bytes_per_s, self._free_s = asyncio.get_running_loop(), bytes_per_s, 0.0
        self.window = Window(lambda: share, TIMEOUT_S, calls_max)
        self.job = self.new_job()
        self.running = self.peak = self.sent = 0

    def new_job(self) -> Job:
        return Job(JobStatus("work"), None, SimClock(self.loop.time, random.Random(1)), None)

    async def send(self, count: int, size_bytes: int, job: Job | None = None) -> list[int]:
        async def work() -> int:
            self.running += 1
            self.peak = max(self.peak, self.running)
            self._free_s = max(self._free_s, self.loop.time()) + size_bytes / self._bytes_per_s
            wait_s = self._free_s - self.loop.time() + 0.02
            await asyncio.sleep(min(wait_s, TIMEOUT_S))
            self.running -= 1
            if wait_s > TIMEOUT_S:
                raise PeerTimeout("n2", TIMEOUT_S)
            self.sent += 1
            return size_bytes

        return await self.window.run(job or self.job, [Move(work, size_bytes)] * count)


@pytest.mark.parametrize(
    ("size_bytes", "calls_max", "peak"),
    [(MIB, 1024, WINDOW_BYTES_MAX // MIB), (100, 1024, 256), (100, 40, 10), (2 * WINDOW_BYTES_MAX, 1024, 1)],
)
def test_moves_in_flight_are_bounded_in_bytes_and_number(size_bytes: int, calls_max: int, peak: int) -> None:
    async def main() -> None:
        link = Link(calls_max=calls_max)
        assert await link.send(1000, size_bytes) == []
        assert (link.peak, link.sent, link.window.held_bytes) == (peak, 1000, 0)

    run_virtually(main())


def test_moves_meet_their_deadlines_on_a_slow_link() -> None:
    """A full window would take 16 s there."""

    async def main() -> None:
        link = Link(bytes_per_s=2 * MIB)
        assert await link.send(400, MIB // 4) == []
        assert link.loop.time() < 55

    run_virtually(main())


@pytest.mark.parametrize("size_bytes", [100, MIB])
def test_smallest_share_leaves_one_move_at_a_time_with_pauses(size_bytes: int) -> None:
    async def main() -> None:
        link = Link(share=1 / 16)
        await link.send(10, size_bytes)
        assert link.peak == 1
        assert link.loop.time() == pytest.approx(10 * 16 * 0.02, rel=0.01)

    run_virtually(main())


@pytest.mark.parametrize(("size_bytes", "peak"), [(100, 7), (LISTING_BYTES, 1), (MIB, 1)])
def test_least_share_of_repair_keeps_steps_short(size_bytes: int, peak: int) -> None:
    """Clients wait for one chunk, one page of a listing or a few small moves at most."""

    async def main() -> None:
        link = Link(share=REPAIR_SHARE_MIN)
        await link.send(10 * peak, size_bytes)
        assert link.peak == peak
        assert link.loop.time() == pytest.approx(10 * 6 * 0.02, rel=0.01)

    run_virtually(main())


def test_operator_s_limit_holds_for_all_batches_together() -> None:
    async def main() -> None:
        link = Link()
        link.job.limit(10 * MIB)
        await asyncio.gather(*(link.send(50, MIB) for _ in range(4)))
        assert link.loop.time() == pytest.approx(20, rel=0.01)

    run_virtually(main())


def test_paused_or_limited_job_holds_nothing_that_others_need() -> None:
    async def main() -> None:
        link = Link()
        link.job.limit(1)
        batch = asyncio.create_task(link.send(3, 10))
        await asyncio.sleep(15)
        link.job.pause()
        await asyncio.sleep(100)
        assert (link.job.status.state, link.window.held_bytes, link.sent) == ("paused", 0, 1)
        assert await link.send(1, 2 * WINDOW_BYTES_MAX, link.new_job()) == []
        link.job.resume()
        assert (await batch, link.sent) == ([], 4)

    run_virtually(main())


def test_cancelled_batches_leave_the_window_empty() -> None:
    async def main() -> None:
        link = Link()
        batches = [asyncio.create_task(link.send(100, MIB)) for _ in range(3)]
        await asyncio.sleep(0.05)
        for batch in batches:
            batch.cancel()
        await asyncio.sleep(0.001)
        assert link.window.held_bytes == 0

    run_virtually(main())


def test_quick_small_moves_do_not_open_the_window_for_large_ones() -> None:
    """Every pull copies records before chunks."""

    async def main() -> None:
        link = Link(bytes_per_s=2 * MIB)
        assert await link.send(2000, 100) == []
        assert await link.send(100, MIB // 2) == []

    run_virtually(main())


def test_work_without_a_job_waits_for_no_other_move() -> None:
    """A node answers no reads until such work is done, page after page."""

    async def main() -> None:
        link = Link(share=1 / 16)
        batches = [asyncio.create_task(link.send(100, MIB)) for _ in range(16)]
        for _ in range(10):
            await link.window.call(None, lambda: asyncio.sleep(0.02), 8 * MIB)
        assert link.loop.time() == pytest.approx(10 * 0.02, rel=0.01)
        await asyncio.gather(*batches)

    run_virtually(main())


@pytest.mark.parametrize(
    ("share", "rows_max", "rows"), [(1, 2048, 2048), (1 / 2, 2048, 512), (1 / 16, 2048, 128), (1 / 16, 3, 3)]
)
def test_pages_are_short_while_clients_are_slow(share: float, rows_max: int, rows: int) -> None:
    async def main() -> None:
        assert Link(share=share).window.page_rows(rows_max) == rows

    run_virtually(main())
