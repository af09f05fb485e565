"""`dynafs get` never damages local files."""

import asyncio
import os
import shlex
import signal
import stat
import sys
import tempfile
from pathlib import Path

import pytest
import pytest_asyncio

from dynafs.client import DynafsClient
from dynafs.client.destination import draft
from tests.support.cli.own_process import dynafs
from tests.support.local_cluster import shares_cluster
from tests.support.native.odd_servers import answering

CONTENTS = b"from the cluster"


@pytest_asyncio.fixture(loop_scope="module")
async def url(cluster, own_bucket) -> str:
    async with DynafsClient(cluster.url()) as client:
        await client.put(own_bucket, "x", CONTENTS)
    return cluster.url()


@pytest.fixture
def here(tmp_path: Path) -> Path:
    """Return an empty directory."""
    made = tmp_path / "here"
    made.mkdir()
    return made


@shares_cluster
async def test_other_files_in_the_directory_stay(url: str, own_bucket, tmp_path: Path) -> None:
    """Whatever their names are; links among them are not followed, and no draft is left."""
    (tmp_path / "mine.part").write_bytes(b"precious")
    (tmp_path / "victim").write_bytes(b"victim")
    (tmp_path / "note.part").symlink_to("victim")
    for name in ("mine", "note"):
        assert (await dynafs("get", f"{own_bucket}/x", tmp_path / name, url=url))[0] == 0
        assert (tmp_path / name).read_bytes() == CONTENTS
    assert (tmp_path / "mine.part").read_bytes() == b"precious"
    assert (tmp_path / "victim").read_bytes() == b"victim"
    assert {one.name for one in tmp_path.iterdir()} >= {"mine", "mine.part", "note", "note.part", "victim"}
    assert not list(tmp_path.glob(".*"))


@shares_cluster
async def test_links_and_modes_stay_and_a_whole_file_takes_the_place(url: str, own_bucket, tmp_path: Path) -> None:
    """A symbolic link is followed, also a dangling one; a replaced file keeps its mode."""
    real, link = tmp_path / "real", tmp_path / "sub" / "link"
    (tmp_path / "sub").mkdir()
    real.write_bytes(b"old")
    real.chmod(0o604)
    link.symlink_to("../real")
    assert (await dynafs("get", f"{own_bucket}/x", link, url=url))[0] == 0
    assert (link.is_symlink(), real.read_bytes()) == (True, CONTENTS)
    assert stat.S_IMODE(real.stat().st_mode) == 0o604
    dangling = tmp_path / "dangling"
    dangling.symlink_to("sub/new")
    assert (await dynafs("get", f"{own_bucket}/x", dangling, url=url))[0] == 0
    assert (dangling.is_symlink(), (tmp_path / "sub" / "new").read_bytes()) == (True, CONTENTS)
    mask = os.umask(0)
    os.umask(mask)
    assert stat.S_IMODE((tmp_path / "sub" / "new").stat().st_mode) == 0o666 & ~mask
    loop = tmp_path / "loop"
    loop.symlink_to("loop")
    code, _, err = await dynafs("get", f"{own_bucket}/x", loop, url=url)
    assert (code, "Traceback" in err, loop.is_symlink()) == (2, False, True)


@shares_cluster
async def test_devices_and_pipes_are_written_to(url: str, own_bucket, tmp_path: Path) -> None:
    """A device or FIFO is not replaced, also when a link names it."""
    fifo, link = tmp_path / "fifo", tmp_path / "null"
    os.mkfifo(fifo)
    link.symlink_to("/dev/null")
    assert (await dynafs("get", f"{own_bucket}/x", link, url=url))[0] == 0
    assert stat.S_ISCHR(link.stat().st_mode)
    task = asyncio.create_task(dynafs("get", f"{own_bucket}/x", fifo, url=url))
    assert await asyncio.to_thread(fifo.read_bytes) == CONTENTS
    assert (await task)[0] == 0
    assert stat.S_ISFIFO(fifo.stat().st_mode)
    assert (await dynafs("get", f"{own_bucket}/x", "/dev/stdout", url=url))[1] == CONTENTS.decode()
    code, _, err = await dynafs("get", f"{own_bucket}/x", "/dev/full", url=url)
    assert (code, "/dev/full: no space left on device" in err) == (2, True)


@shares_cluster
async def test_stdout_that_is_a_file_is_written_to_by_any_name(url: str, own_bucket, tmp_path: Path) -> None:
    """`/dev/fd/1 >> log` appends to the log."""
    log = tmp_path / "log"
    log.write_bytes(b"before ")
    with log.open("ab") as out:
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-m", "dynafs", "get", f"{own_bucket}/x", "/dev/fd/1", "--url", url, stdout=out
        )
        assert await process.wait() == 0
    assert log.read_bytes() == b"before " + CONTENTS


@shares_cluster
async def test_directories_take_the_last_part_of_the_name(url: str, own_bucket, here: Path) -> None:
    """Unless it cannot name a local file; a name may be as long as the file system allows."""
    long = "n" * 255
    async with DynafsClient(url) as client:
        for path in (f"a/{long}", "a/..", "dir/"):
            await client.put(own_bucket, path, CONTENTS)
    assert (await dynafs("get", f"{own_bucket}/a/{long}", here, url=url))[0] == 0
    assert [one.name for one in here.iterdir()] == [long]
    for path in ("a/..", "dir/"):
        code, _, err = await dynafs("get", f"{own_bucket}/{path}", here, url=url)
        assert (code, "name one as FILE" in err) == (2, True)
    code, _, err = await dynafs("get", f"{own_bucket}/x", f"{here}/none/", url=url)
    assert (code, "no such directory" in err) == (2, True)
    assert (await dynafs("get", f"{own_bucket}/x", "", url=url))[0] == 2
    assert (await dynafs("get", f"{own_bucket}/x", "/dev/fd/99", url=url))[0] == 2
    assert [one.name for one in here.iterdir()] == [long]


