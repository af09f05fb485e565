"""The procedure for files that are damaged on disk."""

import asyncio
import os

from tests.support.cli.in_process import dynafs
from tests.support.file_requests import get
from tests.support.stored_files import WAIT_S_MAX, flip, read_back, ring_check, running, store


async def test_scrub_replaces_a_damaged_copy(tmp_path) -> None:
    async with running(tmp_path, 2) as cluster:
        files = await store(cluster, {"a": os.urandom(200_000)})
        flip(cluster.data("n1"), "segments/*", files["a"])
        assert (await dynafs("scrub", "start", url=cluster.url("n1")))[0] == 0
        async with asyncio.timeout(WAIT_S_MAX):
            while "chunk.repaired" not in cluster.log("n1").read_text():
                await asyncio.sleep(0.1)
        await ring_check(cluster, 0)
        flip(cluster.data("n2"), "segments/*", files["a"])
        await read_back(cluster, files)


async def test_only_copy_is_reported_and_returns_when_the_disk_reads_it_again(tmp_path, session) -> None:
    async with running(tmp_path) as cluster:
        files = await store(cluster, {name: os.urandom(200_000) for name in ("read", "scrubbed")})
        for name, contents in files.items():
            flip(cluster.data("n1"), "segments/*", contents)
            assert (await get(session, f"{cluster.url('n1')}/v1/files/demo/{name}"))[0] == 503
        await ring_check(cluster, 1, "n1 has damaged chunks (2)")
        assert "demo/scrubbed" in (await dynafs("census", url=cluster.url("n1")))[1]
        for contents in files.values():
            flip(cluster.data("n1"), "segments/*", contents)
        await read_back(cluster, {"read": files["read"]})
        await dynafs("scrub", "start", url=cluster.url("n1"))
        await ring_check(cluster, 0)
        await read_back(cluster, files)
