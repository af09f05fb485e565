"""One refill of a wiped dynafs node: how it is timed, and the proof that it is complete.

The time runs from the start of the node's process until it has logged `node.refilled` and the last chunk has reached
its segment files. Both are watched from outside, which costs the nodes nothing and works for every revision. A deep
census then has to find three good copies of everything. Chunks that arrive during that census still count.
"""

import asyncio
import json
import shutil
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, NamedTuple

from dynafs.core.ring.fragments import is_codable
from tools.bench.peers.load import send
from tools.bench.peers.results import CaseFailed
from tools.bench.peers.stores import DynafsStore, stats_below

WIPED = "n3"
POLL_S = 0.05
#: Less growth of the segment files than this is no chunk.
CHUNK_BYTES_MIN = 64 << 10


class Mark(NamedTuple):
    """The bytes of files that a node had restored at some time after its start."""

    at_s: float
    size_bytes: int


def steady_bytes_per_s(marks: list[Mark]) -> float:
    """Return the rate between a tenth and nine tenths of the data; 0 if there are too few marks for that.

    It leaves out the fixed time for the node's start and its safety wait, as the refill of a large disk does.
    """
    first, last = (next(one for one in marks if one.size_bytes >= share * marks[-1].size_bytes) for share in (0.1, 0.9))
    return (last.size_bytes - first.size_bytes) / (last.at_s - first.at_s) if last != first else 0


async def census(store: DynafsStore, limit_s: int, *, is_deep: bool) -> dict[str, Any]:
    """Take a census and return its report."""
    url = store.cluster.url("n1")

    async def ended() -> int:
        jobs = json.loads(await send("GET", f"{url}/v1/jobs"))["jobs"]
        job = next(one for one in jobs if one["name"] == "census")
        if job["failures"]:
            raise CaseFailed(f"the census failed: {job['last_error']}")
        return int(job["runs"])

    before, deadline_s = await ended(), time.monotonic() + limit_s
    await send("POST", f"{url}/v1/jobs/census/start?deep={str(is_deep).lower()}")
    while await ended() == before:
        if time.monotonic() > deadline_s:
            raise CaseFailed(f"the census did not end within {limit_s} s")
        await asyncio.sleep(0.25)
    return dict(json.loads(await send("GET", f"{url}/v1/census")))


def is_whole(report: dict[str, Any], files: int) -> bool:
    """Return whether a census found at least this many files, and all copies of everything."""
    return bool(report["is_whole"]) and sum(report["files"].values()) >= files


class Refill:
    """The progress of a node that has just been started on an empty disk."""

    def __init__(self, store: DynafsStore, files: int, chunk_bytes: int) -> None:
        """chunk_bytes: contents of the files that are too large to be stored in their records."""
        self._store, self._files, self._chunk_bytes = store, files, chunk_bytes
        #: file bytes for each byte on the node: with a code, it has two of the four fragments that a chunk needs
        self._scale = 2 if store.is_coded and is_codable(chunk_bytes // files) else 1
        self._began_s = time.monotonic()
        self._records_s: float | None = None
        self.marks = [Mark(0, 0)]

    @property
    def elapsed_s(self) -> float:
        return time.monotonic() - self._began_s

    @property
    def has_chunks(self) -> bool:
        return self.marks[-1].size_bytes >= self._chunk_bytes

    async def watch(self) -> None:
        """Note the progress until cancelled."""
        cluster = self._store.cluster
        while True:
            size_bytes = self._scale * sum(one.st_size for one in stats_below(cluster.data(WIPED) / "segments"))
            if self._chunk_bytes and size_bytes - self.marks[-1].size_bytes >= CHUNK_BYTES_MIN:
                self.marks.append(Mark(self.elapsed_s, size_bytes))
            if self._records_s is None and b"node.refilled" in cluster.log(WIPED).read_bytes():
                self._records_s = self.elapsed_s
            await asyncio.sleep(POLL_S)

    async def complete(self, limit_s: int) -> float:
        """Wait for the end and verify it; return the seconds that the refill took. Raises CaseFailed."""
        while self._records_s is None or not self.has_chunks:
            self._check(limit_s)
            await asyncio.sleep(POLL_S)
        whole_s = self._records_s
        while not is_whole(await census(self._store, limit_s, is_deep=True), self._files):
            self._check(limit_s)
            whole_s = self.elapsed_s
        return max(whole_s, self.marks[-1].at_s)

    def _check(self, limit_s: int) -> None:
        cluster = self._store.cluster
        if cluster.processes[WIPED].returncode is not None:
            raise CaseFailed(f"the wiped node ended: {cluster.log(WIPED).read_text()[-500:]}")
        if self.elapsed_s > limit_s:
            back = f"{self.marks[-1].size_bytes >> 20} of {self._chunk_bytes >> 20} MiB are back"
            raise CaseFailed(f"the wiped node is not complete after {limit_s} s; {back}")


async def wipe(store: DynafsStore) -> None:
    """Kill a node, and empty its disk and its log."""
    cluster = store.cluster
    await cluster.kill(WIPED)
    key = cluster.data(WIPED) / "node.key"
    # Turning on a code pins the keys, and a new one would wait for an operator's `ring trust`.
    kept = shutil.move(key, store.folder / key.name) if store.is_coded else None
    cluster.wipe(WIPED)
    if kept is not None:
        shutil.move(kept, key)
    cluster.log(WIPED).unlink()


@asynccontextmanager
async def refilling(store: DynafsStore, files: int, chunk_bytes: int) -> AsyncIterator[Refill]:
    """Kill a node, empty its disk, start it again and watch it."""
    await wipe(store)
    await store.settle(0)
    refill = Refill(store, files, chunk_bytes)
    await store.cluster.launch(WIPED, source=store.source)
    watcher = asyncio.create_task(refill.watch())
    try:
        yield refill
    finally:
        watcher.cancel()
