"""Released clients against a versioned bucket, and today's client against a released node."""

import asyncio
import os
import subprocess
import sys

import pytest

from dynafs.client import DynafsClient
from dynafs.errors import ServerRefused
from tests.support.history import history
from tests.support.processes import PatientCluster
from tests.support.releases import release

PROGRAM = """
import asyncio, sys
from dynafs.client import DynafsClient

async def main():
    assert not hasattr(DynafsClient, "restore")
    async with DynafsClient(*sys.argv[1:]) as client:
        await client.put("demo", "a", b"data")
        await client.stat("demo", "a")
        assert await client.get("demo", "a") == b"data"
        assert len([row async for row in client.list("demo")]) == 1
        await client.delete("demo", "a")
        if hasattr(client, "keys"):
            assert [one.bucket async for one in client.described_buckets()] == [(await client.bucket("demo")).bucket]
            assert (await client.session()).id in [key.id for key in await client.keys()]

asyncio.run(main())
"""


async def test_released_clients_parse_all_responses(make_cluster, tmp_path) -> None:
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    async with DynafsClient(cluster.url()) as client:
        await client.make_bucket("demo")
        await client.set_versioning("demo", "enabled", keep_days=30)
        made = await client.make_key("cleaner", grants={"demo": ("read", "write", "purge")}, rights=("operate",))
        assert "purge" in made.key.grants["demo"]
        for commit in ("fdb88d9", "0b0fedb"):
            command = [sys.executable, "-Pc", PROGRAM, cluster.url(), f"{made.key.id}.{made.secret}"]
            environment = os.environ | {"PYTHONPATH": str(release(commit, tmp_path))}
            done = await asyncio.to_thread(subprocess.run, command, env=environment, capture_output=True, text=True)
            assert done.returncode == 0, done.stderr
        assert await history(client, "demo", "a") == [b"data", None] * 2


async def test_released_node_refuses_versions_and_times(tmp_path) -> None:
    node = PatientCluster(tmp_path, 1)
    try:
        await node.start(source=release("0b0fedb", tmp_path))
        async with DynafsClient(node.url("n1")) as client:
            await client.put("demo", "a", b"current")
            reads = (client.get, client.describe, client.stat)
            for call in (
                *(read("demo", "a", **which) for read in reads for which in ({"at": "2h"}, {"version_id": "null"})),
                anext(client.list("demo", at="2h")),
                anext(client.list_versions("demo")),
                client.purge("demo", "a", "null"),
                client.restore("demo", at="2h"),
                client.set_versioning("demo", "enabled"),
                client.set_legal_hold("demo", "a", is_on=True),
            ):
                with pytest.raises(ServerRefused, match="upgrade the older one"):
                    await call
            with pytest.raises(ServerRefused, match="from_version_id"):
                await client.copy("demo", "a", "demo", "b", version_id="null")
            await client.copy("demo", "a", "demo", "b")
            assert await client.get("demo", "b") == b"current"
    finally:
        await node.stop()
