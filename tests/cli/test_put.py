"""`dynafs put`: files, streams, names and types."""

import asyncio
import json
import os
import sys
from pathlib import Path

import pytest

from dynafs.client import DynafsClient
from dynafs.core.files.content_type import guess_content_type
from dynafs.errors import Overloaded, SourceChanged
from dynafs.objects.gateway.multipart import MultipartGateway
from tests.support.cli.own_process import dynafs
from tests.support.local_cluster import shares_cluster
from tests.support.waiting import until


async def stored(cluster, bucket: str, name: str) -> bytes:
    async with DynafsClient(cluster.url()) as client:
        return await client.get(bucket, name)


@shares_cluster
async def test_streams_of_any_name_are_read(cluster, own_bucket, tmp_path: Path) -> None:
    """Standard input by its names, process substitution, a FIFO with a late writer, a device, /proc, and a file as
    standard input, from its current position."""
    url, fifo, source = cluster.url(), tmp_path / "fifo", tmp_path / "source"
    for name in ("-", "/dev/stdin"):
        assert (await dynafs("put", name, f"{own_bucket}/x", url=url, data=b"in " + name.encode()))[0] == 0
        assert await stored(cluster, own_bucket, "x") == b"in " + name.encode()
    os.mkfifo(fifo)
    task = asyncio.create_task(dynafs("put", fifo, f"{own_bucket}/fifo", url=url))
    contents = os.urandom(300_000)
    await asyncio.to_thread(fifo.write_bytes, contents)
    assert (await task)[0] == 0
    assert await stored(cluster, own_bucket, "fifo") == contents
    source.write_bytes(b"0123456789")
    script = (
        'dynafs() { "$PYTHON" -m dynafs "$@"; }; set -e; '
        f"dynafs put <(printf sub) {own_bucket}/sub; "
        f"dynafs put /proc/self/cmdline {own_bucket}/proc; "
        f"(dd bs=1 count=4 of=/dev/null; dynafs put - {own_bucket}/rest) < {source}; "
        f"dynafs put /dev/null {own_bucket}/null"
    )
    environment = {**os.environ, "PYTHON": sys.executable, "DYNAFS_URL": url}
    process = await asyncio.create_subprocess_exec(
        "bash", "-c", script, env=environment, stdout=asyncio.subprocess.DEVNULL, stderr=asyncio.subprocess.PIPE
    )
    _, err = await process.communicate()
    assert process.returncode == 0, err
    assert [await stored(cluster, own_bucket, name) for name in ("sub", "rest", "null")] == [b"sub", b"456789", b""]
    assert b"dynafs\0put\0/proc/self/cmdline" in await stored(cluster, own_bucket, "proc")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("{dir}", "demo/x"), "is a directory"),
        (("", "demo/x"), "'': no such file or directory"),
        (("{dir}/none", "demo/x"), "none: no such file or directory"),
        (("-", "demo/dir/"), "standard input has no name of its own"),
        (("/dev/null", "demo/dir/"), "/dev/null has no name of its own"),
        (("{dir}/caf\udce9", "demo/"), "is not valid UTF-8"),
        (("{dir}/caf\udce9", "demo/caf\udce9"), "is not valid UTF-8"),
        (("{dir}/a", "{dir}/a", "demo/x"), "several files need a name that ends in /"),
        (("{dir}/a", "demo"), "name an object as BUCKET/PATH"),
    ],
)
async def test_what_cannot_be_stored_is_wrong_usage(tmp_path: Path, arguments: tuple[str, ...], message: str) -> None:
    """Exit code 2 and a message, before any request."""
    (tmp_path / "caf\udce9").write_bytes(b"")
    (tmp_path / "a").write_bytes(b"")
    given = [one.replace("{dir}", str(tmp_path)) for one in arguments]
    code, _, err = await dynafs("put", *given, url="http://127.0.0.1:1", data=b"")
    assert (code, message in err, "Traceback" in err) == (2, True, False), err


