"""A file system for the failing node, which can be frozen and always thaws again.

A process that waits for a frozen file system cannot even be killed. So the benchmark freezes nothing itself: it asks a
process outside its namespaces and its session, which thaws the file system on time even if the benchmark has died.
"""

import asyncio
import ctypes
import os
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import NamedTemporaryFile, TemporaryDirectory

from tools.bench.deployed.programs import run
from tools.bench.minio_cluster import enter_namespaces
from tools.bench.peers.results import CaseFailed

CLONE_NEWNS = 0x20000
#: Inside the namespaces, this variable has the descriptor of the socket to the freezer.
_FREEZER_FD = "DYNAFS_BENCH_FREEZER_FD"
_FREEZER = """
trap '' HUP INT TERM
while read -r seconds && fsfreeze --freeze "$1"; do
    sleep "$seconds"
    fsfreeze --unfreeze "$1"
    echo 2> /dev/null
done
"""


class Disk:
    """The file system, as the benchmark sees it inside its namespaces."""

    def __init__(self, mount_point: Path, freezer: socket.socket) -> None:
        self._mount_point = mount_point
        self._freezer = freezer
        freezer.settimeout(0)

    @contextmanager
    def holding(self, folder: Path) -> Iterator[None]:
        """Create a folder whose contents are on this file system during the block."""
        folder.mkdir(parents=True)
        with TemporaryDirectory(dir=self._mount_point) as source:
            _run("mount", "--bind", source, folder)
            try:
                yield
            finally:
                _run("umount", "--lazy", folder)

    async def hang(self, duration_s: float) -> None:
        """Block all writes, and return when they go on. Raises CaseFailed."""
        self._freezer.send(f"{duration_s}\n".encode())
        if not await asyncio.get_running_loop().sock_recv(self._freezer, 1):
            raise CaseFailed("the file system could not be frozen")


def enter_namespaces_with_disk(data: Path) -> Disk:
    """Mount the file system in the data folder, and restart this script in its namespaces. Needs root."""
    mount_point = data.resolve() / "failing-disk"
    if _FREEZER_FD not in os.environ:
        try:
            _mount_privately(mount_point)
        except (CaseFailed, OSError) as error:
            sys.exit(f"the disk faults need root, mkfs.ext4 and a loop device; choose others with --faults: {error}")
        ours, theirs = socket.socketpair()
        with theirs:
            command = ["sh", "-c", _FREEZER, "freezer", str(mount_point)]
            subprocess.Popen(command, stdin=theirs.fileno(), stdout=theirs.fileno(), start_new_session=True)
        os.environ[_FREEZER_FD] = str(ours.fileno())
        enter_namespaces(pass_fds=[ours.fileno()])
    return Disk(mount_point, socket.socket(fileno=int(os.environ[_FREEZER_FD])))


def _mount_privately(mount_point: Path) -> None:
    """Mount a new file system that only this process and its children see, and that vanishes with the last of them."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS):
        raise OSError(os.strerror(ctypes.get_errno()))
    _run("mount", "--make-rprivate", "/")
    mount_point.mkdir(parents=True, exist_ok=True)
    with NamedTemporaryFile(dir=mount_point.parent) as image:
        # The size of a node's disk decides its share of the data. The image is sparse.
        image.truncate(shutil.disk_usage(mount_point).total)
        _run("mkfs.ext4", "-q", "-E", "lazy_itable_init=1,lazy_journal_init=1", image.name)
        _run("mount", "-o", "loop,noinit_itable", image.name, mount_point)


def _run(*words: str | Path) -> None:
    run([str(word) for word in words], os.environ, Path.cwd())
