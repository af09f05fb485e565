"""The copies of a new machine."""

import asyncio
import os
import signal
import socket
from contextlib import closing, suppress
from pathlib import Path

import pytest

from dynafs.errors import DynafsError
from tests.support.machines import FILES, TOKEN, check_files, data_options, write_files
from tests.support.waiting import has_ended, until, until_equal

DISK_BYTES = 512 << 20


@pytest.fixture
def told(box, tmp_path):
    """Return what the machine has sent to systemd so far."""
    box.variables["NOTIFY_SOCKET"], lines = str(tmp_path / "notify"), []

    def read():
        with suppress(BlockingIOError):
            while True:
                lines.extend(manager.recv(4096).decode().splitlines())
        return lines

    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as manager:
        manager.bind(box.variables["NOTIFY_SOCKET"])
        yield read


async def put(port, path):
    """Write a file through one node; return once that is acknowledged."""
    head = f"PUT /v1/files/bucket/{path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nAuthorization: Bearer {TOKEN}\r\n"

    async def status():
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        with closing(writer):
            # In one piece, so that a small file takes the fast path.
            writer.write(f"{head}Content-Length: {len(FILES[path])}\r\n\r\n".encode() + FILES[path])
            return int((await reader.readline()).split()[1])

    await until_equal(201, status, 180)


async def crash(box):
    """Kill the supervisor and all its nodes."""
    supervisor = box.process.pid
    nodes = [int(one) for one in Path(f"/proc/{supervisor}/task/{supervisor}/children").read_text().split()]
    box.process.kill()
    for node in nodes:
        with suppress(ProcessLookupError):
            os.kill(node, signal.SIGKILL)
    await until(lambda: all(map(has_ended, nodes)))
    await box.process.wait()


async def is_readable(box):
    with suppress(DynafsError):
        await check_files(box)
        return True


async def test_a_new_machine_loses_no_acknowledged_file_with_one_disk(box, mounts, told):
    """Its first start is slow and crashes, and clients do not wait until it is ready."""
    a, _, c = disks = [mounts.disk(name) for name in "abc"]
    with box.slow_disk(c):
        await box.start(disks, event="node.started")
        await box.logged("node.started", node="box-2")
        await crash(box)
        await box.start(disks, event="node.started")
        await box.logged("node.started", 2)
        # Through the founder and through a node outside the ring, as small and as large files.
        writes = [asyncio.create_task(put(box.port + 1 + len(path) % 2, path)) for path in FILES]
        acknowledged, _ = await asyncio.wait(writes, timeout=1)
        assert (len(acknowledged), await box.readiness() == "ready", box.events("machine.started")) == (0, False, [])
        assert "READY=1" not in told()
    await until(lambda: "READY=1" in told(), 180)
    found = await box.status()
    assert (found.n, len(found.nodes)) == (3, 3)
    assert "3 replicas on 3 disks" in (await box.logged("machine.founded"))["keeps"]
    await asyncio.gather(*writes)

    mounts.unmount(a)
    await box.logged("machine.node_exited", node="box-1")
    await until(lambda: is_readable(box), 180)
    await put(box.port + 2, "file-1")


async def test_two_disks_keep_two_copies_and_lose_no_file_with_one(box, mounts):
    box.shorten_wait_after_loss()
    a, b = mounts.disk("a"), mounts.disk("b")
    await box.start([a, b / "one", b / "two"], "--set=cluster.max_clock_skew_ms=2000")
    (said,) = box.events("machine.founded")
    assert said["keeps"].startswith("2 replicas on 2 disks: if one fails, no object is lost, but reads and writes stop")
    assert 0.7 * DISK_BYTES < said["fits_bytes"] < DISK_BYTES
    await write_files(box)
    mounts.unmount(a)
    await box.logged("machine.node_exited", node="box-1")
    mounts.disk("new", at="a")
    await box.ok("machine", "init-disk", a)
    await until(lambda: is_readable(box), 180)


@pytest.mark.parametrize("copies", [1, 2])
async def test_advice_for_a_broken_disk_says_whether_it_gives_up_objects(box, mounts, copies):
    a, b = mounts.disk("a"), mounts.disk("b")
    await box.start([a, b], f"--copies={copies}")
    await box.settled(2)
    mounts.unmount(b)

    async def advice():
        text = " ".join((await box.run("status"))[1].partition("Next:")[2].split())
        return text if "init-disk" in text else ""

    await until(advice)
    text = await advice()
    assert ("only replica" in text, "dynafs minio set-aside" in text) == (copies == 1, copies == 1), text


async def test_a_script_may_still_raise_the_copies_of_a_new_machine(box, mounts):
    await box.start([mounts.disk(name) for name in "abcd"], event="node.started")
    for count in (3, 2):
        assert "keeps 3 replicas already" in await box.ok("ring", "stage", "copies", count)
        await box.ok("ring", "commit", "--yes")
        assert (await box.settled(4)).n == 3
    assert (await box.run("ring", "stage", "copies", "1"))[0] == 1


async def test_a_first_start_that_loses_a_disk_waits_until_fewer_copies_are_asked_for(box, machines, mounts, tmp_path):
    a, b, c = disks = [mounts.disk(name) for name in "abc"]
    with box.slow_disk(c):
        await box.start(disks, event="node.started")
        await box.logged("node.started", node="box-2")
        await crash(box)
    await box.start([a, b], event="machine.growth_delayed")
    assert "--copies 2" in box.events("machine.growth_delayed")[0]["reason"]
    assert (await box.readiness() == "ready", box.events("machine.started")) == (False, [])
    other = machines("other")
    other.variables["DYNAFS_CLUSTER_SECRET_FILE"] = str(a / "managed/cluster-secret")
    await other.start([tmp_path / "other"], f"--set=cluster.seeds=127.0.0.1:{box.peer_port}", event="seed.unanswered")
    await until(lambda: any("box is new" in one["reason"] for one in other.events("seed.unanswered")), 180)
    await other.stop()
    await box.stop()

    await box.start([a, b], "--copies=2", event="machine.growing")
    await crash(box)
    await box.start([a, b], "--copies=1")
    assert (await box.settled(2)).n == 2
    assert "this one keeps 2" in box.events("node.option_ignored")[0]["reason"]


@pytest.mark.parametrize(("first", "options"), [(2, ["--copies=1"]), (2, ["--set=cluster.n=1"]), (1, [])])
async def test_a_cluster_with_one_copy_keeps_it(box, mounts, first, options):
    disks = [mounts.disk("a"), mounts.disk("b")]
    await box.start(disks[:first], *options, event="machine.founded" if options else "node.login")
    await box.stop()
    code, text = await box.run("serve", *data_options(disks), "--copies=2")
    assert (code, "exists and keeps 1" in text) == (2, True), text
    assert "once the cluster has 2 disks, run `dynafs ring stage copies 2`" in text
    await box.start(disks)
    assert ((await box.settled(2)).n, box.events("machine.founded")) == (1, [])


async def test_a_machine_that_joins_takes_the_copies_of_its_cluster(box, machines, mounts, tmp_path):
    first = machines("first")
    await first.start([tmp_path / "first"], event="node.login")
    token = (await first.ok("join-token")).split()[0]
    disks = [mounts.disk("a"), mounts.disk("b")]
    code, text = await box.run("serve", *data_options(disks), "--join", token, "--copies=2")
    assert (code, "--copies is for a new cluster" in text) == (2, True), text
    await box.start(disks, "--join", token, event="machine.waiting")
    await write_files(box)
    assert ((await box.status()).n, box.events("machine.founded")) == (1, [])
