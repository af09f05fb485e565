"""Builds the wheel, and tests it as a user installs it."""

import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tools.release import trial
from tools.release.artifacts import Artifacts, begin_test, own_architecture, record_test
from tools.release.commands import output, run


def build(artifacts: Artifacts) -> None:
    """Build the wheel of the checkout."""
    run(sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", artifacts.folder)


def test(artifacts: Artifacts) -> None:
    """Install the wheel in a new environment, and try a node of it."""
    architecture = own_architecture()
    begin_test(artifacts.wheel, architecture)
    with tempfile.TemporaryDirectory() as name:
        work = Path(name)
        programs = work / "environment/bin"
        run(sys.executable, "-m", "venv", programs.parent)
        # Without the lock file: users get the newest dependencies that the wheel allows.
        run(programs / "pip", "install", "--quiet", "--disable-pip-version-check", f"{artifacts.wheel}[s3,mirror]")
        trial.require_version(output(programs / "dynafs", "--version", cwd=work), artifacts.version)
        trial.store_and_read(lambda: running_node(programs / "dynafs", work))
    record_test(artifacts.wheel, architecture)


@contextmanager
def running_node(program: Path, work: Path) -> Iterator[str]:
    """Run a node with its data below `work`; yield the URL of its S3 API."""
    http, s3, peers, gossip = _free_ports(4)
    settings = (
        f"http.listen=127.0.0.1:{http}",
        f"s3.listen=127.0.0.1:{s3}",
        f"node.listen=127.0.0.1:{peers}",
        f"node.gossip_port={gossip}",
    )
    # PYTHONPATH could put the checkout in place of the wheel.
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("DYNAFS_", "PYTHON"))}
    environment = inherited | {"DYNAFS_ACCESS_KEY_ID": trial.KEY_ID, "DYNAFS_SECRET_ACCESS_KEY": trial.SECRET}
    command = [str(program), "serve", "--data", str(work / "data"), *(f"--set={setting}" for setting in settings)]
    with subprocess.Popen(command, cwd=work, env=environment) as node:
        try:
            yield f"http://127.0.0.1:{s3}"
        finally:
            node.terminate()


def _free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]
