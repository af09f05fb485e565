"""The clusters that lose disks: nodes with a zone each, or one machine. Both are operated through the same calls."""

import asyncio
import json
import re
import secrets
import shlex
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import aiohttp

from dynafs.api.operating.status import ClusterStatus
from dynafs.client import DynafsClient
from dynafs.errors import DynafsError
from tests.support.machines import Machine
from tests.support.processes import QUICK_HEALING
from tests.support.stored_files import command
from tools.stress.progress import check, print_step
from tools.stress.stage import MIB, Stage, run, until
from tools.stress.status_watch import StatusWatch, WatchedCluster

WAIT_S_MAX = 240.0
OUT_AFTER_S = 5.0
#: Events that stand for a bug, whatever has happened to the cluster.
BUGS = re.compile(r"(job|task|request)\.failed|internal")


def sections(rebuild_after_s: float) -> dict[str, dict[str, object]]:
    """Return the settings that shorten the waits."""
    healing: dict[str, object] = {**QUICK_HEALING, "out_after_s": OUT_AFTER_S, "rebuild_after_s": rebuild_after_s}
    # Compaction leaves a segment alone that is mostly in use.
    return {"healing": healing, "outbound": {"status_delay_s": 2.0}, "storage": {"segment_size_bytes_max": 2 * MIB}}


class Site(ABC):
    """A cluster as its operator sees it. names: its nodes, one for each disk."""

    def __init__(self, stage: Stage, names: list[str]) -> None:
        self.stage, self.names, self.token = stage, names, ""
        self.secret = secrets.token_hex(20)
        #: the nodes that clients and the operator keep away from, if they can choose
        self.avoided: set[str] = set()

    @property
    @abstractmethod
    def url(self) -> str:
        """Where the operator asks."""

    @property
    @abstractmethod
    def s3_urls(self) -> list[str]:
        """Where clients ask."""

    @property
    @abstractmethod
    def peer_ports(self) -> list[int]:
        """The ports at which the nodes listen for each other."""

    @abstractmethod
    async def start(self) -> None:
        """Start all nodes."""

    @abstractmethod
    async def stop(self) -> None:
        """Stop all nodes."""

    @abstractmethod
    async def lose(self, name: str) -> None:
        """End a node without notice."""

    @abstractmethod
    async def bring_back(self, name: str) -> None:
        """Let a lost node run again, with its data."""

    @asynccontextmanager
    async def running(self, *, is_coded: bool) -> AsyncIterator[None]:
        """Run the cluster, with the access key `stress`; then check its logs."""
        try:
            await self.start()
            await self.until_healthy()
            options = "key create stress --id stress --allow *=admin --json"
            self.secret = json.loads(await self.dynafs(options))["secret"]
            if is_coded:
                await self.dynafs("ring stage code 4+2")
                await self.dynafs("ring commit --yes")
                await self.until_healthy()
            yield
        except SystemExit:
            await self.show("when the check failed")
            raise
        finally:
            await self.stop()
        self._check_logs()

    async def try_dynafs(self, line: str) -> tuple[int, str]:
        """Run a command; return its exit code and output."""
        variables = {"DYNAFS_URL": self.url, "DYNAFS_TOKEN": self.token, "COLUMNS": "160"}
        return await command(*shlex.split(line), variables=variables)

    async def dynafs(self, line: str) -> str:
        """Run a command that must succeed; return its output."""
        code, output = await self.try_dynafs(line)
        if code:
            raise SystemExit(f"FAILED: dynafs {line}: {output}")
        return output

    async def show(self, when: str) -> None:
        """Write what an operator would see now to a file beside the logs."""
        with (self.stage.path / "operator.txt").open("a") as file:
            for line in ("status", "ring status", "ring check", "ring healing"):
                code, output = await self.try_dynafs(line)
                file.write(f"==== {when}: dynafs {line} (exit code {code})\n{output}\n")

    def client(self) -> DynafsClient:
        """Return a client for the operator."""
        return DynafsClient(self.url, self.token, is_ring_aware=False)

    async def status(self) -> ClusterStatus:
        """Return the verdict. Raises DynafsError."""
        async with self.client() as client:
            return await client.status()

    async def stored_bytes(self) -> int:
        """Return what the nodes that answer hold."""
        return sum(one.bytes for one in (await self.status()).disks)

    async def until(self, what: str, condition: Callable[[], Awaitable[bool]]) -> None:
        """Wait for a condition, which is false while the cluster does not answer."""

        async def holds() -> bool:
            with suppress(DynafsError, aiohttp.ClientError):
                if await condition():
                    return True
            await asyncio.sleep(0.7)
            return False

        print_step(f"ok: {what}, after {await until(holds, WAIT_S_MAX, what):.0f} s")

    async def until_said(self, text: str) -> None:
        """Wait until a problem of the status has a text."""

        async def is_said() -> bool:
            return any(text in one.text for one in (await self.status()).problems)

        await self.until(f'the status says "{text}"', is_said)

    async def until_healthy(self) -> None:
        """Wait until nothing is wrong, and no data moves."""

        async def is_healthy() -> bool:
            found = await self.status()
            return (found.verdict, found.is_ring_changing, len(found.disks)) == ("healthy", False, len(self.names))

        await self.until("healthy", is_healthy)

    async def until_whole(self) -> None:
        """Wait until the ring is at rest, and a census finds all replicas and fragments."""

        async def is_whole() -> bool:
            return not (await self.status()).is_ring_changing and not (await self.try_dynafs("census"))[0]

        await self.until("the census is whole", is_whole)

    def _check_logs(self) -> None:
        texts = [one.read_text() for one in self.stage.path.glob("*.log")]
        lines: list[dict[str, Any]] = [json.loads(one) for text in texts for one in text.split("\n") if one[:1] == "{"]
        loud = Counter(one["event"] for one in lines if one.get("level") in ("warning", "error"))
        is_clean = not any(map(BUGS.search, loud)) and not any("Traceback" in text for text in texts)
        check(f"the logs show no bug; their warnings: {dict(loud)}", is_clean)


