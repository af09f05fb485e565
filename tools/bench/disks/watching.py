"""Watches dynafs during background work: whether its nodes answer, and how far the work is."""

import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import msgspec

from tools.bench.disks.bench import Bench
from tools.bench.disks.client import ask, probing
from tools.bench.peers.results import CaseFailed, Sample

POLL_S, PROBES_PER_S = 0.1, 50
#: For work that is awaited with delays off.
FINISH_S = 180


class Job(msgspec.Struct):
    """What every revision reports about a job."""

    name: str
    state: str
    runs: int
    items: int
    mended: int
    failures: int
    last_error: str


class _Jobs(msgspec.Struct):
    jobs: list[Job]


def jobs(url: str) -> dict[str, Job]:
    return {job.name: job for job in msgspec.json.decode(ask("GET", f"{url}/v1/jobs"), type=_Jobs).jobs}


def gauge(url: str, name: str) -> float:
    return float(ask("GET", f"{url}/metrics").decode().partition(f"\ndynafs_{name} ")[2].split()[0])


def with_health(bench: Bench, measure: Callable[[], Sample]) -> Sample:
    """Add the slowest /healthz of any node to the figures of a measurement."""
    with probing([f"{url}/healthz" for url in bench.dynafs.native_urls], PROBES_PER_S) as health:
        sample = measure()
    return {**sample, "healthz_ms": max(health.times_ms)}


def loopback_bytes() -> int:
    """Return what all processes of this run have sent each other."""
    return int(Path("/proc/net/dev").read_text().partition(" lo:")[2].split()[0])


def wait_until(is_done: Callable[[], bool], limit_s: float) -> bool:
    """Return whether it was done in time."""
    deadline_s = time.monotonic() + limit_s
    while not is_done():
        if time.monotonic() > deadline_s:
            return False
        time.sleep(POLL_S)
    return True


class Mark(NamedTuple):
    at_s: float
    amount: float


class Progress:
    """Follows work by an amount that grows with it. What amount makes the whole is known only at the end, so work that
    outlasts its measurement is finished with delays off."""

    def __init__(self, bench: Bench, amount: Callable[[], float], is_done: Callable[[], bool]) -> None:
        self._bench, self._amount, self._is_done = bench, amount, is_done
        self._began_s, self._marks, self._has_ended = time.monotonic(), [Mark(0, 0)], False

    def measure(self) -> Sample:
        self._has_ended = wait_until(self._look, self._bench.options.job_seconds)
        return {"seconds": self._marks[-1].at_s}

    def _look(self) -> bool:
        is_done = self._is_done()
        self._marks.append(Mark(time.monotonic() - self._began_s, self._amount()))
        return is_done

    def finish(self) -> list[Mark]:
        """Return the marks of the measurement, with amounts as shares of the whole."""
        self._bench.set_delays(are_on=False)
        if not self._has_ended and not wait_until(self._is_done, FINISH_S):
            raise CaseFailed(f"not finished after {FINISH_S} s without delays")
        whole = self._marks[-1].amount if self._has_ended else self._amount()
        return [Mark(mark.at_s, mark.amount / whole) for mark in self._marks]


def rates(marks: list[Mark], unit: str, total: float) -> Sample:
    """Return the rate from the start, and that between 10 % and either 90 % or the last mark. marks: of shares."""
    first, last = (next((one for one in marks if one.amount >= share), marks[-1]) for share in (0.1, 0.9))
    sample = {f"{unit}_per_s": total * marks[-1].amount / marks[-1].at_s}
    if first != last:
        sample[f"steady_{unit}_per_s"] = total * (last.amount - first.amount) / (last.at_s - first.at_s)
    return {**sample, "percent": 100 * marks[-1].amount}
