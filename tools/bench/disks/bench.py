"""A store under test: three nodes, each on an emulated disk."""

import asyncio
import math
import random
import statistics
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from itertools import product
from pathlib import Path
from typing import NamedTuple

from tools.bench.disks.client import File, ask, load, new_file
from tools.bench.links.stores import Contender
from tools.bench.machine import KIB, MIB
from tools.bench.peers.results import CaseFailed
from tools.bench.peers.stores import DynafsStore, PeerStore
from tools.bench.programs import READY_TIMEOUT_S
from tools.bench.s3_requests import BUCKET
from tools.stress.disks.disk import Disk, Work, mounted_disks

NODES = range(3)
#: Every store has this file, and reads it after a start.
FIRST = File("/first", 0, KIB)
#: Disks are quiet when they have done nothing for this long.
QUIET_S = 0.15
#: For what nodes do by themselves after a start.
AFTER_START_S = 1.5


class Options(NamedTuple):
    """See the arguments of the command."""

    seconds: float
    job_seconds: float
    idle_seconds: float
    scale: float


class Bench:
    """A running store. Cases prepare with the disks' delays off, and measure with them on."""

    def __init__(
        self, store: DynafsStore | PeerStore, disks: list[Disk], runner: asyncio.Runner, options: Options
    ) -> None:
        self.store, self.disks, self.run, self.options = store, disks, runner.run, options
        #: whether the nodes have cached nothing but the files that were read since their start
        self.is_cold = False
        self._files: dict[str, list[File]] = {}
        self._started_s = 0.0

    @property
    def dynafs(self) -> DynafsStore:
        assert isinstance(self.store, DynafsStore)
        return self.store

    @property
    def work(self) -> Work:
        """The mean of the disks."""
        return Work(*map(statistics.fmean, zip(*(disk.work for disk in self.disks), strict=True)))

    def set_delays(self, *, are_on: bool) -> None:
        for disk in self.disks:
            disk.set_delays(are_on=are_on)

    def files(self, prefix: str, counts: Mapping[int, int]) -> list[File]:
        """Return the files below a prefix, in random order; the first call writes them. counts: by size, at scale 1."""
        if prefix not in self._files:
            sizes = [size for size, count in counts.items() for _ in range(math.ceil(count * self.options.scale))]
            files = [new_file(prefix, size) for size in random.sample(sizes, len(sizes))]
            self.set_delays(are_on=False)
            self.is_cold = False
            load(self.store, "PUT", files, 24 if min(sizes) < MIB else 3, math.inf).check()
            self._files[prefix] = random.sample(files, len(files))
        return self._files[prefix]

    def wait_until_quiet(self, limit_s: float) -> None:
        deadline_s, before = time.monotonic() + limit_s, None
        while before != (before := self.work) and time.monotonic() < deadline_s:
            time.sleep(QUIET_S)

    def settle(self) -> None:
        """Let the nodes and the kernel finish their writes, then turn delays on."""
        self.set_delays(are_on=False)
        self.wait_until_quiet(5)
        for disk in self.disks:
            disk.sync()
        self.set_delays(are_on=True)

    def stop_cold(self) -> None:
        """Stop the nodes, and mount their disks again. Leaves delays off."""
        self.settle()
        self.set_delays(are_on=False)
        self.run(self.store.stop())
        for disk in self.disks:
            disk.unmount()
            disk.mount()

    def restart(self) -> None:
        """Start the stopped nodes, and wait until each serves a file."""
        if isinstance(self.store, DynafsStore):
            self.run(self.store.cluster.start(source=self.store.source))
            # These would read the index a few seconds from now, in whichever case is measured then.
            for url, job in product(self.store.native_urls, ("anti-entropy", "walk")):
                ask("POST", f"{url}/v1/jobs/{job}/pause")
        else:
            self.store.cluster.restart()
        for node in NODES:
            until_accepted("GET", self.store.url("GET", FIRST.target, node), FIRST)
        self.is_cold, self._started_s = True, time.monotonic()

    @contextmanager
    def real_starts(self) -> Iterator[None]:
        """For a start that is timed. Otherwise nodes are forked from a process that has done their imports."""
        if isinstance(self.store, DynafsStore):
            self.store.cluster.is_forked = False
        yield
        if isinstance(self.store, DynafsStore):
            self.store.cluster.is_forked = True

    def wait_for_drives(self) -> None:
        """Wait until every node of MinIO uses all drives. After a start it may do without one for a while."""
        deadline_s = time.monotonic() + READY_TIMEOUT_S
        left = list(NODES) if self.store.name == "minio" else []
        while left:
            file = new_file("drives", KIB)
            until_accepted("PUT", self.store.url("PUT", file.target, left[-1]), file)
            if all((disk.path / f"{BUCKET}{file.target}").exists() for disk in self.disks):
                left.pop()
            elif time.monotonic() > deadline_s:
                raise CaseFailed("a drive stays offline")
            else:
                time.sleep(0.5)

    def make_cold(self) -> None:
        """Empty the caches of the nodes and the kernel, then turn delays on."""
        if not self.is_cold:
            self.stop_cold()
            self.restart()
        self.set_delays(are_on=False)
        self.wait_for_drives()
        time.sleep(max(0, self._started_s + AFTER_START_S - time.monotonic()))
        # Earlier cases have read the index of dynafs. The others have an inode per file, which eviction would cache.
        self.evict() if isinstance(self.store, DynafsStore) else self.settle()

    def evict(self) -> None:
        """Empty the page cache, then turn delays on."""
        self.settle()
        for disk in self.disks:
            disk.evict()


@contextmanager
def running(contender: Contender, work: Path, options: Options) -> Iterator[Bench]:
    """Yield a new store that takes writes to its bucket."""
    folder = Path(tempfile.mkdtemp(prefix=f"{contender.name.split()[0].replace('+', '')}-", dir=work))
    store: DynafsStore | PeerStore
    if contender.source:
        store = DynafsStore(contender.name, folder, contender.source)
        store.is_coded = contender.is_coded
        homes = [store.cluster.data(name) for name in store.cluster.names]
    else:
        store = PeerStore(contender.name, folder)
        homes = [store.cluster.home(node) for node in NODES]
    with mounted_disks(work, homes) as disks, asyncio.Runner() as runner:
        bench = Bench(store, disks, runner, options)
        try:
            runner.run(store.start())
            until_accepted("PUT", store.url("PUT", ""))
            for node in NODES:
                until_accepted("PUT", store.url("PUT", FIRST.target, node), FIRST)
            bench.wait_for_drives()
            yield bench
        finally:
            bench.set_delays(are_on=False)
            runner.run(store.stop())


def until_accepted(method: str, url: str, file: File | None = None) -> None:
    """Repeat a request to a node that is starting. Raises CaseFailed."""
    deadline_s = time.monotonic() + READY_TIMEOUT_S
    while True:
        try:
            ask(method, url, file)
        except CaseFailed as error:
            if "BucketAlreadyOwnedByYou" in str(error):
                return
            if time.monotonic() > deadline_s:
                raise
            time.sleep(0.05)
        else:
            return
