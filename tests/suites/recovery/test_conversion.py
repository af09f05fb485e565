"""Conversion to fragments and back, on real processes. Nobody starts a job, and compaction is not due for an hour."""

import asyncio
import itertools
import math
import os
import shutil
import subprocess
from contextlib import ExitStack, asynccontextmanager, suppress
from functools import partial

import pytest

from dynafs.client import DynafsClient
from tests.support.compression import text
from tests.support.file_requests import put
from tests.support.lost_nodes import run
from tests.support.stored_files import compact, read_back, running, store
from tests.support.waiting import until, until_equal

MIB = 1 << 20
HEALING = {"anti_entropy_after_return_s": 0.2, "handoff_interval_s": 0.5}


@pytest.fixture
def disks(tmp_path):
    """Return the data directories of three nodes, each a file system of 96 MiB."""
    paths = [tmp_path / name for name in ("n1", "n2", "n3")]
    with ExitStack() as stack:
        for path in paths:
            path.mkdir()
            if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=96m", "tmpfs", path], check=False).returncode:
                pytest.skip("needs the right to mount a tmpfs")
            stack.callback(subprocess.run, ["umount", "--lazy", path], check=True)
        yield paths


def allocated_bytes(cluster):
    """Return what `du` counts for all segments."""
    while True:
        with suppress(FileNotFoundError):
            return sum(512 * file.stat().st_blocks for file in cluster.path.glob("n*/segments/*"))


def size_of(files):
    return sum(map(len, files.values()))


async def set_code(cluster, code):
    zones = [f"stage zone {name} {name}" for name in cluster.names if code != "off"]
    for line in (*zones, f"stage code {code}", "commit --yes"):
        await run(cluster, f"ring {line}")


async def job(cluster, name, action="", **query):
    async with DynafsClient(cluster.url(name), is_ring_aware=False) as client:
        return await (client.act_on_job("conversion", action, **query) if action else client.job("conversion"))


async def until_job(cluster, name, condition):
    async def found():
        return status if condition(status := await job(cluster, name)) else None

    return await until(found)


@asynccontextmanager
async def writing(cluster, session):
    """Write to all three nodes during a block, without retries. The same contents, which take no more space."""

    async def write():
        body = os.urandom(100_000)
        for number in itertools.count():
            assert await put(session, f"{cluster.url('n1')}/v1/files/demo/new{number % 4}?w=3", body) == 201
            await asyncio.sleep(0.1)

    async with asyncio.TaskGroup() as group:
        task = group.create_task(write())
        yield
        task.cancel()


@pytest.mark.parametrize("storage", [{}, {"segment_size_bytes_max": 4 * MIB}], ids=["one segment", "small segments"])
async def test_disks_that_are_85_percent_full_convert_both_ways(disks, tmp_path, session, storage):
    """There is no room for both forms, least of all on the node whose job is paused while it receives fragments."""
    async with running(tmp_path, 3, healing=HEALING, storage=storage) as cluster:
        files = await store(cluster, {f"f{number}": os.urandom(MIB) for number in range(22)})
        for disk in disks:
            usage = shutil.disk_usage(disk)
            (disk / "other").write_bytes(bytes(usage.free - usage.total * 15 // 100))
        async with writing(cluster, session):
            await job(cluster, "n3", "pause")
            await set_code(cluster, "4+2")
            await until_job(cluster, "n1", lambda status: "waits for space on n3" in status.last_error)
            for _ in range(3):
                begun = (await job(cluster, "n1", "start")).begun
                await until_job(cluster, "n1", lambda status, begun=begun: status.runs + status.failures >= begun)
            async with DynafsClient(cluster.url("n1"), is_ring_aware=False) as client:
                assert not [one for one in (await client.status()).problems if "fails to run" in one.text]
            await job(cluster, "n3", "resume")
            await until_below(1.65 * size_of(files), lambda: asyncio.to_thread(allocated_bytes, cluster))
            await read_back(cluster, files, "n2")
            await set_code(cluster, "off")
            await until_below(1, lambda: left_bytes(cluster))
            await until_equal(None, lambda: coding_status(cluster))
            await until(lambda: 3 < allocated_bytes(cluster) / size_of(files) < 3.2)
        await read_back(cluster, files, "n3")


async def until_below(limit, measure):
    """Wait for as long as a measure keeps falling. With little room a conversion takes many rounds, and it gives way
    to other work."""

    async def is_below(value):
        return await measure() < value

    while (last := await measure()) >= limit:
        await until(partial(is_below, last))


async def left_bytes(cluster):
    """Infinite until the nodes have counted."""
    status = await coding_status(cluster)
    return 0 if status is None else math.inf if status.left_bytes is None else status.left_bytes


async def coding_status(cluster):
    """None once the ring has given up its holders."""
    await asyncio.sleep(0.2)  # this asks all nodes
    async with DynafsClient(cluster.url("n1"), is_ring_aware=False) as client:
        return (await client.ring_status()).coding


async def test_mixed_segments_shrink_by_a_limited_job_that_is_killed_on_the_way(tmp_path):
    """Less than half of each segment is converted. Logs and small chunks keep the space that they had."""
    large = {f"{number}-large": os.urandom(MIB) for number in range(8)}
    others = {f"{number}-log": text(2 * MIB) for number in range(8)}
    others |= {f"{number}-small{more}": os.urandom(400_000) for number in range(8) for more in range(3)}
    async with running(tmp_path, 3, healing=HEALING) as cluster:
        files = await store(cluster, dict(sorted((large | others).items())))
        for name in cluster.names:
            await compact(cluster, name)
            await job(cluster, name, "limit", bytes_per_s_max=MIB)
        before_bytes = allocated_bytes(cluster)
        await set_code(cluster, "4+2")
        status = await until_job(cluster, "n1", lambda status: status.left_s)
        assert (status.phase, 0 < status.progress < 1) == ("copies", True)
        assert status.left_s >= 8 * (1 - status.progress) / 2
        await cluster.kill(*cluster.names)
        await cluster.start()
        await until(lambda: allocated_bytes(cluster) < before_bytes - 1.2 * size_of(large))
        await read_back(cluster, files)
