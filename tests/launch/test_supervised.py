"""A node under a service manager: readiness notification and SIGHUP."""

import asyncio
import re
import signal
import socket
from pathlib import Path

import pytest

from dynafs.client import DynafsClient
from dynafs.launch.dev_settings import prepare_newcomer
from tests.support.commands import start_command
from tests.support.ports import free_port
from tests.support.processes import START_S_MAX, ProcessCluster
from tests.support.waiting import until


@pytest.fixture
async def supervised(tmp_path):
    """Return a cluster of one node, and a function that collects notifications up to a given line."""
    cluster, name = ProcessCluster(tmp_path, 1, room=2), str(tmp_path)[-90:]
    cluster.environment = {node: {"NOTIFY_SOCKET": f"@{name}"} for node in ("n1", "n2")}

    async def until(line):
        lines = []
        async with asyncio.timeout(START_S_MAX):
            while line not in lines:
                lines += (await asyncio.get_running_loop().sock_recv(manager, 4096)).decode().splitlines()
        return lines

    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as manager:
        manager.bind(f"\0{name}")
        yield cluster, until
        await cluster.stop()


async def hang_up_repeatedly(process) -> None:
    """Begin while the node imports its libraries: the interpreter's own start is out of its hands."""
    while "msgspec" not in Path(f"/proc/{process.pid}/maps").read_text():
        await asyncio.sleep(0.005)
    while True:
        process.send_signal(signal.SIGHUP)
        await asyncio.sleep(0.005)


async def test_node_reports_start_restart_and_stop_and_survives_sighup(supervised, session) -> None:
    cluster, until = supervised
    cluster.is_forked = False
    await cluster.launch()
    async with asyncio.TaskGroup() as tasks:
        hangups = tasks.create_task(hang_up_repeatedly(cluster.processes["n1"]))
        await until("READY=1")
        async with DynafsClient(cluster.url("n1")) as client:
            await client.act_on_node("n1", "restart", force="true")
        lines = await until("READY=1")
        assert ("RELOADING=1" in lines, "STOPPING=1" in lines) == (True, False)
        assert (await session.get(f"{cluster.url('n1')}/healthz")).status == 200
        await until("STATUS=ready")
        hangups.cancel()
    assert await cluster.stop() == {"n1": 0}
    await until("STOPPING=1")


async def test_node_that_waits_for_its_seeds_counts_as_started(supervised) -> None:
    cluster, until = supervised
    cluster.configs["n2"] = prepare_newcomer(cluster.path)[2]
    await cluster.launch("n2")
    assert "READY=1" in await until("STATUS=waiting for a seed")
    assert await cluster.stop() == {"n2": 0}


@pytest.mark.parametrize("is_journal", [True, False])
async def test_journal_gets_the_priority_of_errors_and_warnings(tmp_path, is_journal):
    """A process whose output is redirected inherits the variable, too."""
    log = tmp_path / "log"
    log.touch()
    journal = (log if is_journal else tmp_path).stat()
    variables = {"JOURNAL_STREAM": f"{journal.st_dev}:{journal.st_ino}", "DYNAFS_LGO_LEVEL": "debug"}
    ports = [f"--set={section}.listen=127.0.0.1:{free_port()}" for section in ("node", "http", "s3")]
    command = ("serve", "--data", tmp_path / "data", *ports, "--set=node.gossip_port=0")
    with log.open("w") as stream:
        refused = await start_command(
            *command, "--set=log.fromat=json", stdout=stream, stderr=stream, variables=variables
        )
        assert await refused.wait() == 2
        node = await start_command(*command, stdout=stream, stderr=stream, variables=variables)
        await until(lambda: "node.started" in log.read_text() or node.returncode is not None)
        node.kill()
        await node.wait()
    expected = {"invalid settings": "<3>", "fromat": "<3>", "node.variable_ignored": "<4>", "node.started": ""}
    for words, prefix in expected.items():
        found = re.search(rf"^(<\d>|).*{words}", log.read_text(), re.MULTILINE)
        assert found[1] == (prefix if is_journal else ""), words
