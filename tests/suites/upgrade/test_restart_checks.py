"""The checks before a rolling restart, and from which releases it rolls, on real processes."""

import asyncio
import compileall
import os
import re
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
import tomlkit

from dynafs import __version__
from dynafs.client import DynafsClient
from dynafs.core.wire.ring import decode_ring_state, encode_ring_state
from dynafs.local.storage.directory import RING_FILE
from tests.support.cli.in_process import dynafs
from tests.support.cli.own_process import dynafs as dynafs_process
from tests.support.commands import PIPE, start_command
from tests.support.processes import ROOT, PatientCluster
from tests.support.releases import release, run_released
from tests.support.stored_files import read_back, store
from tests.support.waiting import until

RESTART = ("cluster", "restart", "--rolling", "--yes")
RELEASE_1_1, RELEASE_1_2 = "df8fcf46", "419ec34d"
BOTH_WAYS = "roll through 1.2.0 first, or stop all nodes and start all"
FILES = {"empty": b"", "small": b"hello", "folder/large": os.urandom(2_500_000)}


@pytest.fixture
async def nodes(tmp_path: Path) -> AsyncIterator[PatientCluster]:
    made = PatientCluster(tmp_path / "cluster")
    yield made
    await made.stop()


def install(nodes: PatientCluster, name: str, source: Path) -> Path:
    """Point a node's installation at a checkout. Compile it as pip does, or that would use up the time of a check."""
    compileall.compile_dir(source / "dynafs", quiet=2, rx=re.compile("/dynafs/sim/"))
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


def identities(nodes: PatientCluster) -> list[str]:
    return [(nodes.data(name) / "dynafs.json").read_text() for name in nodes.names]


async def errors_of(source: Path, *words: object) -> str:
    """Return the errors of a checkout's command, which must be refused, on one line."""
    process = await start_command(*words, stdout=PIPE, stderr=PIPE, source=source)
    _, err = await process.communicate()
    assert process.returncode == 2, err.decode()
    return " ".join(err.decode().split())


async def refusal(nodes: PatientCluster, *options: str, command_of: Path = ROOT) -> str:
    """Return the errors of a rolling restart that must leave every node alone."""

    def traces() -> tuple[list[str], list[int]]:
        logs = "".join(nodes.log(name).read_text() for name in nodes.processes)
        return identities(nodes), [logs.count("node.draining"), logs.count("node.started")]

    before = traces()
    err = await errors_of(command_of, *RESTART, *options, "--timeout", 10, "--url", nodes.url("n1"))
    assert ("no node was stopped" in err, traces()) == (True, before), err
    return err


async def assert_upgraded(nodes: PatientCluster) -> None:
    for name in nodes.names:
        async with DynafsClient(nodes.url(name), is_ring_aware=False) as client:
            assert await client.node_version() == __version__
            assert {row.path: await client.get("demo", row.path) async for row in client.list("demo")} == FILES


async def test_no_node_stops_while_any_would_not_come_back(nodes: PatientCluster, tmp_path: Path) -> None:
    nodes.postpone_upgrade()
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
    install(nodes, "n1", release(RELEASE_1_1, tmp_path))
    install(nodes, "n2", release(RELEASE_1_2, tmp_path))
    install(nodes, "n3", tmp_path / "broken")
    err = await refusal(nodes)
    assert "n1: dynafs 1.1.0 is installed, but a node can only go back as far as 1.2.0" in err
    assert "n2 can restart with dynafs 1.2.0" in err
    assert f"n2 will not get {__version__}" in err
    assert "n3: the installed version does not run: ModuleNotFoundError" in err


@pytest.mark.parametrize("commit", ["fdb88d9", "9cba1069", RELEASE_1_1])
async def test_older_release_is_not_rolled_but_upgrades_with_a_full_stop(
    commit: str, nodes: PatientCluster, tmp_path: Path
) -> None:
    old = release(commit, tmp_path)
    await start(nodes, old)
    before = identities(nodes)
    for name in nodes.names:
        install(nodes, name, ROOT)
    assert BOTH_WAYS in await refusal(nodes)
    if commit == RELEASE_1_1:
        assert BOTH_WAYS in await refusal(nodes, command_of=old)

    await nodes.stop()
    code, _, err = await dynafs_process("serve", "--config", nodes.configs["n1"], "--check")
    assert (code, identities(nodes)) == (0, before), err
    await nodes.start()
    await wait_healthy(nodes)
    await assert_upgraded(nodes)


