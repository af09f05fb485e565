"""Runs the chosen cases on new clusters, and keeps going when one fails."""

import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from tools.bench.disks.bench import Bench, Options, running
from tools.bench.disks.cases import CASES, GROUPS, cases_of
from tools.bench.disks.request_cases import stock
from tools.bench.links.stores import Contender
from tools.bench.peers.results import Results


class Run(NamedTuple):
    """words: of the command line, which choose cases."""

    work: Path
    words: Sequence[str]
    options: Options
    results: Results

    def measure(self, contenders: Sequence[Contender]) -> None:
        for group in GROUPS:
            for contender in contenders:
                self._measure_group(contender, group)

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
