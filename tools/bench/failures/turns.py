"""The course of a run: one store at a time goes through all rounds of all faults."""

import asyncio
import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from http.client import HTTPException
from itertools import product

from tools.bench.deployed.store import Store
from tools.bench.deployed.turns import settle
from tools.bench.failures.disk import Disk
from tools.bench.failures.faults import FAULTS, FailingNode
from tools.bench.failures.load import Load
from tools.bench.failures.results import Results, Turn, cell
from tools.bench.peers.results import CaseFailed

#: How long a store may repair what one fault has left before the next begins.
SETTLE_S_MAX = 20


@dataclass
class Turns:
    """Adds requests and failures to the results as they come."""

    results: Results
    faults: Sequence[str]
    kinds: Sequence[str]
    rounds: int
    after_s: float
    disk: Disk | None
    began_s: float = field(default_factory=time.monotonic)

    def run(self, store: Store) -> None:
        """Start a store, measure it and kill it. If it breaks down, only its own remaining turns are lost."""
        node = FailingNode(store, store.site.nodes - 1, self.disk)
        try:
            with ExitStack() as stack:
                if self.disk:
                    stack.enter_context(self.disk.holding(store.home(node.number)))
                stack.callback(store.kill)
                store.start(is_proxied=False)
                self._measure(node)
        except* (CaseFailed, OSError, HTTPException) as errors:
            self.results.failures += [f"{store.name}: {error}" for error in errors.exceptions]

    def _measure(self, node: FailingNode) -> None:
        store = node.store
        for number in range(store.site.nodes):
            store.wait_for_node(number)
        load = Load(node, self.kinds)
        asyncio.run(load.prepare())
        self._report(f"{store.name} serves at {store.url}; its logs are in {store.folder}")
        for number, fault in product(range(1, self.rounds + 1), self.faults):
            settle(store, SETTLE_S_MAX)
            requests = asyncio.run(load.during(FAULTS[fault], self.results.fault_s, self.after_s))
            self.results.turns.append(Turn(store.name, fault, number, requests))
            self._report(f"round {number} {fault:<11}{store.name:<16}{cell(requests)}")
            store.wait_for_node(node.number)
            store.check_running()

    def _report(self, text: str) -> None:
        print(f"[{time.monotonic() - self.began_s:6.1f} s] {text}", file=sys.stderr)
