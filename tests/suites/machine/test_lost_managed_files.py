"""The commands that errors name bring a node back without a backup of its folder `managed`."""

import re
import shutil
import subprocess

import pytest

from dynafs.errors import StoreRefused
from dynafs.launch.managed import ManagedDirectory
from tests.support.machines import Machine, check_files, data_options, write_files


@pytest.fixture
async def box(tmp_path):
    made = Machine(tmp_path, "box")
    yield made
    await made.stop()


def follow(text):
    commands = re.findall(r"`((?:\(umask|rm) [^`]*)`", text)
    assert commands, text
    for one in commands:
        subprocess.run(["sh", "-c", one], check=True)


async def follow_errors(box, disks):
    for _ in range(4):
        code, said = await box.run("config", "check", *data_options(disks))
        if code == 0:
            return
        follow(said)
    pytest.fail(said)


@pytest.mark.parametrize("loss", ["emptied", "zeroed", "removed"])
async def test_single_node_loses_all_files(box, tmp_path, loss):
    data = tmp_path / "its data"

    async def start():
        await box.start([data], event="node.login")
        box.token = (data / "managed/http-token").read_text().strip()

    del box.variables["DYNAFS_HTTP_TOKEN"]
    await start()
    await write_files(box)
    await box.stop()
    for name in ("NODE_NAME", "NODE_ZONE", "CLUSTER_PARTITIONS"):
        del box.variables[f"DYNAFS_{name}"]
    for file in (data / "managed").iterdir():
        file.write_bytes(bytes(file.stat().st_size if loss == "zeroed" else 0))
    if loss == "removed":
        shutil.rmtree(data / "managed")

    await follow_errors(box, [data])
    await start()
    for event in box.events("node.not_provisioned"):
        follow(event["reason"])
        await box.stop()
        await start()
    assert box.events("node.not_provisioned") == []
    await check_files(box)
    await box.ok("key", "reissue", "admin")
    await box.ok("status")


async def test_machine_loses_its_seats_and_settings(box, tmp_path):
    disks = [tmp_path / "a", tmp_path / "b"]
    await box.start(disks)
    await box.settled(2)
    await write_files(box)
    await box.stop()
    for disk in disks:
        (disk / "managed/machine.json").write_text("")
    await follow_errors(box, disks)
    for disk in disks:
        (disk / "managed/settings.json").write_text("")
        with pytest.raises(StoreRefused) as refusal:
            ManagedDirectory(disk).kept()
        follow(refusal.value.message)
    await box.start(disks)
    await box.settled(2)
    await check_files(box)


async def test_joined_node_loses_its_state_files(box, tmp_path):
    other = Machine(tmp_path, "other")
    data = tmp_path / "other"
    await box.start([tmp_path / "first"], "--advertise=127.0.0.1", event="node.login")
    token = re.search(r"dynafs_join_\S+", await box.ok("join-token"))[0]
    try:
        await other.start([data], "--join", token, event="node.waiting")
        await box.ok("ring", "stage", "join", "other")
        await box.ok("ring", "commit", "--yes")
        await box.settled(2)
        await write_files(box)
        await other.stop()
        for file in (data / "managed").glob("*.json"):
            file.write_text("")
        await follow_errors(other, [data])
        await other.start([data], event="node.login")
        await box.settled(2)
        await check_files(other)
    finally:
        await other.stop()
