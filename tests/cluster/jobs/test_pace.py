"""The pace of jobs, in virtual time."""

import asyncio
import random

from dynafs.cluster.jobs.job import Job, JobStatus
from dynafs.cluster.jobs.throttle import SHARE_MIN, Throttle
from dynafs.sim.environment.clock import SimClock
from dynafs.sim.environment.loop import run_virtually


def test_run_soon_during_a_run_starts_another() -> None:
    """A run requested during another run follows it; a new limit applies at once."""
    starts: list[float] = []

    async def main() -> None:
        loop = asyncio.get_running_loop()

        async def work(job: Job) -> None:
            starts.append(loop.time())
            await job.step(job.pace_s(100, 100))

        job = Job(JobStatus("work"), work, SimClock(loop.time, random.Random(1)), None)
        job.start()
        await asyncio.sleep(50)
        assert starts == []
        job.run_soon()
        await asyncio.sleep(0.5)
        job.run_soon()
        job.limit(10)
        await asyncio.sleep(50)
        assert len(starts) == 2
        assert job.status.bytes_per_s_max == 10
        await job.close()

    run_virtually(main())


def test_job_reports_its_rate_and_slows_down_for_clients() -> None:
    """It runs at its own pace while clients are served fast, and with long pauses while they are served slowly."""

    async def main() -> None:
        loop = asyncio.get_running_loop()
        throttle, latency_s = Throttle(loop.time), 0.003

        async def ask() -> None:
            while True:
                throttle.add("read", latency_s)
                await asyncio.sleep(0.02)

        async def work(job: Job) -> None:
            for _ in range(1000):
                await job.step(job.pace_s(100, 1000))

        job = Job(JobStatus("work"), work, SimClock(loop.time, random.Random(1)), None, throttle)
        job.start()
        clients = asyncio.create_task(ask())
        await asyncio.sleep(5)
        job.run_soon()
        await asyncio.sleep(20)
        assert 900 <= job.status.bytes_per_s <= 1100
        assert job.status.share == 1.0
        latency_s = 0.1
        await asyncio.sleep(12)
        assert 0 < job.status.bytes_per_s <= 100
        assert job.status.share == round(SHARE_MIN, 3)
        latency_s = 0.003
        await asyncio.sleep(200)
        assert (job.status.state, job.status.bytes_per_s) == ("idle", 0)
        clients.cancel()
        await job.close()

    run_virtually(main())
