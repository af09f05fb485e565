"""Reads from the page cache on file systems that refuse RWF_NOWAIT."""

import subprocess
import sys

import pytest

MOUNTS = {
    "tmpfs": "mount -t tmpfs none data",
    "overlay": "mount -t overlay none -o lowerdir=lower,upperdir=upper,workdir=work data",
}
#: The file has a hole, which no cache holds, between two written ranges.
READS = """
from pathlib import Path
from dynafs.local.storage.posix_disk import PosixSegments
segments = PosixSegments(Path("data"))
written = segments.create(1)
for offset in (0, 8 << 20):
    written.write([memoryview(b"x" * 10_000)], offset)
for room in (bytearray(9_000), bytearray(8 << 20)):
    try:
        print(segments.open(1).read_into(memoryview(room), 100, cached_only=True), room.count(b"x"))
    except OSError as error:
        print(type(error).__name__)
"""


@pytest.mark.parametrize("kind", MOUNTS)
def test_only_cached_ranges_are_read_at_once(tmp_path, kind):
    script = f'mkdir data lower upper work && {MOUNTS[kind]} && echo mounted && exec "$@"'
    command = ["unshare", "--mount", "sh", "-c", script, "sh", sys.executable, "-c", READS]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    if not done.stdout:
        pytest.skip(f"needs the right to mount {kind}")
    assert done.stdout.splitlines() == ["mounted", "9000 9000", "BlockingIOError"], done.stderr
