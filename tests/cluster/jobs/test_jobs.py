"""The contract of background jobs, in virtual time."""

import asyncio
import itertools
import random

import pytest

from dynafs.api.operating.jobs import JobStatus
from dynafs.cluster.jobs.job import Job
from dynafs.errors import StoreFailed
from dynafs.local.observe import metrics
from dynafs.sim.environment.clock import SimClock
from dynafs.sim.environment.loop import run_virtually

pytestmark = pytest.mark.everyday


class Worker:
    """Takes three steps of a second each, and records their times."""

    def __init__(self) -> None:
        self.steps: list[tuple[int, float]] = []
        self.error: BaseException | None = None
        self.notes: StoreFailed | None = None

    async def __call__(self, job: Job) -> None:
        for number in range(3):
            await job.step(1.0)
            self.steps.append((number, asyncio.get_running_loop().time()))
        if self.notes is not None:
            job.note(self.notes)
        if self.error is not None:
            raise self.error


def run_job(script, interval_s: float | None = 100.0) -> Worker:
    """Run a job in virtual time while a script controls it."""
    worker = Worker()

    async def main() -> None:
        clock = SimClock(asyncio.get_running_loop().time, random.Random(1))
        job = Job(JobStatus("work"), worker, clock, interval_s)
        job.start()
        await script(job, worker)
        await job.close()

    run_virtually(main())
    return worker


def test_job_runs_at_a_jittered_interval() -> None:
    """Nodes that were started together do not run their jobs in step."""

    async def script(job: Job, worker: Worker) -> None:
        await asyncio.sleep(1000)
        assert job.status.runs == len(worker.steps) / 3

    starts = [at_s for number, at_s in run_job(script).steps if number == 0]
    pauses = [later - earlier for earlier, later in itertools.pairwise(starts)]
    assert len(starts) > 5
    assert all(50 <= pause <= 154 for pause in pauses)
    assert len({round(pause) for pause in pauses}) > 2


def test_run_soon_does_not_wait_for_the_interval() -> None:
    """The next run starts at once."""

    async def script(job: Job, worker: Worker) -> None:
        await asyncio.sleep(10)
        job.run_soon()
        await asyncio.sleep(5)
        assert (job.status.runs, job.status.state) == (1, "idle")

    assert [round(at_s) for _, at_s in run_job(script, 3600).steps] == [11, 12, 13]


def test_run_now_resumes_a_paused_job() -> None:
    """Its state changes to "starting" at once."""

    async def script(job: Job, worker: Worker) -> None:
        job.pause()
        await asyncio.sleep(10)
        job.run_now()
        assert (job.status.state, job.is_requested) == ("starting", True)
        await asyncio.sleep(10)
        assert (job.status.runs, job.status.state, job.is_requested) == (1, "idle", False)

    run_job(script, 3600)


def test_run_requested_during_a_run_follows_it() -> None:
    """The current run has already passed some of the data. Between the two runs the job never shows as idle."""

    async def script(job: Job, worker: Worker) -> None:
        job.run_now()
        await asyncio.sleep(1.5)
        job.pause()
        await asyncio.sleep(10)
        job.run_now()
        assert (job.status.begun, job.status.runs) == (1, 0)
        turns = 0
        while job.status.runs < 2:
            assert job.status.state in ("starting", "busy")
            assert job.is_requested
            turns += 1
            await asyncio.sleep(0 if turns % 8 else 0.25)
        assert (job.status.begun, job.status.state, job.is_requested) == (2, "idle", False)

    run_job(script, None)


def test_removing_an_operator_s_limit_restores_the_job_s_own() -> None:
    """The status shows it at once, not only after the next run."""

    async def script(job: Job, worker: Worker) -> None:
        job.status.bytes_per_s_max = 100
        for limit, shown in ((5, 5), (7, 7), (None, 100), (None, 100), (3, 3)):
            job.limit(limit)
            assert job.status.bytes_per_s_max == shown
        assert job.pace_s(30, 200) == 10
        job.limit(None)
        assert job.status.bytes_per_s_max == 200

    run_job(script)


def test_paused_job_continues_with_the_next_step() -> None:
    """No step is repeated or skipped."""

    async def script(job: Job, worker: Worker) -> None:
        job.run_soon()
        await asyncio.sleep(1.5)
        job.pause()
        await asyncio.sleep(100)
        assert (len(worker.steps), job.status.state) == (1, "paused")
        job.resume()
        await asyncio.sleep(5)
        assert (len(worker.steps), job.status.state) == (3, "idle")

    assert [number for number, _ in run_job(script, 3600).steps] == [0, 1, 2]


def test_job_paused_while_idle_starts_no_run() -> None:
    """It runs when it is resumed."""

    async def script(job: Job, worker: Worker) -> None:
        job.pause()
        job.run_soon()
        await asyncio.sleep(1000)
        assert (worker.steps, job.status.state) == ([], "paused")
        job.resume()
        await asyncio.sleep(10)
        assert job.status.runs == 1

    run_job(script)


def test_job_is_not_shown_as_paused_after_a_hold() -> None:
    """Its next run may be hours away."""

    async def script(job: Job, _: Worker) -> None:
        await asyncio.sleep(1)
        for is_on, state in ((True, "paused"), (False, "idle")):
            job.hold(is_on=is_on)
            await asyncio.sleep(1)
            assert job.status.state == state

    run_job(script)