async def test_mix_of_1_1_and_1_2_is_refused_until_every_member_runs_1_2(nodes: PatientCluster, tmp_path: Path) -> None:
    previous = release(RELEASE_1_2, tmp_path)
    await start(nodes, previous, n3=release(RELEASE_1_1, tmp_path))
    for name in nodes.names:
        install(nodes, name, ROOT)
    err = await refusal(nodes)
    assert ("n3 runs dynafs 1.1.0" in err, BOTH_WAYS in err) == (True, True), err
    assert BOTH_WAYS in await refusal(nodes, "--skip-checks")
    err = await refusal(nodes, command_of=previous)
    assert f"n3 runs a release before 1.2.0: {BOTH_WAYS}" in err

    await nodes.stop("n3")
    await nodes.start("n3", source=install(nodes, "n3", previous))
    await wait_healthy(nodes)
    install(nodes, "n3", release(RELEASE_1_1, tmp_path))
    assert "n3: dynafs 1.1.0 is installed, but a node can only go back" in await refusal(nodes)

    install(nodes, "n3", ROOT)
    code, out, err = await dynafs(*RESTART, url=nodes.url("n1"))
    assert (code, out.count("is back after")) == (0, 3), err
    assert err.count(f"can restart with dynafs {__version__}") == 3
    assert "will not get" not in err
    assert "none can go back to 1.2.0, unless one of them postpones that with node.postpone_upgrade" in err
    await assert_upgraded(nodes)

    await until(lambda: all('"format": 11' in one for one in identities(nodes)))
    code, _, err = await dynafs(*RESTART, "--check", url=nodes.url("n1"))
    assert (code, "go back" in err) == (0, False)
    install(nodes, "n3", previous)
    assert "has format 11; this dynafs reads up to 10" in await refusal(nodes)


async def test_question_follows_the_warning_that_there_is_no_way_back(nodes: PatientCluster) -> None:
    nodes.postpone_upgrade()
    await nodes.start()
    await wait_healthy(nodes)
    arguments = ("cluster", "restart", "--rolling", "--url", nodes.url("n1"))
    process = await start_command(*arguments, stdin=PIPE, stdout=PIPE, stderr=PIPE)
    _, err = await process.communicate(b"n\n")
    checks, _, ending = " ".join(err.decode().split()).partition("Restart all nodes, one after another?")
    assert ("none can go back to 1.2.0" in checks, "aborted" in ending) == (True, True), err
    assert (checks.count("postpones the upgrade"), "n1: this node postpones the upgrade" in checks) == (1, True), err


async def test_command_of_1_2_rolls_to_this_release_and_back(nodes: PatientCluster, tmp_path: Path) -> None:
    previous = release(RELEASE_1_2, tmp_path)
    nodes.postpone_upgrade()
    await start(nodes, previous)

    async def roll(source: Path) -> None:
        for name in nodes.names:
            install(nodes, name, source)
        assert (await run_released(previous, *RESTART, "--url", nodes.url("n1"))).count("is back after") == 3

    await roll(ROOT)
    await assert_upgraded(nodes)
    newer = await store(nodes, {"newer": os.urandom(200_000)})
    await roll(previous)
    await read_back(nodes, FILES | newer)


async def test_node_that_was_upgraded_alone_is_refused_and_goes_back_to_1_2(
    nodes: PatientCluster, tmp_path: Path
) -> None:
    old = release(RELEASE_1_1, tmp_path)
    await start(nodes, old)
    await nodes.stop("n3")
    await nodes.launch("n3")
    async with asyncio.timeout(60):
        while BOTH_WAYS not in nodes.log("n3").read_text():
            await asyncio.sleep(0.1)
    await nodes.stop("n3")
    assert "has format 10" in await errors_of(old, "serve", "--config", nodes.configs["n3"], "--check")

    await nodes.start("n3", source=release(RELEASE_1_2, tmp_path))
    await wait_healthy(nodes)
    await nodes.stop("n1")
    async with DynafsClient(nodes.url("n3"), is_ring_aware=False) as client:
        assert {path: await client.get("demo", path) for path in FILES} == FILES


async def test_start_check_finds_an_old_member_that_only_the_ring_names(nodes: PatientCluster, tmp_path: Path) -> None:
    await start(nodes, release(RELEASE_1_2, tmp_path), n3=release(RELEASE_1_1, tmp_path))
    ring_file = nodes.data("n1") / RING_FILE
    state = decode_ring_state(ring_file.read_bytes())
    # As if n3 had joined later: the ring has its address, and the settings of n1 do not.
    address = f"127.0.0.1:{nodes.peer_port('n3')}"
    members = tuple(replace(one, address=address) if one.node == "n3" else one for one in state.ring.members)
    ring_file.write_bytes(encode_ring_state(replace(state, ring=replace(state.ring, members=members))))
    config = nodes.configs["n1"]
    settings = tomlkit.parse(config.read_text())
    del settings["cluster"]["members"]
    settings["cluster"]["seeds"] = [f"127.0.0.1:{nodes.peer_port('n2')}"]
    settings["node"]["listen"] = f"127.0.0.1:{nodes.peer_port('n1')}"
    config.write_text(tomlkit.dumps(settings))
    err = await errors_of(ROOT, "serve", "--config", config, "--check")
    assert f"n3 runs a release before 1.2.0: {BOTH_WAYS}" in err
