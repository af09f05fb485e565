"""Real processes on a disk that does not answer: the requests that need the disk wait, and no others."""

import asyncio
import itertools
import os
import shutil
import subprocess
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from pathlib import Path

import aiohttp
import pytest

from tests.support.missing import skip_unless_ci
from tests.support.processes import ROOT, PatientCluster
from tests.support.waiting import until

MIB = 1 << 20
#: Each of these files is in a block of its own.
INLINE_SIZE_BYTES = 60_000


class SlowDisk:
    """Some files of one node, by default the tables of its index; see slow_files.c."""

    def __init__(self, cluster: PatientCluster, name: str, library: Path) -> None:
        self._path = cluster.path / f"{name}-hold"
        self._path.mkdir()
        self.choose(".sst")
        cluster.environment[name] = {"LD_PRELOAD": str(library), "HOLD": str(self._path)}

    def choose(self, suffix: str) -> None:
        (self._path / "suffix").write_text(suffix)

    @contextmanager
    def holding(self, call: str) -> Iterator[None]:
        (self._path / "waiting").unlink(missing_ok=True)
        (self._path / call).touch()
        try:
            yield
        finally:
            (self._path / call).unlink()

    def is_held(self) -> bool:
        return (self._path / "waiting").exists()

    def synced_sizes(self) -> list[int]:
        synced = self._path / "synced"
        return [int(size) for size in synced.read_text().split()] if synced.exists() else []


@pytest.fixture(scope="module")
def library(tmp_path_factory: pytest.TempPathFactory) -> Path:
    if (compiler := shutil.which("gcc")) is None:
        skip_unless_ci("gcc is not installed")
    built = tmp_path_factory.mktemp("preload") / "slow_files.so"
    subprocess.run([compiler, "-shared", "-fPIC", "-o", built, ROOT / "tests/support/slow_files.c"], check=True)
    return built


@pytest.fixture
async def clusters() -> AsyncIterator[list[PatientCluster]]:
    made: list[PatientCluster] = []
    yield made
    for cluster in made:
        await cluster.kill(*cluster.processes)


async def send(method: str, url: str, **arguments) -> tuple[int, bytes]:
    async with aiohttp.request(method, url, timeout=aiohttp.ClientTimeout(total=20), **arguments) as response:
        return response.status, await response.read()


async def test_no_write_is_acknowledged_before_its_syncs(tmp_path: Path, library: Path, clusters: list) -> None:
    """The simulator replaces the classes that make these calls, and a killed process loses no cached page."""
    cluster = PatientCluster(tmp_path, 1)
    clusters.append(cluster)
    disk = SlowDisk(cluster, "n1", library)
    url = f"{cluster.url('n1')}/v1/files/demo/file"
    await cluster.start()
    assert (await send("PUT", url, data=b"creates the bucket"))[0] == 201

    async def status_after_sync(suffix: str, method: str, size_bytes: int = 0) -> int:
        disk.choose(suffix)
        with disk.holding("sync"):
            request = asyncio.create_task(send(method, url, data=os.urandom(size_bytes)))
            await until(lambda: disk.is_held() or request.done())
            await asyncio.wait([request], timeout=0.15)
            assert not request.done(), f"a {method} of {size_bytes} bytes did not wait for the sync of *{suffix}"
        return (await request)[0]

    # The first chunk creates a segment.
    assert await status_after_sync("/segments", "PUT", 100_000) == 201
    assert await status_after_sync(".segment", "PUT", 100_000) == 201
    assert await status_after_sync(".segment", "PUT", 3 * MIB) == 201
    assert await status_after_sync(".log", "PUT", 10) == 201
    assert await status_after_sync(".log", "DELETE") == 204


