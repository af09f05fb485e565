"""One node of each system, as its own README starts it. Some use fixed ports, and so need a network namespace."""

import asyncio
import json
import os
import subprocess
from abc import abstractmethod
from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.support.ports import free_port
from tools.bench import garage_cluster, minio_cluster
from tools.bench.machine import children_of
from tools.bench.peers.results import CaseFailed
from tools.bench.peers.stores import Build, Store, Systems
from tools.bench.programs import READY_TIMEOUT_S, conda_program
from tools.bench.s3_requests import Signer

#: A node gets the clients of all three nodes of a cluster, and so the same number of connections in total.
CLIENTS = 3
#: Before --port-offset.
DYNAFS_S3_PORT = 8480
SEAWEEDFS_PORTS = [
    f"{server}.{port}" for server in ("s3", "master", "volume", "filer", "admin") for port in ("port", "port.grpc")
]
STOP_S_MAX = 30


def seaweedfs_program() -> str:
    """Return the path of SeaweedFS, which is installed if it is missing."""
    return conda_program("weed", "seaweedfs")


class SingleNode(Store):
    """A store with one address, which `urls` has once for each client."""

    has_one_address = True

    def __init__(self, name: str, folder: Path, url: str, signer: Signer) -> None:
        super().__init__(name, folder, [url] * CLIENTS, signer)

    async def lose_last_node(self) -> None:
        raise CaseFailed("this case needs a cluster")


class OneCommand(SingleNode):
    """A store that one command runs in the foreground."""

    _process: subprocess.Popen[bytes] | None = None

    @abstractmethod
    def command(self) -> tuple[Sequence[str], Mapping[str, str]]:
        """Return the words and the environment."""

    @property
    def data(self) -> Path:
        return self.folder / "data"

    async def start(self) -> None:
        self._launch()

    def _launch(self) -> None:
        self.data.mkdir(parents=True)
        words, environment = self.command()
        with (self.folder / "log").open("ab") as log:
            self._process = subprocess.Popen(words, env=environment, cwd=self.folder, stdout=log, stderr=log)

    def raise_if_ended(self) -> None:
        if self._process and self._process.poll() is not None:
            raise CaseFailed(f"{self.name} ended: {(self.folder / 'log').read_text()[-1000:]}")

    async def stop(self) -> None:
        if self._process:
            self._process.kill()
            self._process.wait()

    def pids(self) -> list[int]:
        return [self._process.pid] if self._process else []


class SingleDynafs(OneCommand):
    """`dynafs serve --data DIRECTORY`, with the key that `dynafs credentials` prints."""

    def __init__(self, name: str, folder: Path, build: Build, port_offset: int) -> None:
        self._build = build
        self._children: list[int] = []
        self._offset = port_offset
        url = f"{'https' if build.has_tls else 'http'}://127.0.0.1:{DYNAFS_S3_PORT + self._offset}"
        super().__init__(name, folder, url, Signer("", ""))

    def _dynafs(self, *words: str) -> tuple[list[str], dict[str, str]]:
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("DYNAFS_", "AWS_"))}
        command = [self._build.python, "-P", "-m", "dynafs", *words, "--data", str(self.data)]
        return command, environment | {"PYTHONPATH": str(self._build.source)}

    def command(self) -> tuple[Sequence[str], Mapping[str, str]]:
        options = ["--port-offset", str(self._offset)]
        if self._build.nodes_per_disk > 1:
            options += ["--nodes-per-disk", str(self._build.nodes_per_disk)]
        if self._build.has_tls:
            options += ["--set", "http.tls_auto=true"]
        return self._dynafs("serve", *options)

    async def start(self) -> None:
        await super().start()
        async with asyncio.timeout(READY_TIMEOUT_S):
            while "AWS_ACCESS_KEY_ID" not in (variables := await asyncio.to_thread(self._credentials)):
                self.raise_if_ended()
                await asyncio.sleep(0.5)
        self.signer = self.signer._replace(
            key_id=variables["AWS_ACCESS_KEY_ID"], secret=variables["AWS_SECRET_ACCESS_KEY"]
        )

    def _credentials(self) -> dict[str, str]:
        words, environment = self._dynafs("credentials", "--json")
        done = subprocess.run(words, env=environment, capture_output=True, check=False)
        return {} if done.returncode else dict(json.loads(done.stdout))

    async def stop(self) -> None:
        """Let a supervisor stop its nodes, which would outlive it if it were killed."""
        if self._process:
            self._process.terminate()
            try:
                await asyncio.to_thread(self._process.wait, STOP_S_MAX)
            finally:
                await super().stop()

    def pids(self) -> list[int]:
        return sorted({*super().pids(), *self.loop_pids()})

    def loop_pids(self) -> list[int]:
        if self._build.nodes_per_disk == 1:
            return super().pids()
        if len(self._children) < self._build.nodes_per_disk:
            self._children = children_of(*super().pids())
        return self._children


