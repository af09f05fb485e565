"""What fsspec's base classes promise to callers."""

import errno
import io
import os
import pickle
from contextlib import suppress

import pytest
from fsspec.asyn import sync

from dynafs.client.part_upload import PART_SIZE_BYTES


def mark(fs, folder: str) -> None:
    """Store a folder marker, as S3 clients do."""
    sync(fs.loop, fs.session.run, folder, lambda client: client.put(*f"{folder}/".split("/", 1), b""))


def test_pickled_or_sized_reader_keeps_to_its_version(fs, folder: str) -> None:
    fs.pipe_file(folder, b"0123456789")
    file, sized = fs.open(folder), fs.open(folder, size=10)
    file.seek(7)
    pickled = pickle.dumps(file)
    assert pickle.loads(pickled).read() == b"789"
    fs.pipe_file(folder, b"x" * 10)
    for read in (pickle.loads(pickled).read, sized.read, lambda: fs.open(folder, size=5).read()):
        with pytest.raises(OSError, match="replaced") as caught:
            read()
        assert caught.value.errno == errno.ESTALE


@pytest.mark.parametrize("fails", [False, True])
def test_transaction_defers_every_upload(fs, folder: str, tmp_path, fails: bool) -> None:
    large = os.urandom(PART_SIZE_BYTES + 1)
    (tmp_path / "large").write_bytes(large)
    with suppress(ZeroDivisionError), fs.transaction:
        fs.pipe({f"{folder}/a.txt": b"a"})
        fs.write_bytes(f"{folder}/b", b"")
        fs.put(str(tmp_path / "large"), f"{folder}/c")
        with fs.open(f"{folder}/now", "wb", autocommit=True) as file:
            file.write(b"now")
        assert fs.find(folder) == [f"{folder}/now"]
        if fails:
            raise ZeroDivisionError
    assert [*fs.cat(f"{folder}/*").values()] == ([b"now"] if fails else [b"a", b"", large, b"now"])


@pytest.mark.parametrize("size", [3, 250_000])
def test_discarded_or_unfinished_write_leaves_the_old_file(fs, folder: str, size: int) -> None:
    fs.pipe_file(folder, b"old")
    with fs.open(folder, "wb", block_size=100_000) as file:
        file.write(bytes(size))
        file.discard()
    with fs.transaction, fs.open(folder, "wb", block_size=100_000) as file:
        file.write(bytes(size))
        file.discard()
    with pytest.raises(OSError, match="not closed"), fs.transaction:
        fs.open(folder, "wb", block_size=100_000).write(bytes(size))
    assert fs.cat_file(folder) == b"old"


def test_new_file_is_hashable_and_commits_once(fs, folder: str) -> None:
    with fs.open(folder, "xb") as file:
        assert len({file}) == 1
    file.commit()
    file.discard()
    assert fs.cat_file(folder) == b""


def test_rm_without_a_batch_limit(fs, folder: str) -> None:
    fs.pipe({f"{folder}/a": b"", f"{folder}/a/b": b""})
    mark(fs, f"{folder}/a")
    with pytest.raises(ValueError, match="batch_size"):
        fs.rm(folder, recursive=True, batch_size=-2)
    fs.rm(folder, recursive=True, batch_size=-1)
    assert not fs.exists(folder)


def test_empty_folder_is_copied_moved_downloaded_and_removed(fs, folder: str, tmp_path) -> None:
    mark(fs, f"{folder}/a/empty")
    fs.copy(f"{folder}/a", f"{folder}/b", recursive=True)
    fs.mv(f"{folder}/a", f"{folder}/c", recursive=True)
    fs.get(f"{folder}/", str(tmp_path), recursive=True)
    assert sorted(str(one.relative_to(tmp_path)) for one in tmp_path.rglob("*/")) == ["b", "b/empty", "c", "c/empty"]
    with pytest.raises(OSError, match="not empty"):
        fs.rmdir(f"{folder}/b")
    fs.rmdir(f"{folder}/b/empty")
    assert fs.ls(folder, detail=False) == [f"{folder}/c"]


def test_folder_is_no_file(fs, folder: str, tmp_path) -> None:
    fs.pipe_file(f"{folder}/x", b"x")
    for method, *arguments in (
        (fs.modified, folder), (fs.open, folder), (fs.cat_file, "demo"), (fs.get_file, f"{folder}/x", str(tmp_path)),
    ):  # fmt: skip
        with pytest.raises(IsADirectoryError):
            method(*arguments)
    with pytest.raises(FileExistsError):
        fs.makedirs(f"{folder}/x", exist_ok=True)


def test_local_side_of_single_transfers(fs, folder: str, tmp_path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "x").write_bytes(b"x")
    fs.put_file("~/x", folder)
    fs.get_file(folder, "~/new/y")
    fs.get_file(folder, first := io.BytesIO())
    fs.get_file(folder, outfile=(second := io.BytesIO()))
    assert (tmp_path / "new/y").read_bytes() == first.getvalue() == second.getvalue() == b"x"


@pytest.mark.parametrize("name", ["a/../b", "./b", "/b"])
def test_odd_name_never_takes_the_place_of_another_file(fs, folder: str, tmp_path, name: str) -> None:
    fs.pipe({f"{folder}/b": b"plain", f"{folder}/{name}": b"odd"})
    fs.get(f"{folder}/{name}", str(tmp_path / "one"))
    assert (tmp_path / "one").read_bytes() == fs.cat(f"{folder}/{name}") == b"odd"
    with pytest.raises(ValueError, match="local name"):
        fs.get(folder, str(tmp_path / "all"), recursive=True)
    assert b"odd" not in [one.read_bytes() for one in tmp_path.glob("all/b")]
