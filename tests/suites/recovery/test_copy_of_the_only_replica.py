"""With one replica on several nodes, the copy of a crashed node raises an alarm only if it is outdated."""

import re
import shutil

import pytest

from tests.support.lost_nodes import wait_for
from tests.support.processes import PatientCluster
from tests.support.recovery.lost_files import FILES
from tests.support.recovery.snapshots import move
from tests.support.stored_files import store


@pytest.mark.parametrize("is_outdated", [False, True])
async def test_only_an_outdated_copy_raises_the_alarm(tmp_path, is_outdated):
    cluster = PatientCluster(tmp_path, 2)
    for config in cluster.configs.values():
        config.write_text(re.sub(r"(?m)^([nrw]) = \d+", r"\1 = 1", config.read_text()))
    try:
        await cluster.start()
        data = cluster.data("n1")
        await store(cluster, FILES, w=1)
        await cluster.kill("n1")
        if is_outdated:
            shutil.copytree(data, tmp_path / "copy", ignore=shutil.ignore_patterns("*.sock", "ballast"))
            await cluster.start("n1")
            await cluster.stop("n1")
            data.rename(tmp_path / "latest")
            (tmp_path / "copy").rename(data)
        else:
            move(data)
        await cluster.start("n1")
        # A single replica always gets a warning.
        await wait_for(cluster, "status", r"no\s+other\s+node\s+has\s+replicas" if is_outdated else "^warning")
    finally:
        await cluster.stop()
