"""Machines with addresses and host names of their own, on a switch that leads nowhere else.

Each is a network and a mount namespace without a name. A process holds it, and ends when the test does.
"""

import asyncio
import json
import os
import shutil
import subprocess
from contextlib import AsyncExitStack

import pytest

from tests.support.commands import FORK_SERVER, PIPE, ROOT, start_command
from tests.support.waiting import until

#: Makes `fork_server.py` enter the namespaces of a process.
VARIABLE = "TEST_NAMESPACES_OF"
QUICK = (
    "cluster.partitions=16",
    "cluster.founding_wait_s=0",
    "timeouts.reconnect_max_s=0.2",
    "timeouts.drain_s=0.1",
    *(f"storage.{mark}_mark=1" for mark in ("soft", "hard", "reserve")),
)


class Namespaces:
    def __init__(self, stack):
        command = ["unshare", "--net", "--mount", "sh", "-c", "echo && exec cat"]
        holder = stack.enter_context(subprocess.Popen(command, stdin=PIPE, stdout=PIPE, stderr=subprocess.DEVNULL))
        if not holder.stdout.readline():
            pytest.skip("needs the right to create network namespaces")
        self.pid = holder.pid

    def shell(self, script):
        """Return the output of a script, which must succeed."""
        command = ["nsenter", f"--target={self.pid}", "--net", "--mount", "sh", "-ec", script]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"{script}: {done.stderr}"
        return done.stdout


class Machine(Namespaces):
    """It runs one node. source: the checkout whose code that is."""

    def __init__(self, stack, folder, switch, name):
        super().__init__(stack)
        self.name, self.data, self.source = name, folder / name, ROOT
        self._hosts, self._log = folder / f"{name}.hosts", folder / f"{name}.log"
        self._process = None
        self.variables = {}
        self.resolve({})
        (lookup := folder / "nsswitch.conf").write_text("hosts: files\n")
        switch.shell(f"ip link add port-{name} master switch up type veth peer name eth0 netns {self.pid}")
        self.shell(
            f"mount --bind {self._hosts} /etc/hosts; mount --bind {lookup} /etc/nsswitch.conf; "
            "ip link set lo up; ip link set eth0 up"
        )
        stack.push_async_callback(self.kill)

    def move_to(self, *addresses):
        """Replace the addresses of the machine, each in a /24 or /64."""
        added = [f"{one}/64 nodad" if ":" in one else f"{one}/24" for one in addresses]
        self.shell("ip address flush eth0 scope global" + "".join(f"; ip address add dev eth0 {one}" for one in added))

    def resolve(self, names):
        """Replace what the machine knows of host names: {name: address}."""
        self._hosts.write_text("".join(f"{ip} {name}\n" for name, ip in {"localhost": "127.0.0.1", **names}.items()))

    async def _spawn(self, *arguments, stream):
        assert FORK_SERVER.can_fork(self.source, {**os.environ, "PYTHONPATH": str(self.source)})
        variables = self.variables | {VARIABLE: str(self.pid)}
        return await start_command(*arguments, stdout=stream, stderr=stream, variables=variables, source=self.source)

    async def start(self, *options):
        """Start the node, and wait until it listens for clients."""
        arguments = ["serve", "--data", self.data, "--name", self.name, *(f"--set={one}" for one in QUICK), *options]
        await self.launch(*arguments, event="node.started")

    async def launch(self, *arguments, event):
        """Start a server, and wait until it logs an event."""
        with self._log.open("w") as log:
            self._process = await self._spawn(*arguments, stream=log)
        await until(lambda: event in self.log or self._process.returncode is not None)
        assert self._process.returncode is None, self.log

    async def kill(self):
        if self._process is not None and self._process.returncode is None:
            self._process.kill()
            await self._process.wait()

    async def stop(self):
        self._process.terminate()
        assert await self._process.wait() == 0, self.log

    @property
    def log(self):
        return self._log.read_text()

    async def attempt(self, *arguments):
        """Return the exit code and all output of a command."""
        process = await self._spawn(*arguments, stream=PIPE)
        out, err = await process.communicate()
        return process.returncode, out.decode(), err.decode()

    async def run(self, command):
        """Return the output of a command for this machine's node, which must succeed."""
        code, out, err = await self.attempt("--data", self.data, *command.split())
        assert code == 0, out + err
        return out.strip()

    async def wait_for(self, command, accepts):
        """Repeat a command with --json until its result is accepted; return that."""

        async def read():
            _, out, _ = await self.attempt("--data", self.data, *command.split(), "--json")
            nonlocal last
            last = out
            if out and accepts(found := json.loads(out)):
                return found
            await asyncio.sleep(0.2)
            return None

        last = ""
        try:
            return await until(read)
        except AssertionError:
            raise AssertionError(f"{command} at {self.name} keeps giving {last}") from None

    async def reach(self, other):
        """Use the URL and the token that another machine's `credentials` print, and verify its certificate."""
        shown = json.loads(await other.run("credentials --json"))
        url = shown["DYNAFS_URL"]
        code, out, err = await self.attempt(
            "ls", "--url", url, "--token", shown["DYNAFS_TOKEN"], "--ca", self.data / "ca.pem"
        )
        assert code == 0, out + err
        return url


@pytest.fixture
async def add_machine(tmp_path):
    """Return a function that connects a new machine with a name and some addresses to the test's switch."""
    if not all(map(shutil.which, ("ip", "unshare", "nsenter"))):
        pytest.skip("needs iproute2 and util-linux")
    async with AsyncExitStack() as stack:
        switch = Namespaces(stack)
        switch.shell("ip link add switch up type bridge")

        def add(name, *addresses):
            machine = Machine(stack, tmp_path, switch, name)
            machine.move_to(*addresses)
            return machine

        yield add
