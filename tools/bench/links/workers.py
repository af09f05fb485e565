"""Measures stores side by side, each in a process with a network of its own."""

import multiprocessing
import os
import shutil
import signal
import sys
import time
from collections.abc import Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from multiprocessing.synchronize import Barrier
from pathlib import Path
from threading import BrokenBarrierError
from typing import NamedTuple

import msgspec

from tools.bench.links.cases import CASES, WITH_CLIENT_HOST, Run
from tools.bench.links.client import RequestFailed
from tools.bench.links.measuring import Bench
from tools.bench.links.results import Result
from tools.bench.links.stores import Contender, start
from tools.stress.links.cluster import FOUNDERS
from tools.stress.links.network import Network
from tools.stress.links.profiles import PROFILES

#: The time for all stores to start, and then for their cases: `CASES_S`, and a multiple of what the links take.
START_S, CASES_S, LIMITS = 240, 400, 5


class Job(NamedTuple):
    """One store on one profile. folder: for its nodes and its results."""

    run: Run
    contender: Contender
    folder: Path

    @property
    def cases(self) -> list[str]:
        return self.run.cases_of(self.contender)

    def save(self, case: str, result: Result) -> None:
        (self.folder / f"{case}.json").write_bytes(msgspec.json.encode(result))
        figure = "" if result.figure is None else f"{result.figure:.1f} "
        failed = f"FAILED: {result.failures[0]}" if result.failures else ""
        print(f"  {self.run.profile} {case} {self.contender.name}: {figure}{failed}\n", end="", file=sys.stderr)

    def results(self) -> dict[str, Result]:
        """Return {case: result}. A case that has saved none has failed."""
        paths = {case: self.folder / f"{case}.json" for case in self.cases}
        return {
            case: msgspec.json.decode(path.read_bytes(), type=Result)
            if path.exists()
            else Result(failures=["no result"])
            for case, path in paths.items()
        }


def measure(work: Path, jobs: Sequence[Job], *, in_turns: bool) -> None:
    """Start all stores, then run their cases; in turns where the processor is the limit, not the links."""
    if not jobs:
        return
    context = multiprocessing.get_context("fork")
    started, turn = context.Barrier(len(jobs)), context.Lock() if in_turns else nullcontext()
    workers = [context.Process(target=_work, args=(work, job, started, turn)) for job in jobs]
    links_s = max(sum(job.run.limit_ms(case) or 0 for case in job.cases) for job in jobs) / 1e3
    deadline_s = time.monotonic() + START_S + CASES_S + LIMITS * links_s
    for worker in workers:
        worker.start()
    for job, worker in zip(jobs, workers, strict=True):
        worker.join(max(0, deadline_s - time.monotonic()))
        if worker.is_alive():
            print(f"  {job.run.profile} {job.contender.name}: out of time", file=sys.stderr)
        assert worker.pid
        with suppress(ProcessLookupError):
            os.killpg(worker.pid, signal.SIGKILL)
        worker.join()


def remove(jobs: Sequence[Job]) -> None:
    """Free the disk for the next profile."""
    for job in jobs:
        shutil.rmtree(job.folder, ignore_errors=True)


def _work(work: Path, job: Job, started: Barrier, turn: AbstractContextManager[object]) -> None:
    # The store's processes form a group that can be killed, and the kernel gives each session its share of the cores.
    os.setsid()
    job.folder.mkdir()
    bench = None
    hosts = FOUNDERS if set(job.cases).isdisjoint(WITH_CLIENT_HOST) else FOUNDERS + 1
    try:
        bench = Bench(start(job.contender, Network(work, job.folder, PROFILES[job.run.profile], hosts), job.folder))
    except (SystemExit, OSError, RequestFailed) as error:
        job.save(job.cases[0], Result(failures=[f"did not start: {' '.join(str(error).split())[:500]}"]))
    with suppress(BrokenBarrierError):
        started.wait(START_S)
    if bench:
        with turn:
            for case in job.cases:
                job.save(case, _measure_case(bench, case))
    os.killpg(0, signal.SIGKILL)


def _measure_case(bench: Bench, case: str) -> Result:
    try:
        return CASES[case].measure(bench)
    except RequestFailed as error:
        return Result(failures=[f"in preparation, {error}"])
