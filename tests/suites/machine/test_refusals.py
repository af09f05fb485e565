"""What a machine refuses before it writes anything, and how it looks at disks."""

import os
import threading

import pytest

from dynafs.errors import StoreRefused
from dynafs.launch.machine import disks
from dynafs.launch.machine.directories import Directories
from dynafs.launch.options import Launch
from tests.support.machines import data_options


@pytest.mark.parametrize(
    ("names", "options", "message"),
    [
        (["a", "a"], [], "are one directory"),
        (["a", "link"], [], "are one directory"),
        (["a/inner", "a"], [], "is inside"),
        (["a", "b"], ["--nodes-per-disk=50"], "at most 99 nodes"),
        (["a", "b"], ["--set=storage.require_mount=true"], "no disk is mounted"),
        (["a", "b"], ["--set=log.level=loud"], "log.level"),
        (["a", "b"], ["--set=node.disk=1"], "gets its own"),
        (["a", "b"], ["--name=a b"], "node.name"),
        (["a", "b"], ["--copies=2"], "needs 2 disks, but --data names 1"),
        (["a"], ["--copies=2"], "needs 2 disks, but --data names 1"),
        (["a", "b"], ["--copies=0"], "--copies"),
        (["a", "b"], ["--copies=2", "--set=cluster.n=1"], "cluster.n = 1"),
        (["a", "b"], ["--set=cluster.n=2"], "with --copies 2"),
        (["a", "one/settings.toml"], [], "ot a directory"),
        (["a", "one"], [], "name it with --config"),
        (["one", "two"], [], "holds node two, which is not part of machine"),
    ],
)
async def test_wrong_options_change_nothing(box, tmp_path, names, options, message):
    (tmp_path / "link").symlink_to("a")
    for name in ("one", "two"):
        Launch(data=tmp_path / name, assignments=(f"node.name={name}",)).prepare()
    (tmp_path / "one/settings.toml").touch()
    before = set(tmp_path.rglob("*"))
    for command in (["serve"], ["config", "check"]):
        code, text = await box.run(*command, *data_options(tmp_path / name for name in names), *options)
        assert (code, message in text, set(tmp_path.rglob("*"))) == (2, True, before), text


async def test_no_cluster_is_founded_beside_a_bare_mount_point(box, mounts, tmp_path):
    if tmp_path.stat().st_dev != os.stat("/").st_dev:
        pytest.skip("the temporary directory is not on the root file system")
    disk = mounts.disk("a")
    code, text = await box.run("serve", *data_options([disk, tmp_path / "b"]))
    assert (code, "on the root file system" in text, list(disk.iterdir())) == (2, True, [])


async def test_an_offline_command_does_not_guess_its_node(box, tmp_path):
    code, text = await box.run("storage", "rebuild-index", DYNAFS_DATA=f"{tmp_path}/a:{tmp_path}/b")
    assert (code, "choose one node" in text) == (2, True)


def test_a_hung_disk_gets_no_further_calls_and_holds_up_no_other(tmp_path, monkeypatch):
    calls, back = disks.DiskCalls(), threading.Event()
    with monkeypatch.context() as patch, pytest.raises(StoreRefused, match="does not respond"):  # noqa: PT012
        patch.setattr(disks, "ANSWER_S_MAX", 0)
        calls.run(tmp_path / "a", back.wait)
    with pytest.raises(StoreRefused, match="does not respond"):
        calls.run(tmp_path / "a", lambda: 1)
    assert calls.run(tmp_path / "b", lambda: 1) == 1
    back.set()


@pytest.mark.parametrize("call", ["lstat", "open"])
def test_a_machine_starts_beside_a_disk_that_hangs(tmp_path, monkeypatch, call):
    paths, back, real = [tmp_path / "a", tmp_path / "hung"], threading.Event(), getattr(os, call)
    Directories(Launch(data=paths[0]), paths, 1).establish()

    def hanging(path, *arguments, **options):
        if str(path).startswith(str(paths[1])):
            assert threading.current_thread() is not threading.main_thread(), "the supervisor would hang"
            back.wait()
        return real(path, *arguments, **options)

    with monkeypatch.context() as patch:
        patch.setattr(disks, "ANSWER_S_MAX", 3)
        patch.setattr(os, call, hanging)
        directories = Directories(Launch(data=paths[0]), paths, 1)
        directories.check_unused()
        stock = directories.take_stock()
    back.set()
    assert (list(stock.nodes), list(stock.problems)) == (paths[:1], paths[1:])
