"""What a start finds out about its surroundings: disks, the memory limit, and the erasure library."""

import json
import os
import shlex
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from dynafs.config import StorageSettings, file_systems
from dynafs.launch.machine import disks
from dynafs.launch.machine.inventory import Inventory
from dynafs.launch.seat import Roster, Seat, Volume
from tests.support.commands import ROOT, start_command
from tests.support.machines import check_files, data_options, write_files
from tests.support.ports import free_port
from tests.support.waiting import until


class Kernel:
    """Imitates what /sys and /proc say about the devices of real directories."""

    def __init__(self, folder, mounts, monkeypatch):
        self.folder, self._mounts, self._paths = folder, mounts, []
        (folder / "block").mkdir(parents=True)
        (folder / "mountinfo").write_text("1 0 8:1 / / rw - ext4 /dev/root rw\n")
        for name, place in (("BLOCK_DEVICES", "block"), ("BTRFS", "btrfs")):
            monkeypatch.setattr(disks, name, folder / place, raising=False)
        monkeypatch.setattr(file_systems, "MOUNTS", folder / "mountinfo")

    def device(self, name, number, *below):
        """name: DISK, or DISK/PARTITION."""
        entry = self.folder / name
        (entry / "slaves").mkdir(parents=True)
        (entry / "dev").write_text(f"{number}\n")
        (self.folder / "block" / number).symlink_to(entry)
        if "/" in name:
            (entry / "partition").touch()
        for one in below:
            (entry / "slaves" / Path(one).name).symlink_to(self.folder / one)

    def directory(self, kind="ext4", source="/dev/any"):
        """Mount another file system; return its device number."""
        path = self._mounts.disk(f"disk {len(self._paths)}")
        self._paths.append(path / "data")
        point, device = str(path).replace(" ", "\\040"), path.stat().st_dev
        with (self.folder / "mountinfo").open("a") as file:
            file.write(f"2 1 0:1 / {point} rw shared:1 - {kind} {source} rw\n")
        return f"{os.major(device)}:{os.minor(device)}"

    def disks(self):
        """Return the disk that a machine assigns to each directory."""
        found = {path: disks.look_at(path, StorageSettings()) for path in self._paths}
        inventory = Inventory(Roster("id", "box"), self._paths, found)
        return "".join(inventory.volume_for(path).disk for path in self._paths)


@pytest.fixture
def kernel(tmp_path, mounts, monkeypatch):
    made = Kernel(tmp_path / "kernel", mounts, monkeypatch)
    for place, name in enumerate(("sda", "sdb", "sdc", "sdd")):
        made.device(name, f"8:{16 * place}")
    return made


def test_partitions_and_logical_volumes_belong_to_their_disks(kernel):
    kernel.device("sda/sda1", kernel.directory())
    kernel.device("sda/sda2", "8:2")
    kernel.device("encrypted", "253:0", "sda/sda2")
    kernel.device("on-encrypted", kernel.directory(), "encrypted")
    kernel.device("on-b", kernel.directory(), "sdb")
    kernel.device("on-c", kernel.directory(), "sdc")
    kernel.device("on-both", kernel.directory(), "sdb", "sdc", "pulled")
    kernel.device("on-d", kernel.directory(), "sdd")
    assert kernel.disks() == "112223"


def test_datasets_and_subvolumes_belong_to_their_pool(kernel):
    members = kernel.folder / "btrfs/uuid/devices"
    members.mkdir(parents=True)
    for name in ("sda", "sdb"):
        (members / name).symlink_to(kernel.folder / name)
    for source in ("tank", "tank/a/b", "other/a"):
        kernel.directory("zfs", source)
    for source in ("/dev/sda", "/dev/sdb", "/dev/mapper/hidden", "/dev/mapper/hidden"):
        kernel.directory("btrfs", source)
    kernel.device("sdb/sdb1", kernel.directory())
    assert kernel.disks() == "11233443"


def test_btrfs_on_logical_volumes_belongs_to_their_disk_without_the_links_in_dev(kernel):
    """PrivateDevices=yes hides /dev/mapper."""
    for number, (name, disk) in enumerate({"one-a": "sda", "one-b": "sda", "other-a": "sdb"}.items()):
        kernel.device(f"dm-{number}", f"253:{number}", disk)
        (kernel.folder / f"dm-{number}/dm").mkdir()
        (kernel.folder / f"dm-{number}/dm/name").write_text(f"{name}\n")
        members = kernel.folder / f"btrfs/uuid-{number}/devices"
        members.mkdir(parents=True)
        (members / f"dm-{number}").symlink_to(kernel.folder / f"dm-{number}")
        kernel.directory("btrfs", f"/dev/mapper/{name}")
    kernel.device("sdb/sdb1", kernel.directory())
    assert kernel.disks() == "1122"


def test_the_mount_point_of_a_missing_disk_does_not_join_the_disks_below_it():
    """The root file system is on a RAID of partitions of the data disks."""
    paths = [Path("/mnt", name) for name in "abc"]
    roster = Roster("id", "box", volumes={k: Volume(str(path), str(k), (k,)) for k, path in enumerate(paths, 1)})
    empty = disks.Finding(None, "", None, frozenset("ab"), is_on_root=True, is_confirmed=False, has_settings=False)
    found = {
        path: empty._replace(seat=Seat(k, roster), node=f"box-{k}", devices=frozenset(path.name), is_on_root=False)
        for k, path in enumerate(paths[:2], 1)
    }
    for given in (paths, [*paths, Path("/mnt/new")]):
        Inventory(roster, given, found | dict.fromkeys(given[2:], empty))
        assert [one.disk for one in roster.volumes.values()] == ["1", "2", "3"]


