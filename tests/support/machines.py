"""A process of `dynafs serve` with several nodes, on ports that are reserved for it."""

import json
import os
import signal
from contextlib import contextmanager, suppress
from pathlib import Path

import aiohttp

from dynafs.client import DynafsClient
from dynafs.errors import DynafsError
from tests.support import patience
from tests.support.commands import PIPE, ROOT, start_command
from tests.support.managed_node import port_variables
from tests.support.ports import free_port
from tests.support.waiting import until, until_equal

NODES_MAX, WAIT_S = 8, 180
TOKEN = "token-of-the-machines"
SLOW_DISK = """
import os, sys, time
while [one for one in sys.orig_argv if one.startswith("--data=")] == [{option!r}] and not os.path.exists({gate!r}):
    time.sleep(0.05)
"""


class Machine:
    def __init__(self, folder: Path, name: str) -> None:
        self.name, self.log, self.process = name, folder / f"{name}.log", None
        self.port, self.s3_port = free_port(NODES_MAX + 1), free_port()
        self.peer_port = free_port(NODES_MAX, also=range(100, 100 + NODES_MAX))
        self.url, self.token = f"http://127.0.0.1:{self.port}", TOKEN
        #: False in tests of how the supervisor starts, signals and loses its processes
        self.forks_children = True
        self.variables = port_variables() | {
            "DYNAFS_HTTP_LISTEN": f"127.0.0.1:{self.port}",
            "DYNAFS_S3_LISTEN": f"127.0.0.1:{self.s3_port}",
            "DYNAFS_NODE_LISTEN": f"127.0.0.1:{self.peer_port}",
            "DYNAFS_HTTP_TOKEN": TOKEN,
            "DYNAFS_NODE_NAME": name,
            "DYNAFS_NODE_ZONE": name,
            "DYNAFS_CLUSTER_PARTITIONS": "32",
            "DYNAFS_TIMEOUTS_PING_TIMEOUT_S": "20",
        }

    async def start(self, disks, *options, event="machine.started") -> None:
        """Start with an empty log, and wait for an event."""
        with self.log.open("w") as file:
            self.process = await start_command(
                "serve",
                *data_options(disks),
                *options,
                stdout=file,
                stderr=file,
                variables=self.variables,
                forks_children=self.forks_children,
            )
        await self.logged(event)

    def shorten_wait_after_loss(self):
        """For tests that lose no disk during a request, and do not look at the wait. Only forked nodes heed it."""
        self.variables[patience.VARIABLE] = "1"

    async def stop(self):
        if self.process is not None and self.process.returncode is None:
            self.process.terminate()
            assert await self.process.wait() == 0

    async def run(self, *arguments, data=None, **variables):
        """Return the exit code and all output of a command with the machine's variables."""
        variables = self.variables | {"DYNAFS_URL": self.url, "DYNAFS_TOKEN": self.token, "COLUMNS": "200"} | variables
        process = await start_command(*arguments, stdin=data and PIPE, stdout=PIPE, stderr=PIPE, variables=variables)
        out, err = await process.communicate(data)
        return process.returncode, (out + err).decode()

    async def ok(self, *arguments, **variables):
        code, text = await self.run(*arguments, **variables)
        assert code == 0, text
        return text

    def events(self, event: str, **fields):
        lines = [json.loads(line) for line in self.log.read_text().split("\n")[:-1] if line.startswith("{")]
        return [line for line in lines if line.items() >= {"event": event, **fields}.items()]

    async def logged(self, event, count=1, **fields):
        """Wait until the log has an event so many times; return the last."""

        def found():
            assert self.process.returncode is None, self.log.read_text()
            return self.events(event, **fields)[count - 1 :]

        return (await until(found, WAIT_S))[-1]

    def kill(self, node):
        os.kill(self.events("node.started", node=node)[-1]["pid"], signal.SIGKILL)

    async def readiness(self):
        async with aiohttp.request("GET", f"{self.url}/readyz") as response:
            return (await response.json())["status"]

    @contextmanager
    def slow_disk(self, disk):
        """Hold up the start of one directory's node. Enter before the machine starts."""
        gate = self.log.with_suffix(".gate")
        self.customize(SLOW_DISK.format(option=f"--data={disk}", gate=str(gate)))
        try:
            yield
        finally:
            gate.touch()

    def customize(self, code):
        """Run some code at the start of each of the machine's processes."""
        folder = self.log.with_suffix(".site")
        folder.mkdir()
        (folder / "sitecustomize.py").write_text(code)
        self.variables["PYTHONPATH"] = f"{ROOT}:{folder}"

    def client(self) -> DynafsClient:
        return DynafsClient(self.url, self.token, is_ring_aware=False)

    async def status(self):
        async with self.client() as client:
            return await client.ring_status()

    async def settled(self, count: int):
        """Wait for a healthy ring of so many nodes, each of which has seen the others; return its status."""
        found = None

        async def state():
            nonlocal found
            with suppress(DynafsError):
                found = await self.status()
                if (now := (len(found.nodes), found.step, found.problems)) == (count, "stable", []):
                    for one in found.nodes:
                        async with DynafsClient(f"http://{one.http}", self.token, is_ring_aware=False) as client:
                            if problems := (await client.ring_status()).problems:
                                return problems
                return now

        await until_equal((count, "stable", []), state, WAIT_S)
        # Another request to the shared port could reach a node that has left, and still has the former ring.
        return found


def data_options(disks):
    return [f"--data={disk}" for disk in disks]


FILES = {f"file-{number}": b"%d" % number * (1 if number % 4 else 70_000) for number in range(24)}


async def write_files(machine):
    async with machine.client() as client:
        for path, contents in FILES.items():
            await client.put("bucket", path, contents)


async def check_files(machine):
    async with machine.client() as client:
        assert {path: await client.get("bucket", path) for path in FILES} == FILES
