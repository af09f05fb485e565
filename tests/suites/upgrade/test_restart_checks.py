"""The checks before a rolling restart, and upgrades from every release, on real processes."""

import asyncio
import json
import os
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from dynafs import __version__
from dynafs.client import DynafsClient
from tests.support.cli.in_process import dynafs
from tests.support.cli.own_process import dynafs as dynafs_process
from tests.support.processes import ROOT, PatientCluster
from tests.support.releases import RELEASES, release, run_released
from tests.support.stored_files import read_back, store

RESTART = ("cluster", "restart", "--rolling", "--yes")
FILES = {"empty": b"", "small": b"hello", "folder/large": os.urandom(2_500_000)}


@pytest.fixture
async def nodes(tmp_path: Path) -> AsyncIterator[PatientCluster]:
    made = PatientCluster(tmp_path / "cluster")
    yield made
    await made.stop()


def install(nodes: PatientCluster, name: str, source: Path) -> Path:
    """Point a node's installation at a checkout."""
    link = nodes.path / f"{name}-installed"
    link.unlink(missing_ok=True)
    link.symlink_to(source)
    return link


async def start(nodes: PatientCluster, source: Path, **other_sources: Path) -> None:
    for name in nodes.names:
        await nodes.launch(name, source=install(nodes, name, other_sources.get(name, source)))
    await nodes.wait_ready()
    await wait_healthy(nodes)
    async with DynafsClient(nodes.url("n1")) as client:
        for path, body in FILES.items():
            await client.put("demo", path, body, w=3)


async def wait_healthy(nodes: PatientCluster) -> None:
    for name in nodes.names:
        async with DynafsClient(nodes.url(name)) as client, asyncio.timeout(60):
            while (await client.ring_status()).problems:
                await asyncio.sleep(0.1)


@contextmanager
def edited(path: Path, old: str, new: str) -> Iterator[None]:
    text = path.read_text()
    assert old in text
    path.write_text(text.replace(old, new))
    yield
    path.write_text(text)


async def refusal(nodes: PatientCluster) -> str:
    """Return the errors of a rolling restart that must leave every node alone."""
    code, _, err = await dynafs(*RESTART, "--timeout", 10, url=nodes.url("n1"))
    logs = "".join(nodes.log(name).read_text() for name in nodes.processes)
    assert (code, "no node was stopped" in err, "node.draining" in logs) == (2, True, False), err
    return err


async def assert_upgraded(nodes: PatientCluster) -> None:
    for name in nodes.names:
        async with DynafsClient(nodes.url(name), is_ring_aware=False) as client:
            assert await client.node_version() == __version__
            assert {row.path: await client.get("demo", row.path) async for row in client.list("demo")} == FILES


async def test_no_node_stops_while_any_would_not_come_back(nodes: PatientCluster, tmp_path: Path) -> None:
    await start(nodes, ROOT)
    n1, n2, n3 = nodes.configs.values()
    with (
        edited(n1, "[http]", "[http]\nlisten_on = 1"),
        edited(nodes.data("n2") / "dynafs.json", '"format": ', '"format": 99'),
        edited(n3, '\nsecret = "', '\nsecret = "another '),
    ):
        err = await refusal(nodes)
    assert "n1: http.listen_on: unknown setting" in err
    assert f"n2: {nodes.data('n2')} has format 99" in err
    assert "n3: cannot connect to n1: refused by the node: the caller does not have the cluster secret" in err

    with (
        socket.create_server(("127.0.0.1", 0)) as taken,
        edited(n1, f':{nodes.port}"', f':{taken.getsockname()[1]}"'),
        edited(n1, f'{nodes.data("n1")}"', f'{tmp_path}/elsewhere"'),
        edited(n2, 'node = "n3"', 'node = "n4"'),
        edited(n3, '\nsecret = "', '\nsecret = "the next secret of this cluster"\nsecret_previous = "'),
    ):
        err = await refusal(nodes)
    assert "is in use by another process" in err
    assert "n1: node.data_dir is now" in err
    assert not (tmp_path / "elsewhere").exists()
    assert "n2: cannot connect to n1: refused by the node: the rings differ" in err
    assert "n3 can restart" in err

    (tmp_path / "broken/dynafs").mkdir(parents=True)
    (tmp_path / "broken/dynafs/__init__.py").write_text("import a_missing_library")
    install(nodes, "n1", release("0b0fedb", tmp_path))
    install(nodes, "n2", release("fdb88d9", tmp_path))
    install(nodes, "n3", tmp_path / "broken")
    err = await refusal(nodes)
    assert "n1: the installed version has wire version 4" in err
    assert "n2: the installed version has wire version 2" in err
    assert "n3: the installed version does not run: ModuleNotFoundError" in err


