"""Garage nodes to compare with, usually three. They store up to three copies, compressed with zstd."""

import secrets
import shutil
import subprocess
from collections.abc import Sequence
from itertools import combinations
from pathlib import Path

from tests.support.ports import free_port
from tools.bench.programs import Place, conda_program, wait_for_command
from tools.bench.s3_requests import REGION, Signer

#: Garage accepts only keys of this form.
SIGNER = Signer("GK" + "be" * 12, "be" * 32)
VARIABLES = {"RUST_LOG": "warn"}
#: Repair at full speed. By default one worker repairs, and rests for two thirds of the time.
FAST_REPAIR = {"resync-tranquility": "0", "resync-worker-count": "8"}


def server_program() -> str:
    """Return the path of Garage, which is installed if it is missing."""
    return conda_program("garage", "garage")


class Garage:
    """A cluster with a key that may create buckets."""

    def __init__(self, work: Path, *, is_synced: bool, places: Sequence[Place] = (), nodes: int = 3) -> None:
        """is_synced: whether writes are synced before they are acknowledged, which is not Garage's default. places: of
        the nodes, if not here; each has its URL there."""
        self._nodes = range(nodes)
        self._places = places or [Place("127.0.0.1")] * nodes
        self._work, self._is_synced, self._program = work.absolute(), is_synced, server_program()
        self._port = free_port(2 * nodes)
        self._running: dict[int, subprocess.Popen[bytes]] = {}
        self.ports = [self._port + node for node in self._nodes]
        self.urls = [f"http://127.0.0.1:{port}" for port in self.ports]

    def start(self) -> None:
        self.write_settings()
        for node in self._nodes:
            self._launch(node)
        self.form()

    def write_settings(self) -> None:
        self._work.mkdir(parents=True, exist_ok=True)
        secret = secrets.token_hex(32)
        for node in self._nodes:
            self._config(node).write_text(self._settings(node, secret))

    def form(self) -> None:
        """Make a cluster of the running nodes, and create the key."""
        for node, address in enumerate(self._connect()):
            self._order(0, "layout", "assign", "--zone", f"z{node}", "--capacity", "100G", address.partition("@")[0])
        self._order(0, "layout", "apply", "--version", "1")
        self._order(0, "key", "import", "--yes", SIGNER.key_id, SIGNER.secret)
        self._order(0, "key", "allow", "--create-bucket", SIGNER.key_id)

    def restart(self) -> list[str]:
        """Start the stopped nodes and connect them; return their addresses."""
        for node in self._nodes:
            self._launch(node)
        return self._connect()

    def _connect(self) -> list[str]:
        addresses = [self._order(node, "node", "id", "--quiet") for node in self._nodes]
        for node, other in combinations(self._nodes, 2):
            self._order(node, "node", "connect", addresses[other])
        return addresses

    def _config(self, node: int) -> Path:
        return self._work / f"{node}.toml"

    def _settings(self, node: int, secret: str) -> str:
        rpc = f"{self._places[node].address}:{self._port + len(self._nodes) + node}"
        is_synced = str(self._is_synced).lower()
        return (
            f'metadata_dir = "{self.home(node)}/metadata"\ndata_dir = "{self.contents(node)}"\n'
            f"replication_factor = {min(len(self._nodes), 3)}\n"
            f"metadata_fsync = {is_synced}\ndata_fsync = {is_synced}\n"
            f'rpc_bind_addr = "{rpc}"\nrpc_public_addr = "{rpc}"\nrpc_secret = "{secret}"\n'
            f'[s3_api]\ns3_region = "{REGION}"\napi_bind_addr = "127.0.0.1:{self._port + node}"\n'
        )

    def command(self, node: int, *words: str) -> list[str]:
        return [*self._places[node].enter, self._program, "--config", str(self._config(node)), *words]

    def _launch(self, node: int) -> None:
        command = self.command(node, "server")
        with (self._work / f"{node}.log").open("ab") as log:
            self._running[node] = subprocess.Popen(command, env=VARIABLES, stdout=log, stderr=log)

    def _order(self, node: int, *words: str) -> str:
        """Run a command at a node, again until the node is ready for it; return its output."""
        return wait_for_command(*self.command(node, *words))

    def home(self, node: int) -> Path:
        """Return the folder with all that a node stores."""
        return self._work / str(node)

    def contents(self, node: int) -> Path:
        """Return the folder with a node's blocks."""
        return self.home(node) / "data"

    @property
    def last_contents(self) -> Path:
        """The folder with the last node's blocks."""
        return self.contents(self._nodes[-1])

    def wipe_last(self) -> None:
        """Kill the last node and remove its blocks. It keeps its metadata, so it has less to repair than the others."""
        process = self._running.pop(self._nodes[-1])
        process.kill()
        process.wait()
        for folder in filter(Path.is_dir, list(self.last_contents.iterdir())):
            shutil.rmtree(folder)

    def repair_last(self) -> None:
        """Start the wiped node and order it to fetch its blocks."""
        self._launch(self._nodes[-1])
        # A block that it fails to fetch is not tried again for a minute.
        for other in self._nodes[:-1]:
            self._order(self._nodes[-1], "node", "connect", self._order(other, "node", "id", "--quiet"))
        for variable, value in FAST_REPAIR.items():
            self._order(self._nodes[-1], "worker", "set", variable, value)
        self._order(self._nodes[-1], "repair", "--yes", "blocks")

    def processes(self) -> dict[str, int]:
        return {str(node): process.pid for node, process in self._running.items()}

    def stop(self) -> None:
        for process in self._running.values():
            process.kill()
            process.wait()
