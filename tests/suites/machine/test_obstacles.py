"""Owners, modes, mounts and inodes: each is named with its path and its cure, and none is taken for damage."""

import os
import re
import shutil

import pytest

from dynafs.config.obstacles import lack_of_inodes
from dynafs.errors import DynafsError
from tests.support.commands import start_command
from tests.support.confinement import UNPRIVILEGED, mounted
from tests.support.operating.single_disk import BODY, OTHER_USER, read, start, store
from tests.support.waiting import until

DESTRUCTIVE = re.compile(
    "from-scratch|rebuild-index|restore|replace|init-disk|delete(?!d data)|damaged|missing|has failed| failed  "
)
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")


async def is_stored(box, name):
    try:
        await store(box, name, os.urandom(1 << 20))
    except DynafsError:
        return False
    return True


async def stopped_node(box, data):
    """Leave a directory with an object and a checkpoint."""
    await start(box, data)
    await store(box)
    await box.ok("jobs", "--start", "checkpoint")
    await until(lambda: list(data.glob("checkpoints/2*")))
    await box.stop()


async def refusal(box, data):
    """Return the message of a start that fails, and nothing for one that succeeds."""
    with box.log.open("w") as log:
        box.process = await start_command("serve", f"--data={data}", stdout=log, stderr=log, variables=box.variables)
    await until(lambda: box.process.returncode is not None or box.events("node.login"))
    if box.process.returncode is None:
        return ""
    assert box.process.returncode == 2
    return box.log.read_text()


async def status_with(box, words):
    async def found():
        code, text = await box.run("status")
        return (code, text) if words in text else None

    return await until(found)


def contents(data):
    return {path: path.read_bytes() for path in data.rglob("*") if path.is_file()}


def assert_harmless(text, path, cure, tmp_path):
    assert str(path) in text
    assert cure in text
    assert not DESTRUCTIVE.search(text.replace(str(tmp_path), "")), text


async def test_each_unreadable_file_is_named_with_its_cure_and_nothing_changes(box, tmp_path):
    data = tmp_path / "data"
    box.variables |= UNPRIVILEGED | {"DYNAFS_HTTP_TLS_AUTO": "true"}
    await start(box, data)
    await box.stop()
    del box.variables["DYNAFS_HTTP_TLS_AUTO"]
    await stopped_node(box, data)
    before = contents(data)
    # One of each kind: tables and logs differ only in their numbers.
    kinds = {re.sub(r"\d+", "", str(path.relative_to(data))): path for path in (data, *sorted(data.rglob("*")))}
    unread = [kinds.pop(kind) for kind in list(kinds) if re.search("LOG|audit", kind)]
    assert {"index/.sst", "index/CURRENT", "segments/.segment", "ring", "node.key", "tls.pem"} <= kinds.keys()
    for path in kinds.values():
        mode = path.stat().st_mode
        path.chmod(0)
        text = await refusal(box, data)
        path.chmod(mode)
        assert_harmless(text, path, "chmod u+rw", tmp_path)
        assert contents(data) == before, path

    for path in unread:
        path.chmod(0)
    await start(box, data)
    await store(box, "audited", b"")
    await status_with(box, f"chmod u+rw {data / 'audit.log'}")
    assert await read(box) == BODY


async def test_a_segment_that_a_running_node_may_not_open_is_not_given_up(box, tmp_path):
    data = tmp_path / "data"
    box.variables |= UNPRIVILEGED
    await start(box, data)
    await store(box)
    (segment,) = (data / "segments").iterdir()
    segment.chmod(0)
    for name in ("same", "again"):
        with pytest.raises(DynafsError):
            await store(box, name)
    _, text = await box.run("status")
    segment.chmod(0o600)
    assert not box.events("chunk.quarantined")
    assert_harmless(text.partition("Next:")[2], segment, "chmod u+rw", tmp_path)
    assert await read(box) == BODY


@as_root
async def test_after_a_start_as_another_user_every_command_advises_chown(box, tmp_path):
    data = tmp_path / "data"
    await stopped_node(box, data)
    os.chown(data, OTHER_USER, -1)
    await start(box, data)
    await box.stop()
    assert "chown -R nobody" in "".join(one["reason"] for one in box.events("directory.foreign"))

    # The roles are swapped, because the command keeps its user id.
    os.chown(data, 0, -1)
    for path in (data / "index").iterdir():
        os.chown(path, OTHER_USER, -1)
    box.variables |= UNPRIVILEGED
    before, option = contents(data), f"--data={data}"
    texts = [await refusal(box, data)]
    for command in (
        ("config", "check", option),
        ("storage", "rebuild-index", option),
        ("storage", "rebuild-index", option, "--from-scratch", "--yes"),
        ("storage", "restore-index", option, "--yes"),
        ("storage", "move-index", option, f"--set=storage.index_dir={tmp_path / 'ssd'}"),
        ("storage", "export", data, f"--to={tmp_path / 'out'}"),
    ):
        code, text = await box.run(*command)
        assert code == 2, text
        texts.append(text)
    for text in texts:
        assert_harmless(text, data / "index", f"chown -R root {data}/", tmp_path)
        assert "belongs to nobody" in text
    assert contents(data) == before

    for path in (data / "index").iterdir():
        os.chown(path, 0, -1)
    await start(box, data)
    assert await read(box) == BODY


