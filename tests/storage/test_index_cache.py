"""An index that is much larger than its cache."""

import asyncio
import random
import threading
from contextlib import closing
from pathlib import Path

import pytest

from dynafs.errors import StoreFailed
from dynafs.storage.disk import NotCached
from dynafs.storage.index.rocks_index import RocksIndex

KIB = 1 << 10


def write(index: RocksIndex, rows: dict[bytes, bytes | None]) -> None:
    batch = index.batch()
    for key, value in rows.items():
        batch.delete("chunks", key) if value is None else batch.put("chunks", key, value)
    index.apply(batch)


@pytest.mark.parametrize("cache_size_bytes", [64 * KIB, 512 * KIB])
def test_cache_never_answers_with_an_old_row(tmp_path: Path, rng: random.Random, cache_size_bytes: int) -> None:
    """Whichever blocks of whichever tables it has: a row is the latest one, or is reported as not cached."""
    keys, latest, misses = [rng.randbytes(32) for _ in range(20_000)], {}, 0
    with closing(RocksIndex(tmp_path / "index", cache_size_bytes, 1024 * KIB)) as index:
        for _ in range(25):
            rows = {key: rng.choice([None, b"", rng.randbytes(100), b"x"]) for key in rng.sample(keys, 3000)}
            write(index, rows)
            latest |= rows
            for key in rng.sample(keys, 400):
                try:
                    assert index.get_cached("chunks", key) == latest.get(key)
                except NotCached:
                    misses += 1
                assert index.get("chunks", key) == latest.get(key)
    assert misses > 1000


def test_open_tables_keep_next_to_nothing_outside_the_cache(tmp_path: Path, rng: random.Random) -> None:
    """Their filters alone have 10 bits for each row."""
    with closing(RocksIndex(tmp_path / "index", 64 * KIB, 32_768 * KIB)) as index:
        write(index, {rng.randbytes(32): b"place" for _ in range(100_000)})
        table = index._tables["chunks"]
        table.flush()
        assert table.property_int_value("rocksdb.estimate-table-readers-mem") < 16 * KIB


async def test_rows_that_wait_for_the_disk_are_limited(posix_box, monkeypatch: pytest.MonkeyPatch) -> None:
    """Beyond the limit, a request fails at once; afterwards, rows are loaded again."""
    store, keys = posix_box.open(), [b"b\0%d" % number for number in range(4)]
    await asyncio.gather(*(store.put_record(key, key * 2000) for key in keys))
    index, is_released = posix_box.rows.index, threading.Event()
    index._tables["records"].flush()
    load = index.load
    monkeypatch.setattr(index, "load", lambda *arguments: is_released.wait(10) and load(*arguments))
    monkeypatch.setattr("dynafs.storage.row_loader.WAITING_ROWS_MAX", 2)
    first, second, third = (store.load_record(key) for key in keys[:3])
    with pytest.raises(StoreFailed, match="the index is too slow"):
        await third
    first.cancel()
    is_released.set()
    await second
    await store.load_record(keys[3])
    assert store.load_record(keys[3]) is None
    assert store.read_record(keys[3]) == keys[3] * 2000
