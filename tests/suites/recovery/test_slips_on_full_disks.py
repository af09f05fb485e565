"""A full disk does not keep a node from preserving its index, or from going back to it."""

import os
import shutil
import subprocess
from contextlib import suppress

import pytest

from dynafs.errors import StoreRefused
from tests.support.local_cluster import LocalCluster
from tests.support.recovery.slips import FILES, LATER, crash, swap
from tests.support.stored_files import read_back, store


@pytest.fixture
async def cluster(tmp_path):
    """Return a node on ext4, where even an empty folder needs space."""
    script = "mkdir disk && mkfs.ext4 -q -b 4096 -m 0 -O ^has_journal image 48m && mount -o loop,nodelalloc image disk"
    if subprocess.run(["sh", "-c", script], cwd=tmp_path, capture_output=True, check=False).returncode:
        pytest.skip("needs the right to mount a loop device")
    made = LocalCluster(tmp_path / "disk", count=1, n=1, r=1, w=1)
    yield made
    await made.stop()
    subprocess.run(["umount", "--lazy", made.path], check=True)


def fill(disk):
    """Take every free block. A large write would leave some."""
    with suppress(OSError), (disk / "other").open("ab", buffering=0) as file:
        while True:
            file.write(bytes(4096))
    assert os.statvfs(disk).f_bavail == 0


@pytest.mark.parametrize("slip", ["foreign", "missing"])
async def test_own_logs_return(cluster, slip):
    data, twin = cluster.path / "n1", cluster.path / "twin"
    await cluster.start()
    await cluster.stop()
    origin = data.rename(cluster.path / "origin")
    for copy in (data, twin):
        shutil.copytree(origin, copy)
    for files in (FILES, LATER):
        await cluster.start()
        await store(cluster, files)
        await crash(cluster)
        swap(data, twin)
    logs = {log: log.rename(cluster.path / log.name) for log in list(data.glob("index/*.log"))}
    if slip == "foreign":
        shutil.copy(max(twin.glob("index/*.log")), max(logs))
    fill(cluster.path)
    with suppress(StoreRefused):
        await cluster.launch("n1")
    await cluster.stop()
    for log, away in logs.items():
        away.rename(log)
    fill(cluster.path)
    await cluster.launch("n1")
    await read_back(cluster, FILES)
