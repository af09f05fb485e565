"""What the suites of fsspec leave out."""

import errno
import os

import fsspec
import pytest
from fsspec.asyn import sync

from dynafs.client.requests import retries
from dynafs.errors import ServerUnreachable
from dynafs.filesystem import DynafsFileSystem, session
from dynafs.filesystem.part_writer import PartWriter
from tests.support.ports import free_port

pytestmark = pytest.mark.everyday

MIB = 1 << 20


def test_ranges_are_those_of_slices(fs, folder: str) -> None:
    data = os.urandom(3 * MIB + 5)
    fs.pipe_file(f"{folder}/x", data)
    for start, end in ((None, None), (0, 5), (MIB - 1, MIB + 1), (5, 5), (-3, None), (-9, -2), (3 * MIB, 9 * MIB)):
        assert fs.cat_file(f"{folder}/x", start, end) == data[start:end]
    assert fs.cat_file(f"{folder}/x", 9 * MIB) == b""
    assert fs.cat_ranges([f"{folder}/x"] * 2, [0, 7], [2, 9]) == [data[:2], data[7:9]]


def test_written_file_appears_at_the_end(fs, folder: str) -> None:
    """Written in parts of a given size, read through a cache."""
    data = os.urandom(3 * MIB + 5)
    with fs.open(f"{folder}/x", "wb", block_size=MIB) as file:
        for start in range(0, len(data), 300_000):
            file.write(data[start : start + 300_000])
        assert not fs.exists(f"{folder}/x")
    with fs.open(f"{folder}/x", block_size=100_000) as file:
        file.seek(MIB)
        assert file.read(10) == data[MIB : MIB + 10]
        file.seek(0)
        assert file.read() == data
    with pytest.raises(OSError, match="cannot be appended to"):
        fs.open(f"{folder}/x", "ab")


