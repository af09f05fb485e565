"""The systems under test: how to start and stop them, their URLs and processes."""

import json
import os
import shutil
import subprocess
import sys
import time
import urllib.error
import urllib.request
from pathlib import Path
from typing import Protocol

from dynafs.cli.nodes.dev_settings import PEER_PORT_OFFSET, S3_PORT_OFFSET
from tests.support.ports import free_port
from tools.bench.cases import Case
from tools.bench.s3_requests import Signer
from tools.clients.installation import Missing, install_from_conda

READY_TIMEOUT_S = 60
#: Offset of SeaweedFS's gRPC ports from its HTTP ports.
GRPC_OFFSET = 100


def wait_for(url: str) -> None:
    """Wait until a URL returns any response but that of a server which is not ready."""
    deadline = time.monotonic() + READY_TIMEOUT_S
    while True:
        try:
            with urllib.request.urlopen(url, timeout=2):
                return
        except OSError as error:
            if isinstance(error, urllib.error.HTTPError) and error.code != 503:
                return
            if time.monotonic() > deadline:
                sys.exit(f"{url} did not answer within {READY_TIMEOUT_S} s")
            time.sleep(0.2)


def conda_program(command: str, package: str, folder_name: str = "") -> str:
    """Return the path of a command; if it is missing, install its package into a folder of this environment."""
    folder = Path(sys.prefix) / (folder_name or command)
    if found := shutil.which(command) or shutil.which(folder / "bin" / command):
        return str(found)
    print(f"installing {package} from conda-forge", file=sys.stderr)
    try:
        return str(install_from_conda(folder, package) / command)
    except Missing as error:
        sys.exit(str(error))


class Target(Protocol):
    """A running system. prefix: of the names of a case's files. is_numbered: whether these names are numbers. signer:
    of requests, None if they need no signature."""

    name: str
    urls: list[str]
    is_numbered: bool
    signer: Signer | None

    def start(self) -> None: ...

    def prefix(self, case: Case) -> str: ...

    def processes(self) -> dict[str, int]: ...

    def stop(self) -> None: ...


class Dynafs:
    """A dynafs cluster with the code of one checkout. Requests go to all nodes in turn, large files to the first."""

    is_numbered = False
    signer: Signer | None = None

    def __init__(self, work: Path, nodes: int = 3, source: Path | None = None, name: str = "dynafs") -> None:
        """source: the checkout whose code to run; default: the installed package."""
        self.name, self.work, self._nodes, self._source = name, work, nodes, source
        self._process: subprocess.Popen[str] | None = None
        self._pids: dict[str, int] = {}
        self.urls: list[str] = []

    def start(self) -> None:
        numbers = range(1, self._nodes + 1)
        above = [offset + number for offset in (PEER_PORT_OFFSET, S3_PORT_OFFSET - 1) for number in numbers]
        port = free_port(self._nodes, above)
        command = [sys.executable, "-m", "dynafs", "dev", "--nodes", str(self._nodes), "--port", str(port)]
        environment = {**os.environ, "PYTHONPATH": str(self._source)} if self._source else None
        self._process = subprocess.Popen(
            [*command, "--data", self.work], stdout=subprocess.PIPE, text=True, env=environment, cwd=self._source
        )
        self.urls = []
        for line in self._process.stdout:
            words = line.split()
            if "pid" in words:
                self._pids[words[0]] = int(words[words.index("pid") + 1])
                self.urls.append(words[1])
            if line.startswith("cluster ready"):
                return
        sys.exit(f"the cluster {self.name} did not start")

    def prefix(self, case: Case) -> str:
        return f"/v1/files/bench-{case.kind}/"

    def processes(self) -> dict[str, int]:
        return self._pids

    def stop(self) -> None:
        if self._process is not None:
            self._process.terminate()
            self._process.wait()


