"""What fsspec's base classes promise to callers."""

import errno
import io
import pickle
from contextlib import suppress

import fsspec
import pytest
from fsspec.asyn import sync

from dynafs.objects.gateway import BodyInfo, Write
from dynafs.objects.gateway.files import FileGateway
from tests.support.fsspec_coroutines import mv_file


def mark(fs, folder: str, body: bytes = b"") -> None:
    """Store a folder marker, as S3 clients do."""
    sync(fs.loop, fs.session.run, folder, lambda client: client.put(*f"{folder}/".split("/", 1), body))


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
def test_transaction_defers_only_opened_files(fs, folder: str, fails: bool) -> None:
    with suppress(ZeroDivisionError), fs.transaction:
        fs.pipe(f"{folder}/temporary", b"piped")
        fs.mv(f"{folder}/temporary", f"{folder}/a")
        with fs.open(f"{folder}/b", "wb", autocommit=True) as file:
            file.write(b"now")
        with fs.open(f"{folder}/c", "wb") as file:
            file.write(b"later")
        assert fs.find(folder) == [f"{folder}/a", f"{folder}/b"]
        if fails:
            raise ZeroDivisionError
    assert [*fs.cat(f"{folder}/*").values()] == [b"piped", b"now", *([] if fails else [b"later"])]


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


def test_marker_that_is_stored_during_the_move_of_its_folder_stays(fs, folder: str, monkeypatch) -> None:
    mark(fs, f"{folder}/a")
    copy = FileGateway.copy

    async def copy_and_mark(gateway, source, *arguments):
        written = await copy(gateway, source, *arguments)
        await gateway.put(Write(source.name), BodyInfo(0), b"")
        return written

    monkeypatch.setattr(FileGateway, "copy", copy_and_mark)
    fs.mv(f"{folder}/a", f"{folder}/b", recursive=True)
    assert fs.ls(folder, detail=False) == [f"{folder}/a", f"{folder}/b"]


def test_uploaded_pattern_may_match_on_the_last_level_of_maxdepth(fs, folder: str, tmp_path) -> None:
    (tmp_path / "a/b").mkdir(parents=True)
    (tmp_path / "a/b/file").write_bytes(b"deep")
    fs.put(f"{tmp_path}/**/a/b*", f"{folder}/", recursive=True, maxdepth=2)
    assert [fs.cat_file(path) for path in fs.find(folder)] == [b"deep"]


def test_folder_is_no_file(fs, folder: str, tmp_path) -> None:
    fs.pipe_file(f"{folder}/x", b"x")
    for method, *arguments in (
        (fs.modified, folder),
        (fs.open, folder),
        (fs.cat_file, "demo"),
        (fs.get_file, f"{folder}/x", str(tmp_path)),
    ):
        with pytest.raises(IsADirectoryError):
            method(*arguments)
    with pytest.raises(FileExistsError):
        fs.makedirs(f"{folder}/x")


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


def test_write_below_a_file(fs, url: str, folder: str) -> None:
    """`fsspec.open` calls `makedirs` for the parent first."""
    fs.pipe_file(f"{folder}/table", b"")
    with fsspec.open(f"dynafs://{folder}/table/part", "wb", url=url) as file:
        file.write(b"rows")
    assert fs.cat_file(f"{folder}/table/part") == b"rows"


def test_download_skips_only_an_empty_file_with_the_name_of_a_folder(fs, folder: str, tmp_path) -> None:
    fs.pipe({f"{folder}/table": b"", f"{folder}/table/part": b"rows"})
    fs.get(f"{folder}/", str(tmp_path), recursive=True)
    assert (tmp_path / "table/part").read_bytes() == b"rows"
    fs.pipe_file(f"{folder}/table", b"data")
    with pytest.raises(IsADirectoryError):
        fs.get(f"{folder}/", str(tmp_path), recursive=True)


def test_download_to_a_tuple_of_paths(fs, folder: str, tmp_path) -> None:
    fs.pipe({f"{folder}/a": b"a", f"{folder}/b": b"b"})
    fs.get(f"{folder}/*", (f"{tmp_path}/x", f"{tmp_path}/y"))
    assert [(tmp_path / name).read_bytes() for name in "xy"] == [b"a", b"b"]


def test_two_files_are_not_moved_to_one_name(fs, folder: str) -> None:
    files = {f"{folder}/a/x": b"a", f"{folder}/b/x": b"b"}
    fs.pipe(files)
    with pytest.raises(OSError, match="same name"):
        fs.mv([*files], f"{folder}/all/")
    assert fs.cat(fs.find(folder)) == files


def test_file_survives_a_move_onto_itself(fs, folder: str) -> None:
    fs.pipe_file(f"{folder}/a", b"a")
    with pytest.raises(OSError, match="itself"):
        mv_file(fs, f"{folder}/a", f"dynafs://{folder}/a")
    mv_file(fs, f"{folder}/a", f"{folder}/b")
    assert fs.cat(f"{folder}/*") == {f"{folder}/b": b"a"}


def test_rmdir_keeps_a_marker_with_contents(fs, folder: str) -> None:
    mark(fs, folder, b"data")
    with pytest.raises(OSError, match="not empty"):
        fs.rmdir(folder)
    assert fs.exists(folder)


def test_suffix_range_of_a_file_that_is_replaced_meanwhile(fs, folder: str, monkeypatch: pytest.MonkeyPatch) -> None:
    fs.pipe_file(folder, b"old end")

    async def replace_afterwards(path, action):
        monkeypatch.undo()
        found = await fs.session.run(path, action)
        await fs.session.run(path, lambda client: client.put(*folder.split("/", 1), b"a longer file, new END"))
        return found

    monkeypatch.setattr(fs.session, "run", replace_afterwards)
    assert fs.cat_file(folder, start=-3) == b"END"