def test_failed_write_leaves_the_old_file(fs, folder: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its parts are not put together, however the program closes it."""
    fs.pipe_file(f"{folder}/x", b"good")
    file = fs.open(f"{folder}/x", "wb", block_size=MIB)
    file.write(bytes(MIB))

    async def fail(*_: object) -> None:
        raise ServerUnreachable("gone")

    with monkeypatch.context() as patch:
        patch.setattr(PartWriter, "send", fail)
        with pytest.raises(ServerUnreachable):
            file.write(bytes(3 * MIB))
    file.close()
    assert fs.cat_file(f"{folder}/x") == b"good"


def test_download_stays_inside_its_folder(fs, folder: str, tmp_path) -> None:
    fs.pipe({f"{folder}/fine": b"x", f"{folder}/../escaped": b"x"})
    with pytest.raises(ValueError, match="outside"):
        fs.get(f"{folder}/", str(tmp_path / "target"), recursive=True)
    assert not (tmp_path / "escaped").exists()


def test_folders_move(fs, folder: str) -> None:
    fs.pipe({f"{folder}/a/b": b"1", f"{folder}/a/c/d": b"2"})
    fs.mv(f"{folder}/a", f"{folder}/z", recursive=True)
    assert fs.find(folder) == [f"{folder}/z/b", f"{folder}/z/c/d"]


def test_move_onto_or_into_itself_loses_nothing(fs, folder: str) -> None:
    """fsspec's own method copies first, then deletes the copies with the source."""
    fs.pipe({f"{folder}/a": b"a", f"{folder}/d/1": b"1", f"{folder}/d/2": b"2"})
    before = fs.find(folder)
    for source, target, options in (
        (f"{folder}/d/1", f"{folder}/d", {}),
        (f"dynafs://{folder}/a", f"{folder}/a", {}),
        (f"{folder}/d", f"{folder}/d/sub", {"recursive": True}),
    ):
        with pytest.raises(OSError, match="onto or into itself"):
            fs.mv(source, target, **options)
        assert fs.find(folder) == before
    fs.mv(f"{folder}/d/1", f"{folder}/d/3")
    assert fs.cat_file(f"{folder}/d/3") == b"1"
    assert not fs.exists(f"{folder}/d/1")


def test_reader_keeps_to_its_version(fs, folder: str) -> None:
    """Bytes of two versions never mix."""
    fs.pipe_file(f"{folder}/x", b"a" * 1000)
    with fs.open(f"{folder}/x", block_size=10, cache_type="none") as file:
        assert file.read(5) == b"aaaaa"
        fs.pipe_file(f"{folder}/x", b"b" * 1000)
        with pytest.raises(OSError, match="replaced") as caught:
            file.read(5)
    assert caught.value.errno == errno.ESTALE


def test_transaction_stores_all_or_nothing(fs, folder: str) -> None:
    with fs.transaction:
        for size in (0, 10, MIB):
            with fs.open(f"{folder}/{size}", "wb", block_size=MIB // 2) as file:
                file.write(b"x" * size)
        assert not fs.exists(folder)
    assert {one["name"]: one["size"] for one in fs.ls(folder)} == {f"{folder}/{n}": n for n in (0, 10, MIB)}

    def fail() -> None:
        with fs.transaction:
            with fs.open(f"{folder}/never", "wb") as file:
                file.write(b"x")
            raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        fail()
    assert not fs.exists(f"{folder}/never")


def test_only_one_creates_a_file(fs, folder: str, tmp_path) -> None:
    """By each way to store one."""
    (tmp_path / "x").write_bytes(b"second")
    late = fs.open(f"{folder}/x", "xb")
    late.write(b"second")
    fs.pipe_file(f"{folder}/x", b"first", mode="create")
    for store in (
        late.close,
        lambda: fs.pipe_file(f"{folder}/x", b"second", mode="create"),
        lambda: fs.put_file(str(tmp_path / "x"), f"{folder}/x", mode="create"),
    ):
        with pytest.raises(FileExistsError):
            store()
    assert fs.cat_file(f"{folder}/x") == b"first"


def test_folders_that_s3_clients_make(fs, folder: str) -> None:
    """An empty file with a slash at the end is a folder, and goes with it."""
    _, _, name = folder.partition("/")
    sync(fs.loop, fs.session.run, folder, lambda client: client.put("demo", f"{name}/empty/", b""))
    assert fs.info(f"{folder}/empty")["type"] == "directory"
    assert fs.ls(f"{folder}/empty") == fs.find(folder) == []
    assert fs.find(folder, withdirs=True) == [folder, f"{folder}/empty"]
    fs.rm(folder, recursive=True)
    assert not fs.exists(folder)


def test_delete_whose_response_was_lost(fs, folder: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The second attempt finds no file, which is no error."""
    monkeypatch.setattr(retries, "PAUSES_S", (0.0,))
    client, lost = sync(fs.loop, fs.session.open, folder), [True]
    delete = client.delete

    async def without_first_response(*name: str) -> None:
        await delete(*name)
        if lost:
            lost.clear()
            raise ServerUnreachable("the connection closed before a response")

    monkeypatch.setattr(client, "delete", without_first_response)
    fs.pipe_file(f"{folder}/x", b"")
    fs.rm_file(f"{folder}/x")
    assert not fs.exists(f"{folder}/x")


def test_buckets_are_folders(fs) -> None:
    fs.mkdir("bucket-of-its-own")
    assert "bucket-of-its-own" in fs.ls("", detail=False)
    assert fs.ls("bucket-of-its-own") == []
    with pytest.raises(FileExistsError):
        fs.mkdir("bucket-of-its-own")
    fs.makedirs("bucket-of-its-own", exist_ok=True)
    fs.pipe_file("bucket-of-its-own/a/b", b"")
    with pytest.raises(OSError, match="not empty") as caught:
        fs.rmdir("bucket-of-its-own")
    assert caught.value.errno == errno.ENOTEMPTY
    fs.rm("bucket-of-its-own", recursive=True)
    assert not fs.exists("bucket-of-its-own")


def test_errors_name_the_file(fs, url: str) -> None:
    for action in (fs.info, fs.cat_file, fs.rm_file, fs.ls, fs.open):
        with pytest.raises(FileNotFoundError, match="demo/none"):
            action("dynafs://demo/none")
    assert fs.glob("none/**") == fs.glob("demo/none/*") == []
    with pytest.raises(OSError, match="bucket") as caught:
        fs.pipe_file("not a bucket/x", b"")
    assert caught.value.errno == errno.EINVAL


def test_wrong_url_is_an_error_soon(monkeypatch: pytest.MonkeyPatch) -> None:
    """Later, the client waits longer for a node that cannot be reached, since it may restart."""
    monkeypatch.setattr(session, "FIRST_PAUSES_S", (0.01,))
    port = free_port()
    with pytest.raises(ConnectionError, match=rf"127\.0\.0\.1:{port}"):
        DynafsFileSystem(f"http://127.0.0.1:{port}", skip_instance_cache=True).ls("demo")


def test_urls_work_without_imports(url: str, folder: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """fsspec finds the package by its entry point, and the node by the environment."""
    monkeypatch.setenv("DYNAFS_URL", url)
    with fsspec.open(f"dynafs://{folder}/x.txt.gz", "wt", compression="infer") as file:
        file.write("text")
    with fsspec.open(f"dynafs://{folder}/x.txt.gz", "rt", compression="infer") as file:
        assert file.read() == "text"
