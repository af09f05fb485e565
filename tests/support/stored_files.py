"""Real node processes with files in the bucket `demo`, for tests that damage or fill their disks."""

import asyncio
from contextlib import asynccontextmanager, suppress

from dynafs.client import DynafsClient
from tests.support.cli.in_process import dynafs
from tests.support.commands import PIPE, STDOUT, start_command
from tests.support.processes import PatientCluster

WAIT_S_MAX = 60


@asynccontextmanager
async def running(path, count=1, **sections):
    """Yield a started cluster."""
    cluster = PatientCluster(path, count, **sections)
    try:
        await cluster.start()
        yield cluster
    finally:
        await cluster.stop()


async def store(cluster, files, w=None):
    """Write {path: contents}, by default to all owners, and return it."""
    async with DynafsClient(cluster.url("n1"), is_ring_aware=False) as client:
        for path, contents in files.items():
            await client.put("demo", path, contents, w=w or min(3, len(cluster.names)))
    return files


async def read_back(cluster, files, node="n1"):
    async with DynafsClient(cluster.url(node), is_ring_aware=False) as client:
        assert [path for path, contents in files.items() if await client.get("demo", path) != contents] == []


async def ring_check(cluster, code, text=""):
    """Wait until `ring check` ends with this code and text."""
    async with asyncio.timeout(WAIT_S_MAX):
        while (found := await dynafs("ring", "check", url=cluster.url("n1")))[0] != code or text not in found[1]:
            await asyncio.sleep(0.2)


async def command(*arguments: object, answer: str = "", variables: dict[str, str] | None = None) -> tuple[int, str]:
    """Run `dynafs` in a process of its own; return its exit code and all its output."""
    process = await start_command(*arguments, stdin=PIPE, stdout=PIPE, stderr=STDOUT, variables=variables or {})
    output, _ = await process.communicate(answer.encode())
    return process.returncode, output.decode()


def flip(directory, pattern, contents):
    """Flip a bit in the middle of these contents, in every matching file that has them. A second call undoes it."""
    middle, flipped = len(contents) // 2, 0
    for path in directory.glob(pattern):
        # In place, since a running node may read, extend or remove the file meanwhile.
        with suppress(FileNotFoundError), path.open("r+b") as file:
            data = file.read()
            if (at := data.find(contents[middle : middle + 16])) >= 0:
                file.seek(at + 16)
                file.write(bytes([data[at + 16] ^ 1]))
                flipped += 1
    assert flipped


async def compact(cluster, node="n1") -> int:
    """Run compaction on a node, and return what compression saves there."""
    async with DynafsClient(cluster.url(node)) as client, asyncio.timeout(WAIT_S_MAX):
        await client.act_on_job("compaction", "start")
        while (job := await client.job("compaction")).state != "idle":
            await asyncio.sleep(0.02)
        assert not job.last_error
        return (await client.ring_status()).nodes[cluster.names.index(node)].saved_bytes