async def test_0b0fedb_is_not_restarted_into_this_release_but_upgrades_with_a_full_stop(
    nodes: PatientCluster, tmp_path: Path
) -> None:
    await start(nodes, release("0b0fedb", tmp_path))
    for name in nodes.names:
        install(nodes, name, ROOT)
    advice = "a release in between, or stop all nodes"
    assert advice in await refusal(nodes)
    check = ("serve", "--config", nodes.configs["n1"], "--check")
    code, _, err = await dynafs_process(*check)
    assert (code, advice in " ".join(err.split())) == (2, True), err
    await nodes.kill("n3")
    assert "n3: does not answer" in await refusal(nodes)

    await nodes.stop()
    code, _, err = await dynafs_process(*check)
    assert code == 0, err
    await nodes.start()
    await assert_upgraded(nodes)


async def test_rolling_upgrade_from_0b0fedb_through_0_4(nodes: PatientCluster, tmp_path: Path) -> None:
    """Each step is taken with the command of the release that it leads to."""
    await start(nodes, release("0b0fedb", tmp_path))
    for source in (release("cec9fe5e", tmp_path), ROOT):
        for name in nodes.names:
            install(nodes, name, source)
        assert (await run_released(source, *RESTART, "--url", nodes.url("n1"))).count("is back after") == 3
    await assert_upgraded(nodes)


@pytest.mark.parametrize("commits", [("9cba1069", "5d4f5cd9", "cec9fe5e"), RELEASES[-3:]], ids=["oldest", "newest"])
async def test_rolling_upgrade_from_three_releases_and_the_way_back(
    commits: tuple[str, ...], nodes: PatientCluster, tmp_path: Path
) -> None:
    """Nodes of all three releases check this version, and serve beside it."""
    n1, n2, n3 = sources = [release(commit, tmp_path) for commit in commits]
    await start(nodes, n1, n2=n2, n3=n3)
    for name in nodes.names:
        install(nodes, name, ROOT)
    code, out, err = await dynafs(*RESTART, url=nodes.url("n1"))
    assert (code, out.count("is back after")) == (0, 3), err
    assert err.count(f"can restart with dynafs {__version__}") == 3
    assert "restarting n2 (2 of 3)" in err
    await assert_upgraded(nodes)

    newer = await store(nodes, {"newer": os.urandom(200_000)})
    await nodes.stop()
    for name, source in zip(nodes.names, sources, strict=True):
        await nodes.launch(name, source=source)
    await nodes.wait_ready()
    await read_back(nodes, FILES | newer)


async def test_upgrade_from_fdb88d9_takes_a_full_stop(nodes: PatientCluster, tmp_path: Path, session) -> None:
    """Follows the upgrade notes."""

    async def json_fields() -> set[str]:
        targets = "files files/demo buckets/demo metadata/demo/folder/large explain/demo/small ring/locate/demo/small"
        targets += " ring ring/plan ring/status ring/history ring/transfers cluster jobs hints census"
        found = set()
        for target in targets.split():
            async with session.get(f"{url}/v1/{target}") as response:
                assert response.status == 200, target
                found.update(fields_of(await response.json(), target))
        return found

    url = nodes.url("n1")
    await start(nodes, release("fdb88d9", tmp_path))
    assert "stop all nodes" in await refusal(nodes)
    for command in (("ls", "demo"), ("ring", "status"), ("jobs",), ("get", "demo/folder/large", tmp_path / "copy")):
        code, _, err = await dynafs(*command, url=url)
        assert code == 0, err
    for command in (("ls",), ("stat", "demo/small"), ("key", "list"), ("rb", "demo")):
        code, _, err = await dynafs(*command, url=url)
        assert (code > 0, "runs dynafs 0.1.0 (fdb88d9)" in err) == (True, True), err
    for number in (1, 2):
        assert json.loads((await dynafs("census", "--json", url=url))[1])["number"] == number
    old_fields = await json_fields()

    code, _, err = await dynafs_process("serve", "--config", nodes.configs["n1"], "--check")
    assert (code, "stop all nodes" in err) == (0, True), err
    await nodes.stop()
    await nodes.start()
    await wait_healthy(nodes)
    await assert_upgraded(nodes)
    assert (await dynafs("census", "--deep", url=url))[0] == 0
    assert old_fields <= await json_fields()


def fields_of(value: object, path: str) -> Iterator[str]:
    yield path
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from fields_of(inner, f"{path}.{name}")
    elif isinstance(value, list):
        for inner in value:
            yield from fields_of(inner, path)
