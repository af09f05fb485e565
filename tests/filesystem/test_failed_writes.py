"""A write that fails leaves the old object, and one that does not fail is stored."""

import gc
import glob
import gzip
import io
import re
from contextlib import suppress
from pathlib import Path

import fsspec
import pytest

import dynafs

#: (mode, compression)
KINDS = [("wb", None), ("w", None), ("wb", "gzip"), ("w", "gzip"), ("w", "bz2"), ("wb", "zip")]


@pytest.fixture(params=KINDS, ids=str)
def file(request, fs, folder):
    """An object with old contents, and one way to write it."""
    mode, compression = request.param
    fs.pipe_file(folder, b"old")

    class File:
        new = b"new" if mode == "wb" else "new"

        def open(self, **options):
            return fs.open(folder, mode, compression=compression, **options)

        def by_url(self):
            return fsspec.open(f"dynafs://{folder}", mode, compression=compression, url=fs.url)

        def is_old(self):
            return fs.cat_file(folder) == b"old"

        def is_new(self):
            with fs.open(folder, compression=compression) as stored:
                return stored.read() == b"new"

    return File()


def fail_in(opening, data, error):
    with opening as opened:
        opened.write(data)
        raise error


@pytest.mark.parametrize("way", ["open", "by_url"])
@pytest.mark.parametrize("error", [ValueError, KeyboardInterrupt])
def test_only_a_block_that_ends_well_is_stored(file, way, error):
    with pytest.raises(error):
        fail_in(getattr(file, way)(), file.new, error)
    gc.collect()
    assert file.is_old()
    with getattr(file, way)() as opened:
        opened.write(file.new)
    assert file.is_new()


def test_parts_that_were_sent_are_not_put_together(fs, folder):
    fs.pipe_file(folder, b"old")
    with pytest.raises(ZeroDivisionError):
        fail_in(fs.open(folder, "wb", block_size=100_000), bytes(250_000), ZeroDivisionError)
    assert fs.cat_file(folder) == b"old"


@pytest.mark.everyday
def test_file_that_is_never_closed_is_not_stored(file):
    with pytest.warns(RuntimeWarning, match="never closed"):
        file.open().write(file.new)
    assert file.is_old()


@pytest.mark.parametrize("way", ["open", "by_url"])
@pytest.mark.parametrize("file", [("wb", None), ("wb", "gzip")], indirect=True, ids=str)
def test_wrapper_that_is_dropped_leaves_the_outcome_to_the_block(file, way):
    def write(error=None):
        with getattr(file, way)() as opened:
            io.TextIOWrapper(opened).write("new")
            if error:
                raise error

    with pytest.raises(ZeroDivisionError):
        write(ZeroDivisionError)
    assert file.is_old()
    write()
    assert file.is_new()


def test_close_in_an_except_clause_raises(file):
    opened = file.open()
    opened.write(file.new)
    try:
        {}.pop("missing")
    except KeyError:
        with pytest.raises(KeyError, match="it was not stored"):
            opened.close()
    assert file.is_old()


def test_file_that_is_written_in_an_except_clause_is_stored(file):
    try:
        {}.pop("missing")
    except KeyError:
        with file.open() as opened:
            opened.write(file.new)
    assert file.is_new()


def test_exception_that_is_raised_again_discards_a_file_of_its_except_clause(file):
    try:
        {}.pop("missing")
    except KeyError as error:
        with suppress(KeyError):
            fail_in(file.open(), file.new, error)
    assert file.is_old()


@pytest.mark.parametrize("ending", [SystemExit(0), GeneratorExit(), StopIteration()], ids=repr)
def test_discarded_file_does_not_pass_for_a_success(file, ending):
    with pytest.raises(OSError, match="not stored"):
        fail_in(file.open(), file.new, ending)
    assert file.is_old()


def test_transaction_commits_only_files_that_were_closed_well(fs, file):
    with fs.transaction, suppress(ValueError):
        fail_in(file.open(), file.new, ValueError)
    assert file.is_old()
    with fs.transaction, file.open() as opened:
        opened.write(file.new)
    assert file.is_new()


