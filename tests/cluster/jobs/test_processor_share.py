"""How much of the processor jobs take, and for how long at a time. In virtual time."""

import asyncio
import random
from itertools import pairwise

import pytest

from dynafs.cluster.jobs.budget import Budget
from dynafs.cluster.jobs.job import JobRegistry
from dynafs.cluster.jobs.throttle import Throttle
from dynafs.config import HealingSettings
from dynafs.sim.environment.clock import SimClock
from dynafs.sim.environment.loop import run_virtually

pytestmark = pytest.mark.everyday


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


def run_jobs(work_s, within_s=1e6, *, count=1, is_requested=False, is_filling=False, is_repair=False):
    """Run routine jobs side by side, each with this much work. Return the time until the last one has ended."""

    async def main():
        clock, ends_s = WorkClock(), []

        async def work(job):
            for _ in range(round(work_s / 0.01)):
                clock.used_s += 0.01
                job.count_moved(1000 if is_repair else 0)
                await job.step()
            ends_s.append(clock.monotonic_s())

        budget = Budget(clock, HealingSettings().routine_share, lambda: is_filling)
        jobs = JobRegistry(clock, Throttle(clock.monotonic_s), budget)
        for number in range(count):
            job = jobs.add(f"job {number}", work, None, within_s=within_s, frees_space=True)
            (job.run_now if is_requested else job.run_soon)()
        jobs.start()
        while len(ends_s) < count:
            await asyncio.sleep(10)
        await jobs.close()
        return ends_s[-1]

    return run_virtually(main())


@pytest.mark.parametrize("count", [1, 3])
def test_routine_jobs_together_take_a_twentieth_of_a_core_after_their_first_second(count):
    assert run_jobs(11, count=count) == pytest.approx(count * (1 + 10 * 20), rel=0.05)


def test_short_run_is_not_slowed_down():
    assert run_jobs(0.9) == pytest.approx(0.9)


@pytest.mark.parametrize("reason", ["is_requested", "is_filling", "is_repair"])
def test_urgent_work_is_not_held_to_the_share(reason):
    assert run_jobs(10, **{reason: True}) == pytest.approx(10)


@pytest.mark.parametrize(("work_s", "count"), [(10, 1), (50, 1), (15, 3)])
def test_run_that_would_be_late_gets_more_and_ends_in_time(work_s, count):
    assert 40 < run_jobs(work_s, within_s=100, count=count) < 100
