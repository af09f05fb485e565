"""RocksDB's iterators, which hold the interpreter lock, find their blocks in the page cache."""

import math
import os
import random
import resource
import shutil
from contextlib import closing, contextmanager, suppress
from itertools import islice

import pytest
from rocksdict import BlockBasedOptions, DBCompressionType, Options, Rdict

from dynafs.errors import StoreFailed
from dynafs.local.storage.disk import ScanTooLong
from dynafs.local.storage.index import read_ahead, resident_rows, table_spans
from dynafs.local.storage.index.read_only_index import ReadOnlyIndex
from dynafs.local.storage.index.rocks_index import RocksIndex
from tests.support.store_rows import rocks_family

KIB, MIB = 1 << 10, 1 << 20
KEYS = [b"bucket\0folder/%06d/name" % number for number in range(12_000)]


def write(index, family, rows):
    batch = index.batch()
    for key, value in rows.items():
        batch.delete(family, key) if value is None else batch.put(family, key, value)
    index.apply(batch)


@pytest.fixture(scope="module")
def template(tmp_path_factory):
    """A level of several tables, a table as in 0.1.0, and a small one."""
    path, rng = tmp_path_factory.mktemp("tables") / "index", random.Random(1)
    with closing(RocksIndex(path, MIB, 64 * MIB)) as index:
        rocks_family(index, "live").set_options({"target_file_size_base": "2M"})
        for keys in KEYS[::2], KEYS[1::2]:
            write(index, "live", {key: rng.randbytes(700) for key in keys})
            rocks_family(index, "live").flush()
        rocks_family(index, "live").compact_range(None, None)
        write(index, "live", dict.fromkeys(KEYS[::100], b"new"))
    options, table = Options(raw_mode=True), BlockBasedOptions()
    table.set_format_version(5)
    options.set_block_based_table_factory(table)
    options.set_compression_type(DBCompressionType.lz4())
    with closing(Rdict(str(path), options, dict.fromkeys(Rdict.list_cf(str(path)), options))) as database:
        family = database.get_column_family("live")
        for key in KEYS[::7]:
            family[key] = rng.randbytes(700)
        del family
    return path


@pytest.fixture
def path(template, tmp_path):
    return shutil.copytree(template, tmp_path / "index")


def device_bytes():
    return 512 * resource.getrusage(resource.RUSAGE_THREAD).ru_inblock


@contextmanager
def cold(path, monkeypatch):
    """Evict the tables, and count the bytes that come from the device ahead of the iterator, and for it."""
    for table in path.glob("*.sst"):
        with table.open("rb") as file:
            os.fsync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    counts, move, pread = {"ahead": 0}, read_ahead.TableReadAhead.move, os.pread

    def counted(*arguments, **named):
        before = device_bytes()
        window = move(*arguments, **named)
        counts["ahead"] += device_bytes() - before
        return window

    monkeypatch.setattr(read_ahead.TableReadAhead, "move", counted)
    # The kernel's own read-ahead would hide a wrong offset.
    monkeypatch.setattr(os, "pread", lambda fd, *at: os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_RANDOM) or pread(fd, *at))
    before = device_bytes()
    yield counts
    counts["iterator"] = device_bytes() - before - counts["ahead"]
    if not any(counts.values()):
        pytest.skip("this file system reads from no device")


@pytest.mark.everyday
def test_jumps_in_both_directions_read_little_and_nothing_under_the_lock(path, monkeypatch):
    monkeypatch.setattr(read_ahead, "RECENT_TABLES_MAX", 1)
    monkeypatch.setattr(table_spans, "PARTITIONS_MAX", 1)
    with (
        closing(RocksIndex(path, 256 * KIB, MIB)) as index,
        cold(path, monkeypatch) as counts,
        closing(index.scan("live", KEYS[5000])) as scan,
    ):
        assert next(scan)[0] == KEYS[5000]
        for number in 9000, 11_990, 1000, 2000:
            assert [scan.send(KEYS[number])[0], next(scan)[0]] == KEYS[number : number + 2]
    assert counts["iterator"] == 0
    assert counts["ahead"] < 2 * MIB


@pytest.mark.parametrize("opened", [ReadOnlyIndex, lambda path: RocksIndex(path, 256 * KIB, MIB)])
def test_whole_scan_is_read_ahead(path, monkeypatch, opened):
    with closing(opened(path)) as index, cold(path, monkeypatch) as counts:
        assert [key for key, _ in index.scan("live", b"")] == KEYS
    # RocksDB asks the kernel for some bytes ahead too, without waiting for them.
    assert counts["iterator"] < counts["ahead"] / 2


@pytest.mark.everyday
def test_brief_scan_is_refused_until_its_blocks_were_read(path, monkeypatch):
    monkeypatch.setattr(read_ahead, "IDLE_S_MAX", math.inf)
    monkeypatch.setattr(read_ahead, "CHECKED_BYTES_MAX", MIB)
    with closing(RocksIndex(path, MIB, MIB)) as index:
        for key in KEYS[9000], KEYS[100]:
            with pytest.raises(ScanTooLong):
                next(index.scan_briefly("live", key))
            assert list(islice(index.scan("live", key), 3)) == list(islice(index.scan_briefly("live", key), 3))


def test_cached_family_is_not_read_twice(path, monkeypatch):
    with closing(RocksIndex(path, MIB, MIB)) as index:
        for table in path.glob("*.sst"):
            table.read_bytes()
        monkeypatch.delattr(table_spans.Table, "read")
        assert [key for key, _ in index.scan("live", b"")] == KEYS


def test_damaged_block_index_is_left_to_rocksdb(path, rng, monkeypatch):
    monkeypatch.setattr(read_ahead, "CHECKED_BYTES_MAX", 0)
    table = max(path.glob("*.sst"), key=lambda one: one.stat().st_size)
    for _ in range(20):
        with closing(ReadOnlyIndex(path)) as index, table.open("r+b") as file:
            offset = table.stat().st_size - rng.randrange(20, 9000)
            intact = os.pread(file.fileno(), 20, offset)
            os.pwrite(file.fileno(), rng.randbytes(20), offset)
            with suppress(StoreFailed):
                assert all(next(index.scan("live", key))[0] == key for key in KEYS[::500])
            os.pwrite(file.fileno(), intact, offset)


def test_quarantine_is_right_below_and_above_what_memory_holds(tmp_path, monkeypatch, rng):
    monkeypatch.setattr(resident_rows, "ROWS_MAX", 4)
    latest = {}
    for _ in range(4):
        with closing(RocksIndex(tmp_path / "index", MIB, MIB)) as index:
            for _ in range(20):
                changes = {key: rng.choice([None, rng.randbytes(4)]) for key in rng.sample(KEYS[:7], 2)}
                write(index, "quarantine", changes)
                latest |= changes
                assert {key: index.get("quarantine", key) for key in latest} == latest
                assert list(index.scan("quarantine", b"")) == sorted(row for row in latest.items() if row[1])