async def test_node_answers_while_a_request_waits_for_its_rows(tmp_path: Path, library: Path, clusters: list) -> None:
    """Whether the node coordinates the request or serves a peer. A read is answered by the other two meanwhile."""
    # A scan relies on the page cache, and reads from there are held too.
    cluster = PatientCluster(tmp_path, healing={"anti_entropy_after_return_s": 600.0})
    clusters.append(cluster)
    disk, small, large = SlowDisk(cluster, "n1", library), os.urandom(INLINE_SIZE_BYTES), os.urandom(200_000)
    here, peer = (f"{cluster.url(name)}/v1/files/demo" for name in ("n1", "n2"))
    await cluster.start()
    for number in range(10):
        assert (await send("PUT", f"{here}/{number}?w=3", data=small))[0] == 201
    assert (await send("PUT", f"{here}/large?w=3", data=large))[0] == 201
    await cluster.stop("n1")
    await cluster.start("n1")
    assert await send("GET", f"{here}/1") == (200, small)
    assert (await send("HEAD", f"{here}/large"))[0] == 200

    async def while_held(method: str, url: str, **arguments) -> tuple[int, bytes]:
        with disk.holding("pread"):
            request = asyncio.create_task(send(method, url, **arguments))
            await until(disk.is_held)
            assert (await send("GET", f"{cluster.url('n1')}/healthz"))[0] == 200
            assert await send("GET", f"{here}/1") == (200, small)
            if method == "GET" or url.startswith(cluster.url("n2")):
                await request
                assert await send("GET", f"{here}/1") == (200, small)
        # Otherwise the next hold would catch this read again, and could pass without a read of its own.
        await until(lambda: not disk.is_held())
        return await request

    assert await while_held("GET", f"{here}/2") == (200, small)
    assert await while_held("GET", f"{here}/large") == (200, large)
    assert (await while_held("PUT", f"{here}/3", data=b"new"))[0] == 201
    assert (await while_held("PUT", f"{here}/4", data=b"new", headers={"If-None-Match": "*"}))[0] == 412
    assert (await while_held("PUT", f"{peer}/5", data=b"new"))[0] == 201
    deletes = {"files": [{"path": "6"}, {"path": "7"}]}
    assert (await while_held("POST", f"{cluster.url('n2')}/v1/deletes/demo", json=deletes))[0] == 200
    await cluster.kill("n2")
    assert (await send("GET", f"{here}/7"))[0] == 404
    assert await send("GET", f"{here}/5") == (200, b"new")


async def test_node_answers_while_writes_wait_for_a_flush(tmp_path: Path, library: Path, clusters: list) -> None:
    """RocksDB stops writes when its memtables are full. They go on afterwards, and the index has not failed."""
    cluster = PatientCluster(tmp_path, 1, storage={"write_buffer_size_bytes": MIB})
    clusters.append(cluster)
    disk, body, files = SlowDisk(cluster, "n1", library), os.urandom(INLINE_SIZE_BYTES), "/v1/files/demo"
    await cluster.start()
    url = cluster.url("n1")
    with disk.holding("sync"):
        for number in range(500):
            stalled = asyncio.create_task(send("PUT", f"{url}{files}/{number}", data=body))
            # On a busy machine, a write can also take this long without having been stopped.
            while not (await asyncio.wait([stalled], timeout=1))[0] and not disk.is_held():
                pass
            if not stalled.done():
                assert (await send("GET", f"{url}/healthz"))[0] == 200
                assert await send("GET", f"{url}{files}/0") == (200, body)
                if not stalled.done():
                    break
            assert stalled.result()[0] == 201
        assert not stalled.done()
    assert (await stalled)[0] == 201
    assert await send("GET", f"{url}{files}/{number}") == (200, body)
    assert "store.failed" not in cluster.log("n1").read_text()


async def test_table_reaches_the_disk_in_small_steps(tmp_path: Path, library: Path, clusters: list) -> None:
    """A sync of the log, and so every write, can queue behind one such step."""
    cluster = PatientCluster(tmp_path, 1)
    clusters.append(cluster)
    disk = SlowDisk(cluster, "n1", library)
    await cluster.start()
    for number in range(150):
        await send("PUT", f"{cluster.url('n1')}/v1/files/demo/{number}", data=os.urandom(INLINE_SIZE_BYTES))
    await cluster.stop()
    sizes = disk.synced_sizes()
    assert max(sizes) > 8 * MIB
    assert max(after - before for before, after in itertools.pairwise([0, *sizes])) < 4 * MIB
