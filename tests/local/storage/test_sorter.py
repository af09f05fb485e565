"""Sorting through a temporary file."""

import os
import tracemalloc
from contextlib import closing

import pytest

from dynafs.errors import StoreFailed
from tests.support.storage.failing_disks import failing_writes


def random_rows(count):
    return [os.urandom(56) for _ in range(count)]


@pytest.mark.parametrize(
    ("count", "run_rows"), [(0, 100), (100, 100), (101, 100), (128, 100), (1000, 100), (8000, 5000)]
)
async def test_rows_come_back_sorted(posix_box, count, run_rows):
    rows, taken = random_rows(count), []
    with closing(posix_box.open().sorter(run_rows)) as sorter:
        for first in range(0, count, 32):
            assert await sorter.add(rows[first : first + 32]) == []
        while page := await sorter.take(50):
            taken += page
    assert taken == sorted(rows)


async def test_memory_is_a_fraction_of_the_rows(posix_box, request):
    with closing(posix_box.open().sorter(999)) as sorter:
        tracemalloc.start()
        request.addfinalizer(tracemalloc.stop)
        for _ in range(50):
            await sorter.add(random_rows(1000))
        assert await sorter.take(256)
        assert tracemalloc.get_traced_memory()[1] < 50_000 * 56 / 3


@pytest.mark.everyday
async def test_rows_that_the_disk_refuses_are_handed_back(posix_box):
    before, refused, after = (random_rows(20) for _ in range(3))
    with closing(posix_box.open().sorter(10)) as sorter:
        await sorter.add(before)
        with failing_writes():
            assert await sorter.add(refused) == sorted(refused)
        await sorter.add(after)
        assert await sorter.take(100) == sorted(before + after)


@pytest.mark.everyday
async def test_damaged_file_is_an_error(posix_box, monkeypatch, tmp_path):
    path = tmp_path / "rows"
    monkeypatch.setattr("tempfile.TemporaryFile", lambda **_: path.open("w+b", buffering=0))
    with closing(posix_box.open().sorter(10)) as sorter:
        await sorter.add(random_rows(20))
        path.write_bytes(path.read_bytes()[:-56])
        with pytest.raises(StoreFailed, match="damaged"):
            await sorter.take(100)
