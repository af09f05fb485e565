"""Nodes fit themselves to a low hard limit of file descriptors, which an ordinary user cannot raise."""

import asyncio
import os
import resource
import signal
import sys
from contextlib import ExitStack, asynccontextmanager, suppress

import pytest
from aiohttp import ClientError, request

from dynafs.client import DynafsClient
from tests.support.cli.dev_ports import dev_port
from tests.support.machines import WAIT_S, Machine, data_options
from tests.support.waiting import until

EVENT = "node.descriptor_limit_low"


@pytest.fixture
def box(tmp_path):
    return Machine(tmp_path, "box")


@asynccontextmanager
async def running(box, limit, *words):
    """Run a command under a limit, and yield a client once its store is ready."""

    async def is_ready():
        assert process.returncode is None, box.log.read_text()
        with suppress(ClientError):
            async with request("GET", f"{box.url}/readyz") as response:
                return response.status == 200

    if resource.getrlimit(resource.RLIMIT_NOFILE)[1] < limit:
        pytest.skip(f"needs {limit} file descriptors")
    command = ["sh", "-c", f'ulimit -n {limit} && exec "$@"', "-", sys.executable, "-m", "dynafs", *map(str, words)]
    with box.log.open("w") as log:
        process = await asyncio.create_subprocess_exec(*command, stdout=log, stderr=log, env=os.environ | box.variables)
    try:
        await until(is_ready, WAIT_S)
        async with DynafsClient(box.url, box.token, is_ring_aware=False) as client:
            await client.put("demo", "first", bytes(200_000))
            assert await client.get("demo", "first") == bytes(200_000)
            yield client
    finally:
        with suppress(ProcessLookupError):
            process.send_signal(signal.SIGINT)
        await process.wait()
    assert "many open files" not in box.log.read_text()


@pytest.mark.parametrize(("limit", "connections"), [(512, 128), (1024, 512)])
async def test_many_segments_and_a_crowd_fit_together(box, tmp_path, limit, connections):
    box.variables["DYNAFS_STORAGE_SEGMENT_SIZE_BYTES_MAX"] = str(64 << 10)
    box.variables["DYNAFS_HTTP_HEADER_TIMEOUT_S"] = "600"
    files = {str(number): os.urandom(100_000) for number in range(300)}
    async with running(box, limit, "serve", "--data", tmp_path / "data") as client:
        for name, contents in files.items():
            await client.put("demo", name, contents)
        with ExitStack() as crowd:
            for _ in range(700):
                _, writer = await asyncio.open_connection("127.0.0.1", box.port)
                crowd.callback(writer.close)
            async with box.client() as latecomer:
                for name, contents in files.items():
                    assert await latecomer.get("demo", name) == contents
            (started,) = box.events("node.started")
            assert len(os.listdir(f"/proc/{started['pid']}/fd")) < limit - 128
    assert [(one["limit"], one["connections"]) for one in box.events(EVENT)] == [(limit, connections)]


async def test_supervisor_runs_its_nodes(box, tmp_path):
    disks = [tmp_path / name for name in "ab"]
    for disk in disks:
        disk.mkdir()
    async with running(box, 1024, "serve", *data_options(disks)):
        await box.settled(2)


async def test_minio_server_runs_with_the_default_limit_of_the_kernel(box, tmp_path):
    addresses = ("--address", box.variables.pop("DYNAFS_S3_LISTEN"))
    addresses += ("--console-address", box.variables.pop("DYNAFS_HTTP_LISTEN"))
    async with running(box, 4096, "minio", "server", tmp_path / "data", *addresses):
        assert box.log.read_text().count(EVENT) == 1


async def test_dev_runs_its_node(box, tmp_path):
    port = dev_port(1)
    box.url = f"http://127.0.0.1:{port}"
    box.token = ""
    box.variables = {}
    async with running(box, 1024, "dev", "--nodes", 1, "--port", port, "--data", tmp_path / "data"):
        pass
