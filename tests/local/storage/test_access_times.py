"""Reads leave access times alone, because an update can make the event loop wait for the file system's journal."""

import os
import subprocess
import sys

import pytest

from dynafs.local.storage.index.table_spans import Table
from dynafs.local.storage.posix_disk import PosixSegments

READ_AS_ANOTHER_USER = """
import os, pathlib
from dynafs.local.storage.posix_disk import PosixSegments
os.seteuid(65534)
print(PosixSegments(pathlib.Path()).open(1).read_into(memoryview(bytearray(9)), 0))
"""


@pytest.fixture
def file(tmp_path):
    path = tmp_path / "00000001.segment"
    path.write_bytes(b"data")
    return path


def read_segment(path):
    segment = PosixSegments(path.parent).open(1)
    segment.is_cached(0)
    segment.read_into(memoryview(bytearray(4)), 0)
    segment.close()


def look_at_table(path):
    Table(str(path), 4, b"", b"").is_cached()


@pytest.mark.parametrize("read", [read_segment, look_at_table])
def test_read_keeps_the_access_time(file, read):
    os.utime(file, (1, 2))
    read(file)
    assert file.stat().st_atime == 1


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can become another user")
def test_segment_of_another_owner_is_read(file):
    file.chmod(0o644)
    file.parent.chmod(0o755)
    read = subprocess.run(
        [sys.executable, "-c", READ_AS_ANOTHER_USER], cwd=file.parent, capture_output=True, text=True, check=False
    )
    assert read.stdout == "4\n", read.stderr