@shares_cluster
async def test_what_fails_leaves_the_local_file(url: str, own_bucket, here: Path) -> None:
    """Not found, broken off, wrong bytes, a directory that cannot be written: nothing changes."""
    local = here / "local"
    local.write_bytes(b"mine")
    assert (await dynafs("get", f"{own_bucket}/none", local, url=url))[0] == 1
    head = b'HTTP/1.1 200 OK\r\nX-Dynafs-Version: 1-n1-0\r\nETag: "' + b"0" * 32 + b'"\r\nContent-Length: '
    async with answering(head + b"9\r\n\r\nshort") as other:
        code, _, err = await dynafs("get", f"{own_bucket}/x", local, url=other)
        assert (code, "broke off" in err) == (2, True)
    async with answering(head + b"5\r\n\r\nwrong") as other:
        code, _, err = await dynafs("get", f"{own_bucket}/x", local, url=other)
        assert (code, "not those of version" in err) == (1, True)
    page = b"HTTP/1.1 %s\r\nContent-Type: text/html\r\nContent-Length: 6\r\n\r\n<html>"
    for status in (b"200 OK", b"404 Not Found", b"502 Bad Gateway"):
        async with answering(page % status) as other:
            code, _, err = await dynafs("get", f"{own_bucket}/x", local, url=other)
            assert (code, "dynafs node" in err, other in err) == (2, True, True)
    assert local.read_bytes() == b"mine"
    code, _, err = await dynafs("get", f"{own_bucket}/x", here / "none" / "x", url=url)
    assert (code, "no such file or directory" in err) == (2, True)
    code, _, err = await dynafs("get", f"{own_bucket}/x", "/proc/x", url=url)
    assert (code, "/proc: cannot create a file in it" in err) == (2, True)
    assert list(here.iterdir()) == [local]


@shares_cluster
async def test_a_full_disk_is_named_and_leaves_nothing(cluster, own_bucket, here: Path) -> None:
    """Tested with a limit on the size of files."""
    async with DynafsClient(cluster.url()) as client:
        await client.put(own_bucket, "big", bytes(3_000_000))
    command = shlex.join(
        [sys.executable, "-m", "dynafs", "get", f"{own_bucket}/big", f"{here}/big", "--url", cluster.url()]
    )
    script = f"ulimit -f 1000; exec {command}"
    process = await asyncio.create_subprocess_exec("sh", "-c", script, stderr=asyncio.subprocess.PIPE)
    _, err = await process.communicate()
    assert (process.returncode, err.decode()) == (2, f"error: {here}/big: file too large\n")
    assert list(here.iterdir()) == []


def test_a_file_that_may_not_be_written_stays() -> None:
    """Not even when its directory can be written."""
    user = os.geteuid()
    with tempfile.TemporaryDirectory() as directory:
        local = Path(directory) / "local"
        local.write_bytes(b"mine")
        local.chmod(0o444)
        Path(directory).chmod(0o777)
        os.seteuid(user or 65534)  # root may write anything
        try:
            with pytest.raises(PermissionError), draft(local) as destination:
                destination.write(b"x")
        finally:
            os.seteuid(user)
        assert local.read_bytes() == b"mine"
        assert list(Path(directory).iterdir()) == [local]


@pytest.mark.parametrize(("number", "code"), [(signal.SIGINT, 130), (signal.SIGTERM, 143), (signal.SIGHUP, 129)])
async def test_signals_leave_nothing(here: Path, number: signal.Signals, code: int) -> None:
    """They remove the draft of a download, which only its owner may read; no traceback."""
    head = b'HTTP/1.1 200 OK\r\nX-Dynafs-Version: 1-n1-0\r\nETag: "x"\r\nContent-Length: 99\r\n\r\n'
    async with answering(head + b"some", hold=True) as other:
        process = await asyncio.create_subprocess_exec(
            sys.executable,
            "-m",
            "dynafs",
            "get",
            "demo/x",
            str(here / "x"),
            "--url",
            other,
            stderr=asyncio.subprocess.PIPE,
            # Under nohup the command would inherit that the signal is ignored, and respect it.
            preexec_fn=lambda: signal.signal(number, signal.SIG_DFL),
        )
        async with asyncio.timeout(30):
            while not (drafts := list(here.iterdir())) or drafts[0].stat().st_size == 0:
                await asyncio.sleep(0.02)
        assert stat.S_IMODE(drafts[0].stat().st_mode) == 0o600
        process.send_signal(number)
        _, err = await process.communicate()
    assert (process.returncode, err) == (code, b"")
    assert list(here.iterdir()) == []


def test_a_draft_replaces_files_only(tmp_path: Path) -> None:
    """A FIFO that appears at the target during the download stays."""
    target = tmp_path / "x"
    with pytest.raises(OSError, match="no longer a regular file"), draft(target) as destination:  # noqa: PT012
        destination.write(b"x")
        os.mkfifo(target)
    assert [one.name for one in tmp_path.iterdir()] == ["x"]
    assert stat.S_ISFIFO(target.stat().st_mode)
