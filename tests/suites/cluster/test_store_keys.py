"""Store keys in real processes that are killed, go out, or are restored from snapshots."""

import json
import os
import shlex
import signal
import sys

import pytest

from dynafs.client import DynafsClient
from tests.support import dying_node, patience
from tests.support.cli.in_process import dynafs
from tests.support.lost_nodes import request, run, wait_for
from tests.support.policy_documents import document, statement
from tests.support.processes import ProcessCluster
from tests.support.recovery.snapshots import restore, snapshot
from tests.support.stored_files import read_back, store

FILES = {f"f{number}": os.urandom(size) for number, size in enumerate((100, 1000, 5000, 200_000, 300_000))}
#: A member goes out only after the silence that ends a connection.
TIMEOUTS = patience.TIMEOUTS | {"ping_interval_s": 0.5, "ping_timeout_s": 3.0, "connect_s": 1.0}
HEALING = {"anti_entropy_after_return_s": 0.2, "handoff_interval_s": 0.5}
#: The status warns for this long after a majority of disks was restored.
SKEW = "[cluster]\nmax_clock_skew_ms = 10_000\n"
AT_ONCE = "out_after_s = 0.5\nrebuild_after_s = 0.5\n"


class KeyedCluster(ProcessCluster):
    """Has the master keys `old` and `new`, as files."""

    def __init__(self, path, count):
        super().__init__(path / "cluster", count, timeouts=TIMEOUTS, healing=HEALING)
        self.old, self.new = path / "old.key", path / "new.key"
        for key in (self.old, self.new):
            key.touch(0o600)
            key.write_text(os.urandom(32).hex())
        self._settings = {
            name: config.read_text().replace("[cluster]\n", SKEW) for name, config in self.configs.items()
        }
        self._variables[patience.VARIABLE] = "1"
        self.configure(self.old)

    def configure(self, key=None, previous=None, names=(), healing=""):
        """Write the settings of the next start. A node without a key is keyless."""
        files = {"master_key_file": key, "master_key_previous_file": previous}
        keys = "".join(f'{name} = "{file}"\n' for name, file in files.items() if file) or "is_keyless = true\n"
        for name in names or self.names:
            self.configs[name].write_text(f"{self._settings[name]}{healing}\n[encryption]\n{keys}")

    async def start_with_files(self):
        await self.start()
        await run(self, f"encryption on --all --saved-key {self.old}")
        await store(self, FILES)


@pytest.fixture
async def keyed(tmp_path):
    made = []

    def make(count):
        made.append(KeyedCluster(tmp_path, count))
        return made[0]

    yield make
    await made[0].stop()


async def launch_dying(cluster, name, version):
    script = cluster.path / "dying"
    script.write_text(f'#!/bin/sh\nexec {shlex.join([sys.executable, "-P", dying_node.__file__])} "$@"\n')
    script.chmod(0o700)
    cluster.environment[name] = {dying_node.VARIABLE: str(version)}
    cluster.python = str(script)
    await cluster.launch(name)
    cluster.python = sys.executable
    del cluster.environment[name]


async def assert_healthy(cluster, files, *names):
    await wait_for(cluster, "status --json", r'"verdict": ?"healthy"')
    for name in names or cluster.names:
        await read_back(cluster, files, name)


