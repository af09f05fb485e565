"""The course of a run: the stores take turns at each load, and a failure costs only its own figures."""

import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.client import HTTPException

from tools.bench.mixed.driver import Driver
from tools.bench.mixed.loads import LOADS
from tools.bench.mixed.results import Results, progress
from tools.bench.peers.results import CaseFailed

FAILURES = (CaseFailed, OSError, HTTPException)


class Turns:
    """Adds figures and failures to the results as they come."""

    def __init__(self, results: Results, loads: Sequence[str], rounds: int) -> None:
        self._results = results
        self._loads = loads
        self._rounds = rounds
        self._began_s = time.monotonic()

    def run(self, drivers: Sequence[Driver], schemes: Sequence[str]) -> None:
        """Run all rounds with one scheme, and restart the stores for the next."""
        try:
            for scheme in schemes:
                with ThreadPoolExecutor(len(drivers)) as threads:
                    started = list(filter(None, threads.map(partial(self._start, scheme), drivers)))
                for number in range(self._rounds):
                    self._round(started[::-1] if number % 2 else started, scheme, f"round {number + 1}")
        finally:
            for driver in drivers:
                driver.store.kill()

    def _start(self, scheme: str, driver: Driver) -> Driver | None:
        try:
            driver.start(scheme)
        except FAILURES as error:
            self._fail(f"the start of {driver.store.name} with {scheme}: {error}")
            driver.store.kill()
            return None
        self._report(f"{driver.store.name} serves at {driver.store.url}")
        return driver

    def _round(self, drivers: Sequence[Driver], scheme: str, title: str) -> None:
        for load in self._loads:
            for driver in drivers:
                store = driver.store.name
                try:
                    turn = driver.turn(LOADS[load])
                except FAILURES as error:
                    self._results.add(scheme, load, store, None)
                    self._fail(f"{load} at {store} with {scheme}, {title}: {error}")
                else:
                    self._results.add(scheme, load, store, turn)
                    self._report(f"{scheme} {title} {load:<12}{store:<16}{progress(turn)}")

    def _fail(self, text: str) -> None:
        self._results.failures.append(text)
        self._report(f"failed: {text}")

    def _report(self, text: str) -> None:
        print(f"[{time.monotonic() - self._began_s:6.1f} s] {text}", file=sys.stderr)