def test_failed_run_is_shown_and_followed_by_another() -> None:
    """A later success clears the error but not the count of failures."""

    async def script(job: Job, worker: Worker) -> None:
        worker.error = StoreFailed("the disk is on fire")
        job.run_soon()
        await asyncio.sleep(10)
        assert (job.status.runs, job.status.last_error) == (0, "the disk is on fire")
        worker.error = None
        await asyncio.sleep(1000)
        assert job.status.runs > 3
        assert (job.status.failures, job.status.last_error) == (1, "")

    run_job(script)


def failures(code: str) -> float:
    return metrics.REGISTRY.get_sample_value("dynafs_job_failures_total", {"job": "work", "code": code}) or 0.0


@pytest.mark.parametrize("bug", [AssertionError("not so"), KeyError("k"), asyncio.CancelledError("an inner call")])
def test_job_survives_a_bug_and_runs_again(bug: BaseException, events: list[dict]) -> None:
    """The bug is shown, counted, and logged once with its traceback. A successful run clears it."""
    before = failures("internal_error")

    async def script(job: Job, worker: Worker) -> None:
        worker.error = bug
        job.run_soon()
        await asyncio.sleep(60)
        assert (job.status.state, job.status.runs) == ("failed", 0)
        assert job.status.last_error == f"{type(bug).__name__}: {bug}"
        assert job.status.failures >= 3
        assert failures("internal_error") - before == job.status.failures
        worker.error = None
        await asyncio.sleep(200)
        assert (job.status.state, job.status.last_error) == ("idle", "")
        assert job.status.runs >= 1

    run_job(script, 3600)
    (event,) = (one for one in events if one["event"] == "job.failed")
    assert (event["job"], event["log_level"], event["exc_info"]) == ("work", "error", bug)


def test_pauses_after_bugs_grow_to_a_bound() -> None:
    """A job that fails every time is retried at growing pauses, but never given up."""

    async def script(job: Job, worker: Worker) -> None:
        worker.error = AssertionError()
        job.run_soon()
        await asyncio.sleep(5000)
        assert job.status.last_error == "AssertionError"

    starts = [at_s for number, at_s in run_job(script, 3600).steps if number == 0]
    # A run takes three seconds itself.
    pauses = [later - earlier - 3 for earlier, later in itertools.pairwise(starts)]
    for number, pause in enumerate(pauses):
        expected = min(2.0**number, 300.0)
        assert 0.49 * expected <= pause <= 1.51 * expected
    assert len({round(pause / min(2.0**number, 300.0), 2) for number, pause in enumerate(pauses)}) > 3
    assert len(pauses) > 12


@pytest.mark.parametrize("act", [Job.run_soon, Job.run_now])
def test_request_ends_the_pause_after_a_bug(act) -> None:
    """Operators and other components can start a run without waiting for the pause."""

    async def script(job: Job, worker: Worker) -> None:
        worker.error = AssertionError()
        job.run_soon()
        await asyncio.sleep(600)
        worker.error = None
        assert job.status.state == "failed"
        act(job)
        await asyncio.sleep(4)
        assert (job.status.state, job.status.runs) == ("idle", 1)

    run_job(script, 3600)


def test_job_that_schedules_itself_and_fails_still_pauses() -> None:
    """A request from before the bug does not skip the pause."""

    class Rescheduling(Worker):
        async def __call__(self, job: Job) -> None:
            self.steps.append((0, asyncio.get_running_loop().time()))
            job.run_soon(0.1)
            raise AssertionError

    worker = Rescheduling()

    async def main() -> None:
        clock = SimClock(asyncio.get_running_loop().time, random.Random(1))
        job = Job(JobStatus("work"), worker, clock, 3600)
        job.start()
        job.run_soon()
        await asyncio.sleep(100)
        await job.close()

    run_virtually(main())
    assert 4 <= len(worker.steps) <= 10


def test_failed_job_without_an_interval_waits_for_the_next_request() -> None:
    """A census that hit a bug is not repeated by itself, and its state stays "failed"."""

    async def script(job: Job, worker: Worker) -> None:
        worker.error = AssertionError()
        job.run_now()
        await asyncio.sleep(10_000)
        assert (job.status.state, job.status.failures, len(worker.steps)) == ("failed", 1, 3)
        job.pause()
        job.resume()
        await asyncio.sleep(1)
        assert job.status.state == "failed"
        job.run_now()
        assert job.status.state == "starting"
        await asyncio.sleep(10)
        assert job.status.failures == 2

    run_job(script, None)


def test_recorded_error_is_shown_until_a_run_without_errors() -> None:
    """A run may succeed although, say, one peer was unreachable; operators still see that error."""

    async def script(job: Job, worker: Worker) -> None:
        worker.notes = StoreFailed("a bad row")
        job.run_soon()
        await asyncio.sleep(10)
        assert (job.status.runs, job.status.failures, job.status.last_error) == (1, 0, "a bad row")
        worker.notes = None
        job.run_soon()
        await asyncio.sleep(10)
        assert (job.status.runs, job.status.last_error) == (2, "")

    run_job(script, 3600)


def test_closing_a_job_is_not_a_failure() -> None:
    """The cancellation is not reported as a bug."""

    async def script(job: Job, worker: Worker) -> None:
        job.run_soon()
        await asyncio.sleep(1.5)
        async with asyncio.timeout(1):
            await job.close()
        assert (job.status.failures, job.status.last_error) == (0, "")

    run_job(script)
