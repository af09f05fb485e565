"""The schedule of any job, across crashes, full disks and wrong clocks."""

import asyncio
import random

import pytest

from dynafs.cluster.jobs.job import JobRegistry
from dynafs.cluster.jobs.logbook import LOGBOOK_FACT, Logbook
from dynafs.cluster.jobs.throttle import Throttle
from dynafs.config import StorageSettings
from dynafs.errors import StoreFailed
from dynafs.local.storage import LocalStore
from dynafs.sim.environment.clock import EPOCH_MS, SimClock
from dynafs.sim.environment.disk import DiskConditions, SimDisk
from dynafs.sim.environment.loop import Life, run_virtually
from dynafs.sim.environment.medium import Platter

pytestmark = pytest.mark.everyday

DAY_S = 86_400
YEAR_MS = 365 * DAY_S * 1000


class Machine:
    """Has a daily job that takes a second for each page."""

    def __init__(self, pages):
        self.clock, self.platter = (
            SimClock(asyncio.get_running_loop().time, random.Random(1)),
            Platter(random.Random(1)),
        )
        self.pages, self.done, self.error, self.life = pages, [], None, None

    async def work(self, job):
        if self.error:
            raise self.error
        for page in range(int(job.position or b"0"), self.pages):
            await job.step(1.0)
            self.done.append(page)
            await job.save_position(b"%d" % (page + 1))

    def compose(self):
        disk = SimDisk(self.life, self.platter, DiskConditions(), random.Random(1))
        self.store = LocalStore(disk, StorageSettings(), self.clock.wall_ms)
        self.jobs = JobRegistry(self.clock, Throttle(self.clock.monotonic_s), logbook=Logbook(self.clock, self.store))
        self.job = self.jobs.add("work", self.work, DAY_S)
        self.jobs.start()

    async def restart(self, off_days=0, on_s=60, *, is_clean=False):
        """Return the job's status at the end of the new uptime."""
        if is_clean:
            await self.jobs.close()
            await asyncio.sleep(1)
        if self.life:
            self.life.end()
            self.platter.cut_power()
        await asyncio.sleep(off_days * DAY_S)
        self.life = Life("n1", 1)
        self.life.context.run(self.compose)
        await asyncio.sleep(on_s)
        return self.jobs.statuses()[0]


def simulate(script, pages=3):
    async def main():
        machine = Machine(pages)
        await machine.restart()
        await machine.restart(is_clean=True)
        try:
            await script(machine)
        finally:
            machine.life.end()

    run_virtually(main())


@pytest.mark.parametrize(("is_clean", "repeated_max"), [(True, 0), (False, 10)])
def test_pass_resumes_and_is_not_repeated(is_clean, repeated_max):
    async def script(machine):
        assert not (await machine.restart(1, 80)).runs
        finished_ms = (await machine.restart(0, 200, is_clean=is_clean)).finished_unix_ms
        assert set(machine.done) == set(range(100))
        assert len(machine.done) <= 100 + repeated_max
        status = await machine.restart(0.1, 600)
        assert (status.begun, status.finished_unix_ms) == (0, finished_ms)

    simulate(script, pages=100)


def test_short_runs_wake_no_disk_and_are_stored_at_the_stop():
    async def script(machine):
        writes = machine.platter.index.applied_count
        await asyncio.sleep(2 * DAY_S)
        assert machine.platter.index.applied_count == writes
        finished_ms = machine.job.status.finished_unix_ms
        assert (await machine.restart(on_s=0, is_clean=True)).finished_unix_ms == finished_ms is not None

    simulate(script)


def test_full_disk_fails_no_run():
    async def script(machine):
        await machine.restart(1, 1)
        machine.platter.is_full = True
        await asyncio.sleep(200)
        assert (machine.job.status.runs, machine.job.status.last_error) == (1, "")

    simulate(script, pages=30)


def test_damaged_logbook_makes_the_job_due():
    async def script(machine):
        await machine.store.put_fact(LOGBOOK_FACT, b"\x81\xff")
        assert (await machine.restart()).runs == 1

    simulate(script)


@pytest.mark.parametrize("wrong_ms", [YEAR_MS, -YEAR_MS // 10, -EPOCH_MS])
def test_wrong_clock_neither_delays_a_run_nor_warns(wrong_ms):
    async def script(machine):
        for machine.clock.offset_ms in (wrong_ms, 0):
            assert not (await machine.restart(1, 0)).overdue_s
            await asyncio.sleep(60)
            assert machine.job.status.runs == 1

    simulate(script)


def test_time_in_suspension_counts():
    async def script(machine):
        machine.clock.slept_ms += 10 * DAY_S * 1000
        assert not machine.jobs.statuses()[0].overdue_s
        await asyncio.sleep(660)
        assert machine.job.status.runs == 1

    simulate(script)


def test_failed_run_is_retried_before_the_day_is_over():
    async def script(machine):
        machine.error = StoreFailed("not yet")
        assert 2 <= (await machine.restart(1, 600)).failures <= 5
        machine.error = None
        await asyncio.sleep(600)
        assert machine.job.status.runs == 1

    simulate(script)


@pytest.mark.parametrize(("off_days", "warned"), [(1, [False, False, True, True]), (7, [False, True, True, True])])
def test_job_that_never_has_enough_time_is_overdue(off_days, warned):
    async def script(machine):
        assert [bool((await machine.restart(off_days)).overdue_s) for _ in warned] == warned

    simulate(script, pages=1000)
