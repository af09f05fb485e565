"""Runs the chosen cases on new clusters, and keeps going when one fails."""

import sys
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from itertools import product
from pathlib import Path
from typing import NamedTuple

from tools.bench.disks.bench import Bench, Options, running
from tools.bench.disks.cases import CASES, GARAGE, GROUPS, IDLE, cases_of
from tools.bench.disks.request_cases import stock
from tools.bench.disks.wear_cases import idle
from tools.bench.links.stores import Contender
from tools.bench.peers.results import Results


class Run(NamedTuple):
    """words: of the command line, which choose cases."""

    work: Path
    words: Sequence[str]
    options: Options
    results: Results

    def measure(self, contenders: Sequence[Contender]) -> None:
        for group in (name for name in GROUPS if name != IDLE):
            for contender in (one for one in contenders if one.name != GARAGE):
                self._measure_group(contender, group)
        # Garage only waits for its disks, so idle nodes beside it do not slow it.
        with self._watching_idle([one for one in contenders if IDLE in cases_of(one, self.words)]):
            for group, contender in product(GROUPS, (one for one in contenders if one.name == GARAGE)):
                self._measure_group(contender, group)

    @contextmanager
    def _watching_idle(self, contenders: Sequence[Contender]) -> Iterator[None]:
        is_cancelled = threading.Event()

        def watch(bench: Bench) -> None:
            with self.results.attempt(bench.store.name, IDLE):
                self.results.add(IDLE, bench.store.name, idle(bench, is_cancelled))

        with ExitStack() as stack, ThreadPoolExecutor() as pool:
            try:
                watchers = pool.map(watch, filter(None, [self._start(one, [IDLE], stack) for one in contenders]))
                yield
                list(watchers)
            finally:
                is_cancelled.set()

    def _measure_group(self, contender: Contender, group: str) -> None:
        left = [case for case in cases_of(contender, self.words) if case in GROUPS[group]]
        while left:
            began_s = time.monotonic()
            with self.results.attempt(contender.name, "cleanup"), ExitStack() as stack:
                bench = self._start(contender, left, stack)
                left = self._until_failure(bench, left) if bench else []
            print(f"{group} took {contender.name} {time.monotonic() - began_s:.0f} s", file=sys.stderr)

    def _start(self, contender: Contender, cases: Sequence[str], stack: ExitStack) -> Bench | None:
        with self.results.attempt(contender.name, *cases):
            bench = stack.enter_context(running(contender, self.work, self.options))
            for size_bytes in filter(None, (CASES[case].stock for case in cases)):
                stock(bench, size_bytes)
            return bench
        return None

    def _until_failure(self, bench: Bench, cases: list[str]) -> list[str]:
        """Return the cases after one that failed. They need a new cluster: this one may be in any state."""
        name = bench.store.name
        for done, case in enumerate(cases, 1):
            with self.results.attempt(name, case):
                self.results.add(case, name, CASES[case].measure(bench))
            if name in self.results.errors.get(case, {}):
                return cases[done:]
        return []
