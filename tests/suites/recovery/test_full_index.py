"""An index whose compaction has run out of space in RocksDB's own threads, on a small tmpfs."""

import os
import shutil
import time
from contextlib import closing, suppress

import pytest

from dynafs.errors import StoreFull
from dynafs.local.storage.index.rocks_index import RocksIndex
from tests.support.recovery.full_disks import disk, fill  # noqa: F401  a fixture
from tests.support.storage.contents import write
from tests.support.store_rows import background_errors, rocks_family

ROWS = {b"%02d" % number: os.urandom(150_000) for number in range(12)}


def retried(operation, *arguments):
    """Repeat an operation while it is refused, as a client or a job would."""
    for _ in range(100):
        with suppress(StoreFull):
            return operation(*arguments)
        time.sleep(0.1)
    return operation(*arguments)


@pytest.fixture
def index(disk):  # noqa: F811
    """Return an index after such a failure. Only the ballast can make room."""
    with closing(RocksIndex(disk / "index", 1 << 20, 64 << 20)) as made:
        # The fourth table starts a compaction, and has room itself.
        for number in range(4):
            write(made, {key: ROWS[key] for key in list(ROWS)[number::4]})
            if number == 3:
                fill(disk)
                os.truncate(disk / "other", (disk / "other").stat().st_size - 600_000)
            rocks_family(made, "records").flush()
        while not background_errors(made):
            time.sleep(0.01)
        yield made


def test_writes_go_on(index) -> None:
    # As if 32 more tables had been flushed.
    triggers = {"level0_slowdown_writes_trigger": "4", "level0_stop_writes_trigger": "4"}
    rocks_family(index, "records").set_options(triggers)
    retried(write, index, {b"00x": b""})
    assert {key: index.get("records", key) for key in ROWS} == ROWS


def test_compaction_frees_space(index) -> None:
    write(index, dict.fromkeys(ROWS, b"small"))
    retried(index.compact, "records", min(ROWS), max(ROWS))
    assert index.size_bytes() < 200_000


def test_flushes_go_on(index, disk) -> None:  # noqa: F811
    for _ in range(25):
        retried(write, index, {b"00x": b"", b"49x": b""})
        with suppress(StoreFull):
            index.checkpoint(disk / "copy")
        shutil.rmtree(disk / "copy", ignore_errors=True)
    retried(write, index, {b"00x": b""})


def test_closing_ends_and_loses_nothing(index, disk) -> None:  # noqa: F811
    for _ in range(15):
        write(index, {b"00x": b"", b"49x": b""})
        rocks_family(index, "records").flush()
    write(index, {b"last": b"row"})
    index.close()
    with closing(RocksIndex(disk / "index", 1 << 20, 64 << 20)) as again:
        assert again.get("records", b"last") == b"row"