async def test_a_running_node_names_a_directory_that_it_may_not_use_and_goes_on_after_the_cure(box, tmp_path):
    data = tmp_path / "data"
    box.variables |= UNPRIVILEGED
    await start(box, data)
    await store(box)
    for folder in (data / "index", data):
        folder.chmod(0)
        assert not await is_stored(box, "refused")
        code, text = await box.run("status")
        assert await read(box) == BODY
        folder.chmod(0o700)
        assert code, text
        assert_harmless(text, folder, f"chmod u+rwx {folder}`", tmp_path)
        await until(lambda: is_stored(box, "new"))


async def test_a_machine_does_not_give_up_a_disk_that_it_may_not_use(box, tmp_path):
    disks = [tmp_path / "a", tmp_path / "b"]
    box.variables |= UNPRIVILEGED
    await box.start(disks)
    await box.settled(2)
    (disks[1] / "managed").chmod(0)
    box.kill("box-2")
    _, text = await status_with(box, f"the disk {disks[1]}")
    (disks[1] / "managed").chmod(0o700)
    assert_harmless(text, disks[1], "chmod u+rwx", tmp_path)
    await box.logged("node.started", count=2, node="box-2")


async def test_a_read_only_mount_is_named_and_can_be_exported(box, tmp_path):
    data, point = tmp_path / "data", tmp_path / "point"
    await stopped_node(box, data)
    with mounted("mount --bind data point && mount -o remount,bind,ro point", point) as (variables, _):
        box.variables |= variables
        for text in (await refusal(box, point), (await box.run("storage", "rebuild-index", f"--data={point}"))[1]):
            assert_harmless(text, point, f"mount -o remount,rw {point}", tmp_path)
        await box.ok("storage", "export", point, f"--to={tmp_path / 'out'}")
    assert (tmp_path / "out/bucket/file").read_bytes() == BODY


async def test_a_disk_without_inodes_is_a_problem_that_names_them(box, tmp_path):
    point = tmp_path / "point"
    script = "truncate -s 200M image && mkfs.ext4 -q -N 128 image && mount -o loop image point"
    with mounted(script, point) as (variables, seen):
        box.variables |= variables
        await start(box, point / "data")
        await store(box)
        (seen / "other").mkdir()
        for number in range(os.statvfs(seen).f_favail):
            (seen / "other" / str(number)).touch()
        code, text = await box.run("status")
        assert (code, "run out of inodes" in text, "about 0 B more" in text) == (1, True, True), text
        await box.stop()
        assert_harmless(await refusal(box, point / "data"), point, "free inodes", tmp_path)

        shutil.rmtree(seen / "other")
        await start(box, point / "data")
        assert await read(box) == BODY
        await box.ok("status")
        await box.stop()


@pytest.mark.parametrize(("free", "is_lacking"), [(0, True), (-1, False)])
def test_an_unknown_number_of_free_inodes_is_no_lack(tmp_path, monkeypatch, free, is_lacking):
    """CephFS counts its files, and reports -1 free inodes."""
    status = os.statvfs_result((4096, 4096, 10**9, 10**9, 10**9, 5000, free, free, 0, 255))
    monkeypatch.setattr(os, "statvfs", lambda _: status)
    assert (lack_of_inodes(tmp_path) is not None) == is_lacking


async def test_the_first_start_refuses_a_file_system_whose_modes_the_second_would_refuse(box, machines, tmp_path):
    await start(member := machines("member"), tmp_path / "member")
    token = re.search(r"\S{60,}", await member.ok("join-token"))[0]
    point = tmp_path / "point"
    with mounted("truncate -s 200M image && mkntfs -qFf image && ntfs-3g image point", point) as (variables, seen):
        box.variables |= variables
        text = await refusal(box, point / "data")
        await box.stop()
        assert text
        _, joining = await box.run("serve", f"--data={point / 'data'}", f"--join={token}")
        for one in (text, joining):
            assert "umask=077" in one
            assert "chmod" not in one
        assert not contents(seen)


async def test_a_node_runs_and_takes_checkpoints_without_sockets_and_links(box, tmp_path):
    point = tmp_path / "point"
    # The loop device is marked to go with its last user.
    script = (
        "truncate -s 200M image && mkfs.exfat image && device=$(losetup -f --show image) && "
        "{ mount.exfat-fuse -o umask=077 $device point; code=$?; losetup -d $device; exit $code; }"
    )
    with mounted(script, point) as (variables, seen):
        box.variables |= variables
        await start(box, point / "data")
        await store(box)
        await box.ok("jobs", "--start", "checkpoint")
        await until(lambda: list(seen.glob("data/checkpoints/2*")))
        await box.stop()
    assert [one["path"] for one in box.events("prompt.unavailable")] == [str(point / "data/attach.sock")]
