"""Restarts of all nodes of a cluster of real processes, one after another, under load."""

import asyncio
import json
import os
from pathlib import Path

import aiohttp

from tests.support.cli.own_process import dynafs
from tests.support.lost_nodes import wait_for
from tests.support.processes import PatientCluster
from tests.support.stored_files import command, running
from tests.support.waiting import WAIT_S_MAX

RESTART = ("cluster", "restart", "--rolling", "--yes")


async def test_rolling_restart_without_failed_requests(tmp_path: Path) -> None:
    """Every node restarts in its own process, and requests through the other nodes always succeed."""
    cluster = PatientCluster(tmp_path)
    try:
        await cluster.start()
        before = await started(cluster)
        pids = {name: process.pid for name, process in cluster.processes.items()}
        is_over = asyncio.Event()
        load = asyncio.create_task(work(cluster, is_over))
        code, out, err = await dynafs(*RESTART, url=cluster.url("n2"), timeout_s=240)
        is_over.set()
        bodies = await load
        assert (code, out.count("is back after")) == (0, 3), (out, err)
        after = await started(cluster)
        assert all(after[name] > before[name] for name in cluster.names)
        assert pids == {name: process.pid for name, process in cluster.processes.items() if process.returncode is None}
        assert bodies
        async with aiohttp.ClientSession() as session:
            for path, body in bodies.items():
                async with session.get(f"{cluster.url('n3')}/v1/files/demo/{path}") as response:
                    assert await response.read() == body
    finally:
        codes = await cluster.stop()
    assert set(codes.values()) == {0}, "a node did not stop cleanly"


async def started(cluster: PatientCluster) -> dict[str, int]:
    code, out, err = await dynafs("ring", "status", "--json", url=cluster.url("n2"))
    assert code == 0, err
    return {row["node"]: row["started_unix_ms"] for row in json.loads(out)["nodes"]}


async def work(cluster: PatientCluster, is_over: asyncio.Event) -> dict[str, bytes]:
    """Write and read through nodes that report that they are ready; try another one if a node does not answer."""
    bodies, count = {}, 0
    async with aiohttp.ClientSession() as session:
        while not is_over.is_set():
            path, body = f"f{count % 20}", os.urandom(200_000 if count % 5 == 0 else 2000)
            await ask(session, cluster, "PUT", path, body)
            bodies[path] = body
            assert await ask(session, cluster, "GET", path) == body
            count += 1
    return bodies


async def ask(
    session: aiohttp.ClientSession, cluster: PatientCluster, method: str, path: str, body: bytes | None = None
) -> bytes:
    refused = []
    for name in cluster.names:
        try:
            async with session.get(f"{cluster.url(name)}/readyz") as response:
                if response.status != 200:
                    continue
            async with session.request(method, f"{cluster.url(name)}/v1/files/demo/{path}", data=body) as response:
                assert response.status in (200, 201), await response.text()
                return await response.read()
        except aiohttp.ClientConnectionError as error:
            refused.append(f"{name}: {error}")
    raise AssertionError(f"no node served {method} {path}: {refused}")


async def test_rolling_restart_that_takes_too_long_fails(tmp_path: Path) -> None:
    """If a node is not back within the timeout, the command exits with code 2 and names it; the other nodes still
    serve."""
    cluster = PatientCluster(tmp_path)
    try:
        await cluster.start()
        before = await started(cluster)
        code, _, err = await dynafs(*RESTART, "--timeout", "0.1", url=cluster.url("n2"), timeout_s=240)
        assert (code, "gave up after 0.1 s: n1 is not back" in err) == (2, True), err
        async with asyncio.timeout(WAIT_S_MAX):
            while (after := await started(cluster))["n1"] in (0, before["n1"]):
                await asyncio.sleep(0.1)
        assert [name for name in cluster.names if after[name] != before[name]] == ["n1"]
        await cluster.wait_ready()
    finally:
        codes = await cluster.stop()
    assert set(codes.values()) == {0}, "a node did not stop cleanly"


async def test_a_dead_node_whose_data_is_rebuilt_is_left_out(tmp_path):
    async with running(tmp_path / "data", 4, healing={"rebuild_after_s": 0.5}) as cluster:
        await cluster.kill("n4")
        await wait_for(cluster, "ring out n4", "n4 has been out")
        await wait_for(cluster, "status", "its data has been rebuilt")
        code, text = await command(*RESTART, "--url", cluster.url("n1"))
        assert (code, "n4 is left out" in text, "restarting n3 (3 of 3)" in text) == (0, True, True), text