class Nodes(Site):
    """Processes of their own, each in its own zone."""

    def __init__(self, stage: Stage, count: int, rebuild_after_s: float) -> None:
        self.cluster = WatchedCluster(stage.path, count, room=0, has_s3=True, **sections(rebuild_after_s))
        super().__init__(stage, self.cluster.names)

    @property
    def url(self) -> str:
        return self.cluster.url(self._asked[0])

    @property
    def s3_urls(self) -> list[str]:
        return list(map(self.cluster.s3_url, self._asked))

    @property
    def peer_ports(self) -> list[int]:
        return list(map(self.cluster.peer_port, self.names))

    @property
    def _asked(self) -> list[str]:
        return [name for name in self.names if name not in self.avoided]

    async def start(self) -> None:
        await self.cluster.start()

    async def stop(self) -> None:
        await self.cluster.stop()

    async def lose(self, name: str) -> None:
        await self.cluster.kill(name)

    async def bring_back(self, name: str) -> None:
        await self.cluster.launch(name)


class Box(Site):
    """One `dynafs serve` on several file systems. Each is mounted twice, so that its contents outlast an unmount."""

    def __init__(self, stage: Stage, rebuild_after_s: float, disks: int = 4) -> None:
        super().__init__(stage, [f"box-{number}" for number in range(1, disks + 1)])
        self._machine: Any = Machine(stage.path, "box")
        #: {node: its own address, beside the shared one}
        self.node_urls = {
            name: f"http://127.0.0.1:{self._machine.port + number}" for number, name in enumerate(self.names, 1)
        }
        self._watch = StatusWatch(lambda: self.node_urls, lambda: self.token)
        self.token = self._machine.token
        for name in ("CLUSTER_PARTITIONS", "TIMEOUTS_PING_TIMEOUT_S"):
            del self._machine.variables[f"DYNAFS_{name}"]
        for section, values in sections(rebuild_after_s).items():
            self._machine.variables |= {f"DYNAFS_{section}_{name}".upper(): str(one) for name, one in values.items()}

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self._machine.port}"

    @property
    def s3_urls(self) -> list[str]:
        return [f"http://127.0.0.1:{self._machine.s3_port}"]

    @property
    def peer_ports(self) -> list[int]:
        return [self._machine.peer_port + number for number in range(len(self.names))]

    async def start(self) -> None:
        await self._machine.start([self._insert(name, name) for name in self.names])
        self._watch.start()

    async def stop(self) -> None:
        try:
            await self._watch.finish()
        finally:
            await self._machine.stop()

    async def lose(self, name: str) -> None:
        exits = len(self._machine.events("machine.node_exited", node=name))
        run("umount", "--lazy", str(self.stage.path / name))
        self.stage.mounts.remove(self.stage.path / name)
        await self._machine.logged("machine.node_exited", exits + 1, node=name)

    async def bring_back(self, name: str) -> None:
        self._insert(name, name)

    async def replace(self, name: str) -> None:
        """Give a lost node an empty disk."""
        await self._machine.ok("machine", "init-disk", self._insert("spare", name))

    def _insert(self, disk: str, name: str) -> Path:
        medium = self.stage.path / "media" / disk
        if not medium.exists():
            self.stage.mount(medium, "-t", "tmpfs", "-o", "size=1g,mode=700", "dynafs-test")
        self.stage.mount(self.stage.path / name, "--bind", str(medium))
        return self.stage.path / name