@pytest.mark.parametrize("step", [1, 2])
async def test_rotation_is_killed_when_only_its_proposer_has_stored_a_step(keyed, step):
    cluster = keyed(3)
    await cluster.start_with_files()
    version = json.loads(await run(cluster, "ring status --json"))["version"]
    await cluster.stop()
    cluster.configure(cluster.new, cluster.old)
    await launch_dying(cluster, "n1", version + step)
    await cluster.launch("n2", "n3")
    await cluster.wait_ready()
    await wait_for(cluster, "ring check", "up and agree")
    rotate = f"encryption rotate --saved-key {cluster.new}"
    assert (await dynafs(*rotate.split(), url=cluster.url("n1")))[0] != 0
    assert await cluster.processes.pop("n1").wait() == -signal.SIGKILL
    await cluster.kill("n2", "n3")

    cluster.configure(cluster.new, cluster.old)
    await cluster.start("n2", "n3")
    await read_back(cluster, FILES, "n2")
    assert (await request(cluster, "n3", "/v1/files/demo/between", "PUT", data=b"between"))[0] == 201
    await cluster.start("n1")
    await wait_for(cluster, "ring check", "up and agree")
    await run(cluster, rotate, "n2")
    await cluster.stop()
    cluster.configure(cluster.new)
    await cluster.start()
    await assert_healthy(cluster, FILES | {"between": b"between"})


async def test_keyless_node_goes_out_misses_a_rotation_and_returns(keyed):
    cluster = keyed(4)
    cluster.configure(names=["n4"])
    await cluster.start_with_files()
    await cluster.kill("n4")
    await cluster.stop()
    keyed_nodes = cluster.names[:3]
    cluster.configure(cluster.new, cluster.old, keyed_nodes, AT_ONCE)
    await cluster.start(*keyed_nodes)
    await wait_for(cluster, "status", "its data has been rebuilt")
    await run(cluster, f"encryption rotate --saved-key {cluster.new}")
    files = FILES | await store(cluster, {f"later{number}": os.urandom(100_000) for number in range(4)}, w=2)

    await cluster.stop()
    cluster.configure(cluster.new, names=keyed_nodes)
    await cluster.start(*keyed_nodes)
    await cluster.launch("n4")
    await assert_healthy(cluster, files, *keyed_nodes)
    await wait_for(cluster, "census", "all data has all its replicas")
    for method in ("GET", "PUT"):
        assert (await request(cluster, "n4", "/v1/files/demo/f0", method))[0] == 503
    await cluster.stop("n1", "n4")
    cluster.configure(cluster.new, names=["n4"])
    await cluster.start("n4")
    await read_back(cluster, files, "n4")


async def test_majority_from_snapshots_rebuilds_the_member_that_has_a_rotation_and_a_deny(keyed):
    cluster = keyed(4)
    restored = cluster.names[:3]
    await cluster.start_with_files()
    await cluster.stop()
    for name in restored:
        snapshot(cluster, name)
    cluster.configure(cluster.new, cluster.old)
    await cluster.start()
    await wait_for(cluster, f"encryption rotate --saved-key {cluster.new}", "need no previous key")
    later = await store(cluster, {f"later{number}": os.urandom(100) for number in range(8)})
    async with DynafsClient(cluster.url("n1")) as client:
        await client.set_bucket_policy("demo", document(statement("Deny", "s3:DeleteObject", "demo/*")))
        # What only the restored nodes had is gone with their disks.
        places = {path: (await client.locate("demo", path)).nodes[:3] for path in later}
    later = {path: later[path] for path, owners in places.items() if any(one.node == "n4" for one in owners)}
    assert later
    await wait_for(cluster, "census", "all data has all its replicas")
    await cluster.stop()

    for name in restored:
        restore(cluster, name, is_block_level=True)
    cluster.configure(cluster.new, cluster.old, restored, AT_ONCE)
    await cluster.start(*restored)
    await wait_for(cluster, "status", "its data has been rebuilt")
    meanwhile = await store(cluster, {"meanwhile": os.urandom(100_000)}, w=2)
    await cluster.launch("n4")
    # Some partitions had all their replicas on the restored nodes, so the operator has a loss to accept.
    for name in restored:
        await wait_for(cluster, "status", f"{name}: the disk has lost confirmed writes")
        (cluster.path / name / "lost-writes").unlink()
    await assert_healthy(cluster, FILES | later | meanwhile)
    for name in cluster.names:
        assert (await request(cluster, name, "/v1/files/demo/f0", "DELETE"))[0] == 403
        assert json.loads(await run(cluster, "encryption status --json", name))["other_keys"] == []