@pytest.mark.parametrize("command", ["get", "rm", "stat", "ls", "explain"])
async def test_remote_names_that_are_not_utf8_are_wrong_usage(command: str) -> None:
    """Exit code 2 and a message, before any request."""
    code, _, err = await dynafs(command, "demo/caf\udce9", url="http://127.0.0.1:1")
    assert (code, "is not valid UTF-8" in err, "Traceback" in err) == (2, True, False), err


@shares_cluster
async def test_local_names_that_are_not_utf8_work(cluster, own_bucket, tmp_path: Path) -> None:
    """Any name that the file system accepts; messages escape its bytes."""
    source = tmp_path / "caf\udce9"
    source.write_bytes(b"coffee")
    assert (await dynafs("put", source, f"{own_bucket}/x", url=cluster.url()))[0] == 0
    code, _, err = await dynafs("put", f"{source}.none", f"{own_bucket}/x", url=cluster.url())
    assert (code, "caf\\xe9.none: no such file" in err) == (2, True)


@shares_cluster
async def test_several_files_go_on_when_one_fails(cluster, own_bucket, tmp_path: Path) -> None:
    """The others are stored; the exit code is the worst one, and each failure has its message."""
    for name in "ac":
        (tmp_path / name).write_bytes(name.encode())
    files = [tmp_path / "a", tmp_path / "none", tmp_path, tmp_path / "c"]
    code, out, err = await dynafs("put", *files, f"{own_bucket}/d/", "--json", url=cluster.url())
    assert [await stored(cluster, own_bucket, f"d/{name}") for name in "ac"] == [b"a", b"c"]
    assert (code, "none: no such file" in err, "is a directory" in err) == (2, True, True)
    assert [row.get("path") for row in json.loads(out)] == ["d/a", None, None, "d/c"]


@shares_cluster
async def test_rm_goes_on_when_one_fails(cluster, own_bucket) -> None:
    """The others are deleted; exit code 1 and the name of the one that failed."""
    async with DynafsClient(cluster.url()) as client:
        for name in "ac":
            await client.put(own_bucket, name, b"")
        code, out, err = await dynafs(
            "rm", f"{own_bucket}/a", f"{own_bucket}/missing", own_bucket, f"{own_bucket}/c", "--json", url=cluster.url()
        )
        assert (code, "missing" in err, f"'{own_bucket}': name an object" in err) == (2, True, True), err
        assert [row.get("path") for row in json.loads(out)] == ["a", None, "c"]
        assert (await dynafs("rm", f"{own_bucket}/missing", url=cluster.url()))[0] == 1
        assert [row async for row in client.list(own_bucket)] == []


@shares_cluster
@pytest.mark.parametrize("change", ["grow", "shrink"])
async def test_a_file_that_changes_its_size_is_not_stored(cluster, own_bucket, tmp_path: Path, change: str) -> None:
    """The client sends exactly the announced size, or fails and stores nothing."""
    source = tmp_path / "log"
    source.write_bytes(bytes(5_000_000))

    def disturb(_: int) -> None:
        os.truncate(source, 5_000_100 if change == "grow" else 2_000_000)

    async with DynafsClient(cluster.url()) as client:
        await client.put(own_bucket, "other", b"")
        with pytest.raises(SourceChanged, match="grew" if change == "grow" else "shrank"):
            await client.put(own_bucket, "log", source, on_progress=disturb)
        assert [file.path async for file in client.list(own_bucket)] == ["other"]
        source.write_bytes(b"")
        assert (await client.put(own_bucket, "log", source)).size_bytes == 0