class SingleMinIO(OneCommand):
    """`minio server DIRECTORY`: one drive, without parity."""

    def __init__(self, name: str, folder: Path) -> None:
        self._address = f"127.0.0.1:{minio_cluster.PORTS[0]}"
        super().__init__(name, folder, f"http://{self._address}", minio_cluster.SIGNER)

    def command(self) -> tuple[Sequence[str], Mapping[str, str]]:
        words = [minio_cluster.server_program(), "server", "--address", self._address, str(self.data)]
        return words, minio_cluster.environment(self.folder)


class SeaweedFSCommand:
    """`weed mini`: master, volume server, filer and S3 gateway in one process."""

    def __init__(self) -> None:
        # It names sockets in /tmp after its ports, so on its default ones it would replace those of another server.
        first = free_port(len(SEAWEEDFS_PORTS))
        self._ports = {option: first + number for number, option in enumerate(SEAWEEDFS_PORTS)}
        self.s3_port = self._ports["s3.port"]

    def arguments(self, data: Path) -> list[str]:
        options = {
            "dir": data,
            "ip": "127.0.0.1",
            "ip.bind": "127.0.0.1",
            **self._ports,
            "master.telemetry": "false",
            # A run writes several GiB, which would fill one default volume after another.
            "master.volumeSizeLimitMB": 4096,
        }
        return ["mini", *(f"-{name}={value}" for name, value in options.items())]

    def remove_sockets(self) -> None:
        for port in self._ports.values():
            for path in Path("/tmp").glob(f"seaweedfs-*-{port}.sock"):
                path.unlink()


class SingleSeaweedFS(OneCommand):
    """SeaweedFS, which does not sync each write."""

    def __init__(self, name: str, folder: Path) -> None:
        signer, self._command = Signer("bench", "a-secret-for-benchmarks-only"), SeaweedFSCommand()
        super().__init__(name, folder, f"http://127.0.0.1:{self._command.s3_port}", signer)

    async def stop(self) -> None:
        await super().stop()
        self._command.remove_sockets()

    def command(self) -> tuple[Sequence[str], Mapping[str, str]]:
        key = {"AWS_ACCESS_KEY_ID": self.signer.key_id, "AWS_SECRET_ACCESS_KEY": self.signer.secret}
        return [seaweedfs_program(), *self._command.arguments(self.data)], {"HOME": str(self.folder), **key}


class SingleGarage(SingleNode):
    """Garage with a replication factor of 1."""

    def __init__(self, name: str, folder: Path) -> None:
        self._garage = garage_cluster.Garage(folder, is_synced=name == "garage-fsync", nodes=1)
        super().__init__(name, folder, self._garage.urls[0], garage_cluster.SIGNER)

    async def start(self) -> None:
        self._garage.start()

    async def stop(self) -> None:
        self._garage.stop()

    def pids(self) -> list[int]:
        return list(self._garage.processes().values())


class SingleNodes(Systems):
    """The systems of a run with --one."""

    def _port_offset(self, name: str) -> int:
        """Offsets are as small as can be, because 0.3.0 takes none above 99."""
        earlier = list(self.sources.values())[: list(self.sources).index(name)]
        return sum(build.nodes_per_disk + 1 for build in earlier)

    def any(self, name: str) -> Store:
        if name in self.sources:
            return SingleDynafs(name, self._new_folder(), self.sources[name], self._port_offset(name))
        if name == "minio":
            return SingleMinIO(name, self._new_folder())
        if name == "seaweedfs":
            return SingleSeaweedFS(name, self._new_folder())
        return SingleGarage(name, self._new_folder())
