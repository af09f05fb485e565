"""Disks that are added, unmounted, swapped and replaced."""

import asyncio
import fcntl
import os
import signal

from aiohttp import ClientSession

from dynafs.launch.machine import probe
from tests.support.machines import FILES, check_files, write_files
from tests.support.waiting import until


async def test_a_missing_disk_stops_only_its_node_and_is_replaced_only_when_confirmed(box, mounts):
    box.shorten_wait_after_loss()
    a, b, c = disks = [mounts.disk(name) for name in "abc"]
    await box.start(disks)
    assert (await box.settled(3)).machines[0].disk_bytes == 3 * (512 << 20)
    await write_files(box)

    mounts.unmount(b)
    assert "box-2 is missing" in (await box.logged("machine.disk_unusable", path=str(b)))["reason"]
    await check_files(box)
    assert (list(b.iterdir()), len(box.events("machine.node_exited"))) == ([], 1)
    mounts.disk("b")
    await box.settled(3)
    assert "restart in turn" in await box.ok("machine", "restart", "box", "--yes")
    await box.stop()

    # The founder's disk is dead, and another one has taken its mount point.
    mounts.unmount(a, c)
    mounts.disk("c", at="a")
    mounts.disk("new", at="c")
    await box.start(disks)
    assert "box-1 is missing" in (await box.logged("machine.disk_unusable", path=str(c)))["reason"]
    assert list(c.iterdir()) == []
    await box.ok("machine", "init-disk", c)
    (machine,) = (await box.settled(3)).machines
    assert (machine.nodes, machine.disks) == (["box-1", "box-2", "box-3"], 3)
    await box.ok("census")
    await check_files(box)


async def test_status_names_a_failed_disk_and_its_remedy(box, mounts):
    _, b, _ = disks = [mounts.disk(name) for name in "abc"]
    await box.start(disks)
    await box.settled(3)
    await write_files(box)

    async def says(text, *command):
        return text in " ".join((await box.run(*command))[1].split())

    mounts.unmount(b)
    await box.logged("machine.disk_unusable", path=str(b))
    await until(lambda: says(f"the disk {b} of box has failed", "ring", "check"))
    assert await says("down on box: box-2; " + str(b), "ring", "status")
    code, text = await box.run("status")
    assert (code, f"the disk {b} of box has failed" in text, f"`dynafs machine init-disk {b}`" in text) == (
        1,
        True,
        True,
    )

    mounts.disk("new", at="b")
    await box.ok("machine", "init-disk", b)
    await until(lambda: says("box-2, resync: ", "ring", "status"))
    await until(lambda: says("healthy: All data is safe.", "status"), 180)


async def test_a_new_disk_waits_for_an_operators_changes_and_gets_the_second_copy(box, mounts):
    a, b = mounts.disk("a"), mounts.disk("b")
    await box.start([a], "--nodes-per-disk=2", "--set=storage.require_mount=true")
    await box.settled(2)
    await box.ok("ring", "stage", "zone", "box-1", "elsewhere")
    await box.stop()
    await box.start([a, b], "--set=storage.require_mount=true")
    assert "other changes are staged" in (await box.logged("machine.growth_delayed"))["reason"]
    await box.ok("ring", "commit", "--yes")
    found = await box.settled(3)
    assert {one.zone for one in found.nodes} == {"elsewhere"}
    assert abs(found.nodes[2].partitions - 16) <= 1
    await box.ok("ring", "stage", "copies", "2")
    await box.ok("ring", "commit", "--yes")
    assert (await box.settled(3)).nodes[2].partitions == 32


async def test_with_one_copy_the_other_disk_keeps_its_files_through_a_replacement(box, mounts):
    box.shorten_wait_after_loss()
    a, b = mounts.disk("a"), mounts.disk("b")
    await box.start([a, b], "--copies=1")
    await box.settled(2)
    await write_files(box)
    async with box.client() as client:
        kept = [path for path in FILES if (await client.locate("bucket", path)).nodes[0].node == "box-1"]
    mounts.unmount(b)
    await box.logged("machine.disk_unusable")
    mounts.disk("new", at="b")
    await box.ok("machine", "init-disk", b)

    async def is_back():
        return "all 2 nodes are up" in (text := (await box.run("ring", "check"))[1]) or "no other node has" in text

    # The node reports its loss until it restarts.
    await until(is_back, 180)
    await box.stop()
    await box.start([a, b])
    await box.settled(2)
    async with box.client() as client:
        await client.put("bucket", "new", b"")
        small = {path: FILES[path] for path in kept if len(FILES[path]) < 100}
        assert small
        assert {path: await client.get("bucket", path) for path in small} == small


