"""An index that is much larger than its cache."""

import asyncio
import math
import os
import random
import resource
import threading
from contextlib import closing, suppress
from functools import partial
from pathlib import Path

import pytest
from rocksdict import BlockBasedOptions, Options, Rdict

from dynafs.errors import StoreFailed
from dynafs.local.storage.disk import FAMILIES, NotCached
from dynafs.local.storage.index.rocks_index import RocksIndex
from tests.support.store_rows import rocks_family, table_files
from tests.support.waiting import WAIT_S_MAX, until

KIB = 1 << 10
WATCH = "dynafs.local.storage.index.page_cache_watch"


def write(index: RocksIndex, rows: dict[bytes, bytes | None]) -> None:
    batch = index.batch()
    for key, value in rows.items():
        batch.delete("chunks", key) if value is None else batch.put("chunks", key, value)
    index.apply(batch)


def is_compacted(index: RocksIndex) -> bool:
    names = ("num-immutable-mem-table", "compaction-pending", "num-running-compactions")
    return not any(rocks_family(index, "chunks").property_int_value(f"rocksdb.{name}") for name in names)


def write_as_earlier_releases(path: Path, rows: dict[bytes, bytes | None]) -> None:
    """Create an index whose table has one filter and one block index."""
    options, table = Options(raw_mode=True), BlockBasedOptions()
    table.set_bloom_filter(10, block_based=False)
    options.set_block_based_table_factory(table)
    options.create_missing_column_families(True)
    database = Rdict(str(path), options, dict.fromkeys(FAMILIES, options))
    chunks = database.get_column_family("chunks")
    for key, value in rows.items():
        chunks[key] = value
    chunks.close()
    database.close()


@pytest.mark.parametrize("cache_size_bytes", [64 * KIB, 512 * KIB])
async def test_cache_never_answers_with_an_old_row(
    tmp_path: Path, rng: random.Random, monkeypatch: pytest.MonkeyPatch, cache_size_bytes: int
) -> None:
    """Whichever blocks of whichever tables it has: a row is the latest one, or is reported as not cached."""
    monkeypatch.setattr(f"{WATCH}.STREAK_ROWS", math.inf)
    keys, path = [rng.randbytes(32) for _ in range(20_000)], tmp_path / "index"
    latest: dict[bytes, bytes | None] = {key: rng.randbytes(100) for key in keys[:15_000]}
    write_as_earlier_releases(path, latest)
    misses, levels = 0, set()
    for _ in range(5):
        with closing(RocksIndex(path, cache_size_bytes, 1024 * KIB)) as index:
            rocks_family(index, "chunks").set_options(
                {"max_bytes_for_level_base": "256K", "target_file_size_base": "128K"}
            )
            for _ in range(5):
                for key in rng.sample(keys, 400):
                    try:
                        assert index.get_cached("chunks", key) == latest.get(key)
                    except NotCached:
                        misses += 1
                    assert index.get("chunks", key) == latest.get(key)
                rows = {key: rng.choice([None, b"", rng.randbytes(100), b"x"]) for key in rng.sample(keys, 3000)}
                write(index, rows)
                latest |= rows
                levels |= {table["level"] for table in table_files(index)}
            # On a busy machine, the index would be closed before its compactions have filled further levels.
            await until(partial(is_compacted, index))
            levels |= {table["level"] for table in table_files(index)}
    assert misses > 1000
    assert len(levels) > 2


