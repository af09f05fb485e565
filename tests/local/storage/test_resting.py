"""What an idle store leaves alone, and what counts as using its disk."""

import os
from types import SimpleNamespace

import pytest

from dynafs.local.ports.progress import Position
from dynafs.local.storage.activity import DiskActivity
from dynafs.local.storage.index.rocks_index import RocksIndex
from dynafs.local.storage.position_file import PositionFile

pytestmark = pytest.mark.everyday


def test_position_file_is_written_again_only_when_the_manifest_has_grown(tmp_path):
    manifest, path = tmp_path / "MANIFEST-000001", tmp_path / "position"
    manifest.write_bytes(b"tables")
    (tmp_path / "CURRENT").write_text(f"{manifest.name}\n")
    file = PositionFile(path, tmp_path)
    file.note(Position("ab" * 8, 1))
    file.sync()
    os.utime(path, (0, 0))
    file.sync()
    assert path.stat().st_mtime == 0
    manifest.write_bytes(b"tables after a compaction")
    file.sync()
    assert path.stat().st_mtime > 0
    file.close()


def test_index_logs_no_statistics(tmp_path):
    RocksIndex(tmp_path / "index", 1 << 20, 1 << 20).close()
    assert "stats_dump_period_sec=0\n" in max(tmp_path.glob("index/OPTIONS-*")).read_text()


def test_only_a_read_that_fails_or_hangs_ends_the_rest(tmp_path):
    clock = SimpleNamespace(now_s=0.0)
    disk = DiskActivity(lambda: clock.now_s)

    def rests_after(seconds):
        clock.now_s += seconds
        return disk.is_resting()

    assert rests_after(60)
    assert disk.read(rests_after, 1)
    assert not disk.read(rests_after, 60)
    assert rests_after(0)
    with pytest.raises(IsADirectoryError):
        disk.read(tmp_path.read_bytes)
    assert not rests_after(1)
    assert rests_after(60)