class SeaweedFS:
    """Master, three volume servers, filer; replication 002 (two more copies). It does not fsync by default."""

    name = "seaweedfs"
    is_numbered, signer = False, None

    def __init__(self, work: Path) -> None:
        self._work, self.urls = work, list[str]()
        self._running: dict[str, subprocess.Popen[bytes]] = {}
        self._s3_url, self.master = "", 0

    def weed(self) -> Path:
        """Return the path of the weed command; install it if it is missing."""
        return Path(conda_program("weed", "seaweedfs", "seaweedfs"))

    def _run(self, name: str, *arguments: str) -> None:
        folder = self._work / name
        folder.mkdir(parents=True)
        log = (self._work / f"{name}.log").open("wb")
        command = [str(self.weed()), "-logtostderr=true", *arguments]
        self._running[name] = subprocess.Popen(command, cwd=folder, stdout=log, stderr=log)

    def start(self) -> None:
        base = free_port(5, range(GRPC_OFFSET, GRPC_OFFSET + 5))
        self.master, filer = base, base + 4
        where = "-ip=127.0.0.1"
        self._run("master", "master", where, f"-port={self.master}", "-mdir=.", "-defaultReplication=002",
                  "-volumeSizeLimitMB=1024", f"-port.grpc={base + GRPC_OFFSET}")  # fmt: skip
        wait_for(f"http://127.0.0.1:{self.master}/cluster/status")
        for i in (1, 2, 3):
            self._run(f"volume{i}", "volume", where, f"-port={base + i}", "-dir=.", "-max=30",
                      f"-mserver=127.0.0.1:{self.master}.{base + GRPC_OFFSET}",
                      f"-port.grpc={base + GRPC_OFFSET + i}")  # fmt: skip
            wait_for(f"http://127.0.0.1:{base + i}/status")
        self._run("filer", "filer", where, f"-port={filer}", f"-master=127.0.0.1:{self.master}.{base + GRPC_OFFSET}",
                  "-defaultReplicaPlacement=002", f"-port.grpc={base + GRPC_OFFSET + 4}")  # fmt: skip
        self.urls = [f"http://127.0.0.1:{filer}"]
        wait_for(self.urls[0] + "/")
        self._wait_writable()
        self._sync_below("/fsync")

    def start_s3(self, key_id: str, secret: str) -> str:
        """Start the S3 gateway with this key, unless it runs; return its URL."""
        if not self._s3_url:
            config, port, filer = self._work / "s3.json", free_port(1, [GRPC_OFFSET]), self.master + 4
            credentials = [{"accessKey": key_id, "secretKey": secret}]
            identity = {"name": key_id, "credentials": credentials, "actions": ["Admin", "Read", "Write", "List"]}
            config.write_text(json.dumps({"identities": [identity]}))
            self._run("s3", "s3", f"-port={port}", f"-port.grpc={port + GRPC_OFFSET}", f"-config={config}",
                      f"-filer=127.0.0.1:{filer}.{filer + GRPC_OFFSET}")  # fmt: skip
            self._s3_url = f"http://127.0.0.1:{port}"
            wait_for(self._s3_url)
        return self._s3_url

    def _sync_below(self, folder: str) -> None:
        """Configure a folder whose files are synced before they are acknowledged."""
        command_text = f"fs.configure -locationPrefix={folder}/ -fsync=true -replication=002 -apply\nexit\n"
        command = [self.weed(), "shell", f"-master=127.0.0.1:{self.master}.{self.master + GRPC_OFFSET}"]
        subprocess.run(command, input=command_text, text=True, check=True, capture_output=True, timeout=60)

    def _wait_writable(self) -> None:
        deadline = time.monotonic() + READY_TIMEOUT_S
        while True:
            # Larger than the files that the filer stores itself, so that volumes must be up.
            request = urllib.request.Request(self.urls[0] + "/warmup/file", data=b"x" * 100_000, method="PUT")
            try:
                with urllib.request.urlopen(request, timeout=10):
                    return
            except OSError:
                if time.monotonic() > deadline:
                    sys.exit(f"SeaweedFS did not take a write; see {self._work}/*.log")
                time.sleep(0.5)

    def prefix(self, case: Case) -> str:
        return f"/bench-{case.kind}/"

    def processes(self) -> dict[str, int]:
        return {name: process.pid for name, process in self._running.items()}

    def stop(self) -> None:
        for process in self._running.values():
            process.terminate()
        for process in self._running.values():
            try:
                process.wait(timeout=5)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()


class SyncedSeaweedFS:
    """The same cluster, in a folder whose files are synced before they are acknowledged, as dynafs does."""

    name = "seaweedfs-fsync"
    is_numbered, signer = False, None

    def __init__(self, cluster: SeaweedFS) -> None:
        self._cluster, self.urls = cluster, list[str]()

    def start(self) -> None:
        self.urls = self._cluster.urls

    def prefix(self, case: Case) -> str:
        return f"/fsync/bench-{case.kind}/"

    def processes(self) -> dict[str, int]:
        return self._cluster.processes()

    def stop(self) -> None:
        return


class SeaweedVolumes:
    """The same cluster without its filer: requests go directly to a volume server, by file ids that were assigned
    before.

    There are no names, no directories and no fsync.
    """

    name = "seaweedfs-volumes"
    is_numbered, signer = True, None

    def __init__(self, cluster: SeaweedFS) -> None:
        self._cluster, self.urls = cluster, list[str]()
        self._assigned: dict[str, str] = {}

    def start(self) -> None:
        self.urls = [f"http://{self._assign()[1]}"]

    def _assign(self) -> tuple[str, str]:
        url = f"http://127.0.0.1:{self._cluster.master}/dir/assign?count=10000000"
        # Some versions refuse while they make new volumes.
        wait_for(url)
        with urllib.request.urlopen(url) as answer:
            assigned = json.load(answer)
        return assigned["fid"], assigned["url"]

    def prefix(self, case: Case) -> str:
        """Return a file id of the volume server; _1, _2, … after it are further ids."""
        while case.kind not in self._assigned:
            fid, host = self._assign()
            if f"http://{host}" == self.urls[0]:
                self._assigned[case.kind] = fid
        return f"/{self._assigned[case.kind]}_"

    def processes(self) -> dict[str, int]:
        return self._cluster.processes()

    def stop(self) -> None:
        return