def test_transaction_fails_for_a_text_file_that_was_never_closed(fs, folder):
    with pytest.raises(OSError, match="not closed"), fs.transaction:
        fs.open(folder, "w").write("new")
    assert not fs.exists(folder)


def test_compressed_text_keeps_its_byte_order_mark(fs, folder):
    with fs.open(f"{folder}.gz", "w", compression="infer", encoding="utf-16") as opened:
        opened.write("new")
    assert gzip.decompress(fs.cat_file(f"{folder}.gz")) == "new".encode("utf-16")


def test_upload_with_a_missing_source_stores_nothing(fs, folder, tmp_path):
    (tmp_path / "a").write_bytes(b"a")
    with pytest.raises(FileNotFoundError, match="missing"):
        fs.put([str(tmp_path / "a"), str(tmp_path / "missing")], f"{folder}/", recursive=True)
    assert not fs.exists(folder)


@pytest.mark.parametrize("method", ["get", "copy", "mv"])
def test_recursive_call_refuses_a_missing_source(fs, folder, tmp_path, method):
    fs.pipe({f"{folder}/a": b"a", f"{folder}/b": b"b"})
    target = f"{tmp_path}/" if method == "get" else f"{folder}/new/"
    with pytest.raises(FileNotFoundError, match="missing"):
        getattr(fs, method)([f"{folder}/a", f"{folder}/missing"], target, recursive=True)
    getattr(fs, method)([f"{folder}/a", f"{folder}/b"], target, recursive=True)
    assert len([*tmp_path.iterdir(), *fs.find(f"{folder}/new")]) == 2


@pytest.mark.parametrize("method", ["put", "get", "copy", "mv"])
def test_name_in_a_list_is_not_dropped_as_a_pattern(fs, folder, tmp_path, method):
    for name in ("a", "b[1]"):
        (tmp_path / name).write_bytes(b"a")
        fs.pipe_file(f"{folder}/{name}", b"a")
    source = tmp_path if method == "put" else folder
    target = f"{tmp_path}/new/" if method == "get" else f"{folder}/new/"
    with pytest.raises(OSError, match=r"glob\.escape"):
        getattr(fs, method)([f"{source}/a", f"{source}/b[1]"], target)
    getattr(fs, method)([f"{source}/[a]", f"{source}/{glob.escape('b[1]')}"], target)
    assert len([*tmp_path.glob("new/*"), *fs.find(f"{folder}/new")]) == 2


def test_rm_of_an_existing_name_deletes_no_other_that_it_matches(fs, folder):
    names = [f"{folder}/{name}" for name in ("b1", "b[1]", "c?", "cc")]
    fs.pipe(dict.fromkeys(names, b"a"))
    for given in (names[1], [names[1]], [names[2]]):
        with pytest.raises(OSError, match=r"glob\.escape"):
            fs.rm(given)
    assert fs.find(folder) == names
    fs.rm([glob.escape(names[1]), glob.escape(names[2]), f"{folder}/[c]c"])
    assert fs.find(folder) == names[:1]


def test_upload_skips_a_link_to_a_folder_only_if_told_so(fs, folder, tmp_path):
    (tmp_path / "a").write_bytes(b"a")
    (tmp_path / "link").symlink_to(tmp_path.parent)
    with pytest.raises(OSError, match="allow_skipped"):
        fs.put(f"{tmp_path}/", folder, recursive=True)
    fs.put(f"{tmp_path}/", folder, recursive=True, allow_skipped=True)
    assert fs.find(folder) == [f"{folder}/a"]


def test_storage_options_of_the_manual_pass_through_fsspec(fs, folder):
    """pandas finds the file system of a Parquet file by this call."""
    manual = (Path(dynafs.__file__).parent / "docs/fsspec.md").read_text()
    name = re.search(r'storage_options=\{"(\w+)"', manual)[1]
    found, path = fsspec.core.url_to_fs(f"dynafs://{folder}", **{name: fs.url})
    found.pipe_file(path, b"new")
    assert fs.cat_file(folder) == b"new"