async def test_a_machine_whose_disks_turn_out_to_be_one_can_still_be_operated(box, mounts, tmp_path):
    """Earlier releases took the datasets of a pool for disks."""
    paths = [mounts.disk(name) for name in "abc"]
    await box.start(paths)
    await box.settled(3)
    await write_files(box)
    await box.stop()

    table = tmp_path / "mountinfo"
    table.write_text("".join(f"2 1 0:1 / {path} rw - zfs tank/{path.name} rw\n" for path in paths))
    (tmp_path / "sitecustomize.py").write_text(
        f"from dynafs.config import file_systems\nfile_systems.MOUNTS = file_systems.Path({str(table)!r})"
    )
    box.variables["PYTHONPATH"] = f"{ROOT}:{tmp_path}"
    await box.start(paths)
    del box.variables["PYTHONPATH"]

    async def is_one_disk():
        return (await box.status()).machines[0].disks == 1

    await until(is_one_disk)
    await box.ok("ring", "stage", "weight", "box-1", "2")
    await box.ok("ring", "commit", "--yes")
    await box.settled(3)
    code, text = await box.run("status")
    assert (code, "losing one disk would lose data" in text, "3 replicas need 3 disks" in text) == (1, True, True), text
    await box.ok("cluster", "restart", "--rolling", "--yes")
    await check_files(box)


@pytest.mark.parametrize(
    ("file", "limit_mib", "names", "warnings", "cache_mib"),
    [
        ("memory.max", 1024, "abc", [("1.0 GiB", "1.5 GiB")], 32),
        ("memory/memory.limit_in_bytes", 256, "a", [("256.0 MiB", "512.0 MiB")], 32),
        ("memory.max", 1024, "a", [], 64),
    ],
)
async def test_start_follows_the_memory_limit(box, tmp_path, file, limit_mib, names, warnings, cache_mib):
    if subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode:
        pytest.skip("needs the right to mount")
    groups, python = tmp_path / "groups", tmp_path / "python"
    (groups / "memory").mkdir(parents=True)
    (groups / "memory.max").write_text("max\n")
    (groups / file).write_text(f"{limit_mib << 20}\n")
    # Only this process sees the imitation.
    inside = f'mount --bind {groups} /sys/fs/cgroup && exec {shlex.quote(sys.executable)} "$@"'
    python.write_text(f'#!/bin/sh\nexec unshare --mount sh -c {shlex.quote(inside)} sh "$@"\n')
    python.chmod(0o700)
    options = data_options(tmp_path / name for name in names)
    with box.log.open("w") as log:
        box.process = await start_command(
            "serve", *options, stdout=log, stderr=log, variables=box.variables, python=python
        )
    await box.logged("node.started")
    assert [(one["limit"], one["needed"]) for one in box.events("node.memory_limit_low")] == warnings
    assert {one["cache_size_bytes"] for one in box.events("node.started")} == {cache_mib << 20}


async def test_a_port_offset_can_reach_any_free_port(box, tmp_path):
    offset = free_port(also=[100, 680, 1080]) - 7400
    box.variables = {name: value for name, value in box.variables.items() if not name.endswith("_LISTEN")}
    await box.start([tmp_path / "data"], f"--port-offset={offset}", event="node.login")
    assert box.events("node.login")[0]["console"].endswith(f":{8080 + offset}")


@pytest.mark.parametrize(
    ("system", "processor", "has_wheel"),
    [("linux", "x86_64", True), ("linux", "aarch64", True), ("linux", "armv7l", False), ("darwin", "x86_64", False)],
)
def test_the_erasure_library_is_required_only_where_it_needs_no_compiler(system, processor, has_wheel):
    required = map(Requirement, tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"])
    marker = next(one.marker for one in required if one.name == "pyeclib")
    assert (marker is None or marker.evaluate({"sys_platform": system, "platform_machine": processor})) == has_wheel


async def test_a_node_without_the_erasure_library_is_kept_out_of_a_coded_cluster(machines, tmp_path):
    broken = tmp_path / "broken"
    (broken / "pyeclib").mkdir(parents=True)
    (broken / "pyeclib/__init__.py").write_text("raise ImportError('no ISA-L')")
    lacking = {"PYTHONPATH": f"{ROOT}:{broken}"}
    first, *others = (machines(name) for name in "abcd")
    await first.start([tmp_path / "a"], event="node.login")
    for one in others:
        one.variables |= lacking if one.name == "d" else {}
        token = json.loads(await first.ok("join-token", "--json"))["token"]
        await one.start([tmp_path / one.name], "--join", token, "--plain-http", event="node.waiting")
    for change in ("join b", "join c", "copies 3", "join d"):
        await first.ok("ring", "stage", *change.split())
    refusal = "on d, pyeclib with ISA-L does not work (ImportError: no ISA-L)"
    code, text = await first.run("ring", "stage", "code", "4+2")
    assert (code, refusal in text) == (1, True), text

    await first.ok("ring", "clear")
    for change in ("join b", "join c", "copies 3", "code 4+2"):
        await first.ok("ring", "stage", *change.split())
    await first.ok("ring", "commit", "--yes")
    assert refusal in (await first.run("ring", "stage", "join", "d"))[1]

    await first.stop()
    for command in (["config", "check"], ["serve"]):
        code, text = await first.run(*command, "--data", tmp_path / "a", **lacking)
        assert (code, "the cluster uses erasure coding, but pyeclib" in text) == (2, True), text
