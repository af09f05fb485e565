"""Three MinIO nodes to compare with. They store two data shards and one parity shard of each file."""

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from tools.bench.programs import Place, conda_program, wait_for
from tools.bench.s3_requests import BUCKET, Signer
from tools.stress.setup.hosts import ISOLATED, SUBNET

#: In a container MinIO rejects 127.0.0.0/8 for its peers, so the namespace's loopback device gets a second address.
PEER_ADDRESS = f"{SUBNET}.1"
LOOPBACK_SETUP = f"ip link set lo up && ip address add {PEER_ADDRESS}/32 dev lo"
PORTS = (9000, 9001, 9002)
SIGNER = Signer("bench", "a-secret-for-benchmarks-only")
#: Set inside the namespaces.
_IS_ISOLATED = "DYNAFS_BENCH_IS_ISOLATED"


def isolate() -> None:
    """Install MinIO if it is missing, then `enter_namespaces`."""
    server_program()
    enter_namespaces()


def enter_namespaces(pass_fds: Sequence[int] = ()) -> None:
    """Restart this script in namespaces that have only a loopback device.

    Call it before starting anything. Needs ip, unshare and permission to create user namespaces.
    """
    if _IS_ISOLATED not in os.environ:
        setup = f'{LOOPBACK_SETUP} && exec "$@"'
        command = [*ISOLATED, "sh", "-c", setup, "-", sys.executable, *sys.orig_argv[1:]]
        # Ctrl-C also reaches the script, which needs time to remove its data.
        signal.signal(signal.SIGINT, lambda *_: None)
        sys.exit(subprocess.call(command, env={**os.environ, _IS_ISOLATED: "1"}, pass_fds=pass_fds))


def server_program() -> str:
    """Return the path of MinIO, which is installed if it is missing."""
    return conda_program("minio", "minio-server")


def environment(home: Path) -> dict[str, str]:
    """Return the variables of a server."""
    return {
        "HOME": str(home),
        "MINIO_ROOT_USER": SIGNER.key_id,
        "MINIO_ROOT_PASSWORD": SIGNER.secret,
        "MINIO_UPDATE": "off",
        "MINIO_BROWSER": "off",
        "MINIO_CI_CD": "1",  # allows drives on the root file system
    }


class MinIO:
    """A cluster without buckets. It starts only in namespaces: after `isolate` or `LOOPBACK_SETUP`, or at places."""

    def __init__(self, work: Path, places: Sequence[Place] = ()) -> None:
        self._work = work
        self._places = dict(zip(PORTS, places or [Place(PEER_ADDRESS)] * len(PORTS), strict=True))
        self._running: dict[str, subprocess.Popen[bytes]] = {}
        self.urls = [f"http://{self._places[port].address if places else '127.0.0.1'}:{port}" for port in PORTS]

    def start(self) -> None:
        self._work.mkdir(parents=True, exist_ok=True)
        self.restart()
        for url in self.urls:
            wait_for(f"{url}/minio/health/cluster")

    def restart(self) -> None:
        """Start the stopped nodes, without waiting for them."""
        for port in PORTS:
            self._launch(port)

    def _launch(self, port: int) -> None:
        drives = [f"http://{self._places[one].address}:{one}{self._work.absolute()}/{one}" for one in PORTS]
        command = [*self._places[port].enter, server_program(), "server", "--address", f":{port}", *drives]
        with (self._work / f"{port}.log").open("ab") as log:
            self._running[str(port)] = subprocess.Popen(command, env=environment(self._work), stdout=log, stderr=log)

    def home(self, node: int) -> Path:
        """Return the folder with all that a node stores."""
        return self._work / str(PORTS[node])

    def contents(self, node: int) -> Path:
        """Return the folder with a node's shards."""
        return self.home(node) / BUCKET

    @property
    def last_contents(self) -> Path:
        """The folder with the last node's shards."""
        return self.contents(-1)

    def wipe_last(self) -> None:
        """Kill the last node and empty its drive."""
        process = self._running.pop(str(PORTS[-1]))
        process.kill()
        process.wait()
        shutil.rmtree(self.last_contents.parent)

    def repair_last(self) -> None:
        """Start the wiped node, which heals its drive unasked."""
        self._launch(PORTS[-1])

    def processes(self) -> dict[str, int]:
        return {name: process.pid for name, process in self._running.items()}

    def stop(self) -> None:
        for process in self._running.values():
            process.kill()
            process.wait()
