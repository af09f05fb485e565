"""Runs of a node's background jobs, as the benchmarks control and measure them."""

import sys
import time
import urllib.request
from collections.abc import Callable
from typing import NamedTuple

import msgspec

from tools.bench.machine import cpu_s, read_bytes

#: Time between two looks at a job. Each costs the node a request.
POLL_S = 0.05


class Status(msgspec.Struct):
    """What every revision reports about a job."""

    name: str
    runs: int
    failures: int
    items: int
    mended: int
    last_error: str


class _Jobs(msgspec.Struct):
    jobs: list[Status]


class Cost(NamedTuple):
    """What happened during a wait. cpu_s, read_mib: of all processes. The others: growth of the job's counters."""

    took_s: float
    cpu_s: float
    read_mib: float
    runs: int
    items: int
    mended: int


def send(url: str, method: str = "GET") -> bytes:
    """Return the body of the response."""
    with urllib.request.urlopen(urllib.request.Request(url, method=method), timeout=120) as answer:
        return bytes(answer.read())


def statuses(url: str) -> list[Status]:
    """Return the status of each job of a node."""
    return msgspec.json.decode(send(f"{url}/v1/jobs"), type=_Jobs).jobs


class NodeJob:
    """One job of the node at a URL. pids: the processes whose work counts."""

    def __init__(self, url: str, name: str, pids: list[int]) -> None:
        self._url, self._name, self._pids = url, name, pids

    def order(self, action: str) -> None:
        """Start, pause or resume the job."""
        send(f"{self._url}/v1/jobs/{self._name}/{action}", "POST")

    def status(self) -> Status:
        """Return the job's status; exit if a run has failed."""
        status = next(one for one in statuses(self._url) if one.name == self._name)
        if status.failures or status.last_error:
            sys.exit(f"{self._name} failed: {status.last_error}")
        return status

    def measure(self, action: str, is_done: Callable[[Cost], bool], limit_s: float) -> Cost:
        """Start or resume the job, and pause it when it is done or its time is over."""
        before, began_s = self.status(), time.monotonic()
        spent_s, read = cpu_s(self._pids), read_bytes(self._pids)
        self.order(action)
        while True:
            now = self.status()
            cost = Cost(
                time.monotonic() - began_s,
                cpu_s(self._pids) - spent_s,
                (read_bytes(self._pids) - read) / 2**20,
                now.runs - before.runs,
                now.items - before.items,
                now.mended - before.mended,
            )
            if is_done(cost) or cost.took_s >= limit_s:
                self.order("pause")
                return cost
            time.sleep(POLL_S)

    def run_once(self, items: int, limit_s: float) -> dict[str, float]:
        """Return the figures of one run over this many items. One that exceeds the limit is extrapolated from the
        share that it has done."""
        cost = self.measure("start", lambda cost: cost.runs > 0, limit_s)
        share = 1.0 if cost.runs else cost.items / items
        if not share:
            sys.exit(f"{self._name} has done nothing in {limit_s:g} s")
        figures = {"s": cost.took_s / share, "CPU s": cost.cpu_s / share, "share measured": share}
        return {f"{self._name} {measure}": figure for measure, figure in figures.items()}
