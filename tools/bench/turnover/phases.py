"""One turnover: objects are written, expired and freed, each beside a light load."""

import asyncio
import statistics
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import date
from pathlib import Path
from typing import NamedTuple, TypeVar

from dynafs.client import DynafsClient
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from dynafs.errors import ServerRefused
from tools.bench.job_runs import POLL_S
from tools.bench.links.client import PUTS_AT_ONCE, RequestFailed, new_path
from tools.bench.machine import KIB, MIB, cpu_s
from tools.bench.peers.results import CaseFailed
from tools.bench.programs import READY_TIMEOUT_S
from tools.bench.turnover.places import Nodes

T = TypeVar("T")

AGED, LIGHT = "aged", "light"
#: The light load: a GET and a PUT of this size, and then a pause.
LIGHT_SIZE_BYTES, LIGHT_PAUSE_S = KIB, 0.05
#: How long it runs alone.
USUAL_S = 2.0
#: Part of the bytes of all replicas by which the directories must shrink, and what they may grow by for other reasons.
FREED_SHARE_MIN, NOISE_BYTES = 0.8, 3 * MIB
#: With default settings: what a reclaim of any chunks waits for requests in flight, and the largest object without.
RECLAIM_WAIT_S, INLINE_SIZE_BYTES_MAX = 12.0, 64 * KIB


class Options(NamedTuple):
    """size_bytes: of an object. The others: see the arguments of the command."""

    size_bytes: int
    seconds: float
    limit_s: float


class Phase(NamedTuple):
    """cpu_s: of all nodes. get_ms, put_ms: medians of the light load."""

    name: str
    objects: int
    took_s: float
    cpu_s: float
    get_ms: float
    put_ms: float
    remark: str = ""


class Turnover:
    """Measures new nodes once."""

    def __init__(self, nodes: Nodes, options: Options) -> None:
        self._nodes, self._client, self._options = nodes, nodes.client, options

    def phases(self) -> Iterator[Phase]:
        """Yield the light load alone, and then each phase. Raises CaseFailed, RequestFailed, DynafsError."""
        self._prepare()
        yield self._measure("usual", _rest)
        empty_bytes = self._stored_bytes()
        yield (written := self._measure("written", self._write))
        # Until the last replicas are stored.
        time.sleep(USUAL_S)
        before_bytes = self._stored_bytes()
        expired = self._measure("expired", lambda: self._ask(lambda client: self._expire(client, written.objects)))
        if expired.objects < written.objects:
            yield expired._replace(remark="out of time, so nothing is freed")
            return
        yield expired
        if self._ask(lambda client: client.has_files(AGED, "")):
            raise CaseFailed("expired objects are still listed")
        yield from self._free(written.objects, before_bytes, before_bytes - empty_bytes)

    def _prepare(self) -> None:
        deadline_s = time.monotonic() + READY_TIMEOUT_S
        for bucket in (AGED, LIGHT):
            while True:
                try:
                    self._client.ask("PUT", f"/{bucket}")
                    break
                except RequestFailed:
                    if time.monotonic() > deadline_s:
                        raise
                    time.sleep(0.5)
        self._client.put(LIGHT_SIZE_BYTES, f"/{LIGHT}/read")

    def _measure(self, name: str, work: Callable[[], int]) -> Phase:
        """work: returns the number of objects."""
        is_over = threading.Event()
        with ThreadPoolExecutor(1) as pool:
            light = pool.submit(self._light_load, is_over)
            began_s, spent_s = time.monotonic(), cpu_s(self._nodes.pids)
            try:
                objects = work()
            finally:
                is_over.set()
            return Phase(name, objects, time.monotonic() - began_s, cpu_s(self._nodes.pids) - spent_s, *light.result())

    def _light_load(self, is_over: threading.Event) -> tuple[float, float]:
        gets_ms, puts_ms = [], []
        while True:
            gets_ms.append(self._client.ask("GET", f"/{LIGHT}/read").ms)
            puts_ms.append(self._client.put(LIGHT_SIZE_BYTES, new_path(LIGHT)))
            if is_over.wait(LIGHT_PAUSE_S):
                return statistics.median(gets_ms), statistics.median(puts_ms)

    def _write(self) -> int:
        deadline_s = time.monotonic() + self._options.seconds

        def write(_: int) -> int:
            count = 0
            while not count or time.monotonic() < deadline_s:
                self._client.put(self._options.size_bytes, new_path(AGED))
                count += 1
            return count

        with ThreadPoolExecutor(PUTS_AT_ONCE) as pool:
            return sum(pool.map(write, range(PUTS_AT_ONCE)))

    async def _expire(self, client: DynafsClient, objects: int) -> int:
        deadline_s, deleted = time.monotonic() + self._options.limit_s, 0
        await client.set_lifecycle(AGED, Lifecycle((LifecycleRule(id="all", expire_on=date(2020, 1, 1)),)))
        await asyncio.gather(*(client.act_on_job("lifecycle", "start", node=node) for node in self._nodes.folders))
        while deleted < objects and time.monotonic() < deadline_s:
            await asyncio.sleep(2 * POLL_S)
            jobs = await asyncio.gather(*(client.job("lifecycle", node) for node in self._nodes.folders))
            if error := max(job.last_error for job in jobs):
                raise CaseFailed(f"lifecycle: {error}")
            deleted = sum(job.items for job in jobs)
        return deleted

    def _free(self, objects: int, before_bytes: int, grown_bytes: int) -> Iterator[Phase]:
        async def reclaim(client: DynafsClient) -> int:
            found = await asyncio.wait_for(client.reclaim_space(), RECLAIM_WAIT_S + self._options.limit_s)
            if not found.is_complete:
                raise CaseFailed(f"the reclaim is incomplete: {found}")
            return objects

        try:
            freed = self._measure("freed", lambda: self._ask(reclaim))
        except ServerRefused as error:
            if error.status == 404:
                return  # an earlier commit cannot reclaim
            raise
        freed_bytes = before_bytes - self._stored_bytes()
        # On a saturated link, the last replicas are left to hints.
        written_bytes = min(objects * self._options.size_bytes * len(self._nodes.folders), grown_bytes)
        remark = f"the directories shrank by {freed_bytes / MIB:.0f} MiB, of {written_bytes / MIB:.0f} MiB written"
        yield freed._replace(remark=remark)
        if self._options.size_bytes > INLINE_SIZE_BYTES_MAX and freed.took_s > RECLAIM_WAIT_S:
            yield freed._replace(name="freed, less the wait", took_s=freed.took_s - RECLAIM_WAIT_S)
        if freed_bytes + NOISE_BYTES < FREED_SHARE_MIN * written_bytes:
            raise CaseFailed(remark)

    def _stored_bytes(self) -> int:
        return sum(_size_bytes(path) for folder in self._nodes.folders.values() for path in folder.rglob("*"))

    def _ask(self, request: Callable[[DynafsClient], Awaitable[T]]) -> T:
        async def ask() -> T:
            async with DynafsClient(self._nodes.url) as client:
                return await request(client)

        return asyncio.run(ask())


def _rest() -> int:
    time.sleep(USUAL_S)
    return 0


def _size_bytes(path: Path) -> int:
    """Return a file's part of the space, without what is only preallocated. Checkpoints link the files of the index."""
    with suppress(FileNotFoundError):
        found = path.stat()
        return min(found.st_size, found.st_blocks * 512) // max(found.st_nlink, 1)
    return 0
