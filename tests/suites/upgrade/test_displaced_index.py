"""0.8.0 has set the good indexes aside, after one start of all nodes without their index devices."""

import os
import re
import shutil
import subprocess

from tests.support.cli.in_process import dynafs
from tests.support.processes import ROOT, ProcessCluster
from tests.support.releases import release
from tests.support.stored_files import read_back, store

FILES = {"small": b"small", "large": os.urandom(200_000)}


async def test_status_names_the_index_and_the_manual_leads_back(tmp_path):
    old = release("238b5a46", tmp_path)
    cluster = ProcessCluster(tmp_path / "cluster", timeouts={"request_s": 2.0})
    ssd = tmp_path / "ssd"
    for name, config in cluster.configs.items():
        config.write_text(f'{config.read_text()}\n[storage]\nindex_dir = "{ssd / name}"\n')
    try:
        await cluster.start(source=old)
        await store(cluster, FILES)
        await cluster.stop()
        away = ssd.rename(tmp_path / "away")
        await cluster.start(source=old)
        await cluster.stop()
        shutil.rmtree(ssd)
        away.rename(ssd)
        await cluster.start(source=old)
        await cluster.stop()

        await cluster.start()
        asides = list(ssd.glob("*/aside-*"))
        code, out, _ = await dynafs("status", "--json", url=cluster.url("n1"))
        assert code != 0
        assert [str(one) in out for one in asides] == [True] * 3
        await cluster.stop()
        manual = (ROOT / "dynafs/docs/operating/missing-disks.md").read_text()
        steps = re.search(r"    mkdir aside-interim\n(    .*\n)+", manual)[0]
        for aside in asides:
            script = re.sub(r"aside-\d+-\w+", aside.name, steps)
            subprocess.run(["sh", "-ec", script], cwd=aside.parent, check=True)
        await cluster.start()
        await read_back(cluster, FILES)
    finally:
        await cluster.stop()