async def test_a_mounted_disk_that_rejects_writes_stops_only_its_node_until_it_works_again(box, tmp_path):
    # The node hangs, too, and is not killed during the test.
    await box.start([tmp_path / "a", tmp_path / "b"], "--set=timeouts.shutdown_s=300")
    await box.settled(2)
    file, unwritable = tmp_path / "a/managed/probe", tmp_path / "link"
    unwritable.symlink_to(tmp_path)
    pid = box.events("node.started", node="box-1")[0]["pid"]
    os.kill(pid, signal.SIGSTOP)
    try:
        unwritable.rename(file)
        assert "rejects writes" in (await box.logged("machine.disk_unusable", path=str(tmp_path / "a")))["reason"]
        # Without a quorum, the other node serves the port only if none claims to be ready.
        await box.logged("peer.disconnected", node="box-2", peer="box-1")
        async with asyncio.timeout(60), ClientSession(headers={"Connection": "close"}) as session:
            for _ in range(20):
                async with session.get(f"{box.url}/readyz") as response:
                    assert (await response.json())["status"] == "no quorum"
    finally:
        os.kill(pid, signal.SIGCONT)
    await box.logged("machine.node_exited", node="box-1")
    file.unlink()
    await box.settled(2)
    assert len(box.events("machine.node_exited")) == 1


async def test_a_resting_disk_gets_no_write_until_its_node_uses_it_or_falls_silent(box, tmp_path):
    # A job that finds nothing to do is no use of the disk.
    await box.start([tmp_path / "a", tmp_path / "b"], "--set=healing.compaction_interval_s=1")
    await box.settled(2)
    file = tmp_path / "a/managed/probe"

    async def is_only_opened():
        file.unlink(missing_ok=True)
        await until(file.exists)
        await asyncio.sleep(0.2)
        return not file.read_bytes()

    await until(is_only_opened, 180)
    await write_files(box)
    await until(file.read_bytes)
    await until(is_only_opened, 180)
    pid = box.events("node.started", node="box-1")[0]["pid"]
    os.kill(pid, signal.SIGSTOP)
    try:
        await until(file.read_bytes)
    finally:
        os.kill(pid, signal.SIGCONT)


async def test_a_resting_disk_is_still_checked(tmp_path, monkeypatch):
    file = tmp_path / "managed/probe"
    file.parent.mkdir()
    monkeypatch.setattr(probe, "INTERVAL_S", 0.0)
    disk = probe.DiskProbe(tmp_path)
    await until(lambda: not disk.poll(is_resting=True) and file.exists() and file.read_bytes())
    (tmp_path / "link").symlink_to(tmp_path)
    (tmp_path / "link").rename(file)
    assert "rejects writes" in await until(lambda: disk.poll(is_resting=True))
    file.unlink()
    await until(lambda: not disk.poll(is_resting=True))
    assert file.read_bytes(), "only a write shows that the disk works again"


async def test_a_write_that_hangs_is_reported_until_it_returns(tmp_path, monkeypatch):
    (tmp_path / "managed").mkdir()
    os.mkfifo(tmp_path / "managed/probe")
    monkeypatch.setattr(probe, "HUNG_S", 0.1)
    disk = probe.DiskProbe(tmp_path)
    assert "does not respond" in await until(disk.poll)
    reader = os.open(tmp_path / "managed/probe", os.O_RDONLY | os.O_NONBLOCK)
    await until(lambda: not disk.poll())
    os.close(reader)


async def test_the_only_machine_restarts_without_a_disk_whose_data_is_rebuilt(box, mounts):
    disks = [mounts.disk(name) for name in "abcd"]
    await box.start(disks, "--set=healing.rebuild_after_s=0.5")
    await box.settled(4)
    mounts.unmount(disks[3])
    await box.logged("machine.node_exited", node="box-4")
    await box.ok("ring", "out", "box-4")

    async def is_rebuilt():
        found = await box.status()
        return found.step == "stable" and found.nodes[3].is_vacated

    await until(is_rebuilt, 180)
    assert "restart in turn" in await box.ok("machine", "restart", "box", "--yes")


async def test_a_replaced_disk_is_refilled_while_an_earlier_one_is_dead(box, mounts):
    """Two of four cannot pin the new key, so each of them has to accept it."""
    box.shorten_wait_after_loss()
    disks = [mounts.disk(name) for name in "abcd"]
    await box.start(disks, "--set=healing.rebuild_after_s=0.5", "--set=timeouts.request_s=2")
    await box.settled(4)
    await write_files(box)
    mounts.unmount(disks[3])
    await box.logged("machine.node_exited", node="box-4")
    await box.ok("ring", "out", "box-4")

    async def is_rebuilt():
        found = await box.status()
        return found.step == "stable" and found.nodes[3].is_vacated

    await until(is_rebuilt, 180)
    mounts.unmount(disks[2])
    await box.logged("machine.node_exited", node="box-3")
    mounts.disk("new", at="c")
    await box.ok("machine", "init-disk", disks[2])

    async def is_safe():
        return (await box.run("status"))[1].startswith("warning: ")

    await until(is_safe, 90)
    await check_files(box)


async def test_the_probe_does_not_end_in_the_page_cache(tmp_path, monkeypatch):
    write = os.write
    flags = []

    def noting(descriptor, data):
        if data == b"\n":
            flags.append(fcntl.fcntl(descriptor, fcntl.F_GETFL))
        return write(descriptor, data)

    (tmp_path / "managed").mkdir()
    monkeypatch.setattr(os, "write", noting)
    probe.DiskProbe(tmp_path).poll()
    await until(lambda: flags)
    assert flags[0] & os.O_DSYNC