@pytest.mark.parametrize(
    ("name", "content_type"),
    [
        ("a.tar.gz", "application/gzip"),
        ("a.TGZ", "application/gzip"),
        ("page.html.gz", "application/gzip"),
        ("a.tar.bz2", "application/x-bzip2"),
        ("a.csv.xz", "application/x-xz"),
        ("a.tar.zst", "application/zstd"),
        ("page.html", "text/html"),
        ("dir.gz/page.html", "text/html"),
        ("b//[x", "application/octet-stream"),
        ("data:text/html,x", "application/octet-stream"),
        ("http://x/y.png", "image/png"),
        ("", "application/octet-stream"),
    ],
)
def test_content_type_is_that_of_the_outermost_format(name: str, content_type: str) -> None:
    """A compressed file is no HTML, and no name is a URL."""
    assert guess_content_type(name) == content_type


async def test_ctrl_c_ends_a_put_that_waits_for_its_source(cluster) -> None:
    """Also while standard input is open and silent; nothing is stored."""
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        "dynafs",
        "put",
        "-",
        "demo/x",
        "--url",
        cluster.url(),
        stdin=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
    )
    process.stdin.write(b"some")
    async with DynafsClient(cluster.url()) as client, asyncio.timeout(30):
        while [name async for name in client.buckets()] != ["demo"]:
            await asyncio.sleep(0.02)
        process.send_signal(2)
        assert (await process.stderr.read(), await process.wait()) == (b"", 130)
        assert [row async for row in client.list("demo")] == []


async def test_a_large_file_goes_on_where_it_was_cut_off(cluster, tmp_path: Path, monkeypatch) -> None:
    """The second command sends only the parts that the first one did not."""
    source, contents = tmp_path / "film.mp4", os.urandom((50 << 20) + 5)
    source.write_bytes(contents)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    complete, has_ended = MultipartGateway.complete, asyncio.Event()

    async def never_complete(*_: object) -> None:
        await has_ended.wait()
        raise Overloaded("the client has gone", retry_after_s=1)

    # Otherwise the first command could finish before its signal arrives.
    monkeypatch.setattr(MultipartGateway, "complete", never_complete)
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "dynafs", "put", source, "demo/", env={**os.environ, "DYNAFS_URL": cluster.url()}
    )
    async with DynafsClient(cluster.url()) as client:
        upload_id = await until(lambda: "".join(kept.read_text() for kept in tmp_path.glob("state/dynafs/uploads/*")))
        while not (stored := (await client.show_upload(upload_id)).parts):
            await asyncio.sleep(0.01)
        process.terminate()
        assert await process.wait() == 143
        has_ended.set()
        monkeypatch.setattr(MultipartGateway, "complete", complete)
        assert (await dynafs("put", source, "demo/", url=cluster.url()))[0] == 0
        assert (await client.show_upload(upload_id)).file is not None, f"{stored} were sent for nothing"
        assert await client.get("demo", "film.mp4") == contents
        assert [*tmp_path.glob("state/dynafs/uploads/*")] == []


@shares_cluster
async def test_conditions_protect_what_others_have_written(cluster, own_bucket) -> None:
    """--if-absent creates a file once, --if-match replaces and deletes only what was read."""
    url = cluster.url()

    async def put(data: bytes, *options: str) -> int:
        return (await dynafs("put", "-", f"{own_bucket}/lock", *options, url=url, data=data))[0]

    assert await put(b"first", "--if-absent") == 0
    assert await put(b"second", "--if-absent") == 1
    async with DynafsClient(url) as client:
        etag = (await client.stat(own_bucket, "lock")).etag
    assert await put(b"second", "--if-match", etag) == 0
    assert await put(b"third", "--if-match", etag) == 1
    assert (await dynafs("rm", f"{own_bucket}/lock", "--if-match", etag, url=url))[0] == 1
    assert await stored(cluster, own_bucket, "lock") == b"second"
    code, _, error = await dynafs("rm", f"{own_bucket}/lock", f"{own_bucket}/other", "--if-match", etag, url=url)
    assert (code, "--if-match belongs to one object" in error) == (2, True)
