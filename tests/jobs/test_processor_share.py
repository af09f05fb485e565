"""How much of the processor jobs take, and for how long at a time. In virtual time."""

import asyncio
import random
from itertools import pairwise

import pytest

from dynafs.jobs.job import JobRegistry
from dynafs.jobs.throttle import Throttle
from dynafs.sim.environment.clock import SimClock
from dynafs.sim.environment.loop import run_virtually


class WorkClock(SimClock):
    """A clock on which work takes time, without yielding."""

    def __init__(self):
        loop = asyncio.get_running_loop()
        self.used_s = 0.0
        super().__init__(lambda: loop.time() + self.used_s, random.Random(1))

    def processor_s(self):
        return self.used_s


@pytest.mark.parametrize("ending", ["step", "give_way"])
def test_job_that_never_waits_yields_within_two_milliseconds(ending):
    async def main():
        clock, seen_s = WorkClock(), [0.0]

        async def work(job):
            for _ in range(1000):
                clock.used_s += 0.0001
                await getattr(job, ending)()

        job = JobRegistry(clock, Throttle(clock.monotonic_s)).add("work", work, None)
        job.start()
        job.run_now()
        while not job.status.runs:
            await asyncio.sleep(0)
            seen_s.append(clock.used_s)
        await job.close()
        assert max(after - before for before, after in pairwise(seen_s)) <= 0.002
        assert len(seen_s) < 200

    run_virtually(main())
