"""One turn: a load at a store, with the fill before it and the check after it."""

import os
from pathlib import Path

import msgspec

from tools.bench.deployed.programs import run
from tools.bench.deployed.store import Store
from tools.bench.deployed.turns import settle
from tools.bench.machine import cpu_s, main_thread_s
from tools.bench.mixed.loads import Load, Pool
from tools.bench.mixed.results import Turn
from tools.bench.s3_requests import BUCKET


class Report(msgspec.Struct):
    """What the generator prints."""

    operations: int
    time_s: float
    slowest_s: float


class Driver:
    """Runs the generator against one store. duration_s: of each load."""

    def __init__(self, store: Store, generator: Path, duration_s: float) -> None:
        self.store = store
        self._generator = generator
        self._duration_s = duration_s
        self._filled: set[Pool] = set()

    def start(self, scheme: str) -> None:
        """Start or restart the store. Raises CaseFailed and OSError."""
        self.store.stop()
        self.store.start(is_proxied=False, is_plain=scheme == "http")
        settle(self.store)

    def turn(self, load: Load) -> Turn:
        """Return the figures of a load whose responses were all right. Raises CaseFailed and OSError."""
        self.store.check_running()
        if load.pool not in self._filled:
            self._fill(load.pool)
        # After a failure, nobody knows what the pool holds.
        self._filled.discard(load.pool)
        turn = self._measure(load)
        if load.is_writing:
            self._generate(load.pool, "check")
        if load.keeps_pool:
            self._filled.add(load.pool)
        settle(self.store)
        self.store.check_running()
        return turn

    def _fill(self, pool: Pool) -> None:
        self._generate(pool, f"-size={pool.size_bytes}", f"-objects={pool.objects}", "fill")
        settle(self.store)

    def _measure(self, load: Load) -> Turn:
        os.sync()
        before = self._processor_clocks()
        report = self._generate(load.pool, f"-duration={self._duration_s}s", load.command)
        after = self._processor_clocks()
        used_s = [end - start for start, end in zip(before, after, strict=True)]
        cpu_ms, *loops_ms = (1000 * one_s / report.operations for one_s in used_s)
        return Turn(report.operations / report.time_s, cpu_ms, 1000 * report.slowest_s, max(loops_ms, default=None))

    def _processor_clocks(self) -> list[float]:
        return [cpu_s(self.store.pids()), *(main_thread_s([pid]) for pid in self.store.loop_pids())]

    def _generate(self, pool: Pool, *arguments: str) -> Report:
        pool_file = f"pool-{pool.size_bytes}-{pool.objects}.json"
        words = [str(self._generator), f"-pool={pool_file}", f"-bucket={BUCKET}", *arguments]
        output = run(words, self.store.client_environment(""), self.store.folder)
        return msgspec.json.decode(output, type=Report)