@pytest.mark.parametrize("streak_rows", [0, math.inf], ids=["page cache", "thread"])
@pytest.mark.parametrize(
    "share",
    [0.0, pytest.param(0.5, marks=pytest.mark.everyday), 0.96, 0.985],
    ids=["first block", "later block", "filter", "block index"],
)
def test_damaged_block_is_no_missing_or_old_row(
    tmp_path: Path, rng: random.Random, monkeypatch: pytest.MonkeyPatch, streak_rows: float, share: float
) -> None:
    """A row in it cannot be read, although an older table has an earlier value."""
    monkeypatch.setattr(f"{WATCH}.STREAK_ROWS", streak_rows)
    keys, path = [rng.randbytes(32) for _ in range(3000)], tmp_path / "index"
    for value in (b"old", b"new"):
        with closing(RocksIndex(path, 64 * KIB, 1024 * KIB)) as index:
            write(index, dict.fromkeys(keys, value))
    newest = max(path.glob("*.sst"))
    data = bytearray(newest.read_bytes())
    data[int(share * len(data))] ^= 0xFF
    newest.write_bytes(data)
    failures = 0
    with suppress(StoreFailed), closing(RocksIndex(path, 64 * KIB, 1024 * KIB)) as index:
        for key in keys:
            with suppress(NotCached, StoreFailed):
                assert index.get_cached("chunks", key) == b"new"
            try:
                assert index.get("chunks", key) == b"new"
            except StoreFailed:
                failures += 1
    assert failures or share > 0.9


def test_rows_need_no_thread_while_the_page_cache_has_them(
    tmp_path: Path, rng: random.Random, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One read from the device ends that."""
    monkeypatch.setattr(f"{WATCH}.IDLE_S_MAX", math.inf)
    monkeypatch.setattr(f"{WATCH}.SLOW_S", math.inf)
    keys = [rng.randbytes(32) for _ in range(700)]
    with closing(RocksIndex(tmp_path / "index", 256 * KIB, 32_768 * KIB)) as index:
        write(index, {key: rng.randbytes(5000) for key in keys})
        rocks_family(index, "chunks").flush()
        (table,) = (tmp_path / "index").glob("*.sst")
        table.read_bytes()
        assert not index.is_cached("chunks", keys[0])
        index.load("chunks", keys[:600])
        assert all(index.is_cached("chunks", key) for key in keys[600:650])
        with table.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        blocks = resource.getrusage(resource.RUSAGE_THREAD).ru_inblock
        assert index.get("chunks", keys[650])
        if resource.getrusage(resource.RUSAGE_THREAD).ru_inblock == blocks:
            pytest.skip("this file system reads from no device")
        assert not index.is_cached("chunks", keys[651])


def test_open_tables_keep_next_to_nothing_outside_the_cache(tmp_path: Path, rng: random.Random) -> None:
    """Their filters alone have 10 bits for each row."""
    with closing(RocksIndex(tmp_path / "index", 64 * KIB, 32_768 * KIB)) as index:
        write(index, {rng.randbytes(32): b"place" for _ in range(100_000)})
        table = rocks_family(index, "chunks")
        table.flush()
        assert table.property_int_value("rocksdb.estimate-table-readers-mem") < 16 * KIB


@pytest.mark.everyday
async def test_rows_that_wait_for_the_disk_are_limited(posix_box, monkeypatch: pytest.MonkeyPatch) -> None:
    """Beyond the limit, a request fails at once; afterwards, rows are loaded again."""
    store, keys = posix_box.open(), [b"b\0%d" % number for number in range(4)]
    await asyncio.gather(*(store.put_record(key, key * 2000) for key in keys))
    index, is_released = posix_box.rows.index, threading.Event()
    rocks_family(index, "records").flush()
    load = index.load
    monkeypatch.setattr(index, "load", lambda *arguments: is_released.wait(WAIT_S_MAX) and load(*arguments))
    monkeypatch.setattr("dynafs.local.storage.row_loader.WAITING_ROWS_MAX", 2)
    first, second, third = (store.load_record(key) for key in keys[:3])
    with pytest.raises(StoreFailed, match="the index is too slow"):
        await third
    first.cancel()
    is_released.set()
    await second
    await store.load_record(keys[3])
    assert store.load_record(keys[3]) is None
    assert store.read_record(keys[3]) == keys[3] * 2000
