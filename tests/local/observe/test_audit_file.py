"""The audit log's file: rotation, private files, and what happens while it cannot be written."""

import resource
import stat
from contextlib import suppress
from pathlib import Path

import pytest

from dynafs.local.observe import audit_file
from dynafs.local.observe.audit_file import AuditFile
from tests.support.waiting import until


async def written(path: Path, text: bytes) -> None:
    """Wait until a file contains a text."""

    def has_text() -> bool:
        with suppress(FileNotFoundError):  # also during a rotation
            return text in path.read_bytes()
        return False

    await until(has_text)


async def test_full_files_are_renamed_and_the_oldest_is_deleted(tmp_path: Path) -> None:
    """A file keeps whole lines, and is for its owner only."""
    path = tmp_path / "audit.log"
    for number in range(6):
        file = AuditFile(path, size_bytes_max=100, files_max=3)
        file.add(b"%d" % number * 59 + b"\n")
        await file.close()
    assert {one.name: one.read_bytes()[:1] for one in tmp_path.iterdir()} == {
        "audit.log": b"5",
        "audit.log.1": b"4",
        "audit.log.2": b"3",
    }
    assert {stat.S_IMODE(one.stat().st_mode) for one in tmp_path.iterdir()} == {0o600}
    single = AuditFile(tmp_path / "single", size_bytes_max=10, files_max=1)
    for line in (b"first line\n", b"second line\n"):
        single.add(line)
        await written(tmp_path / "single", line)
    await single.close()
    assert (tmp_path / "single").read_bytes() == b"second line\n"


async def test_lines_wait_while_the_file_cannot_be_written(
    tmp_path: Path, events: list, monkeypatch: pytest.MonkeyPatch
) -> None:
    """They are written once, in order, as soon as it can; beyond the limit new ones are dropped."""
    monkeypatch.setattr(audit_file, "RETRY_INTERVAL_S", 0.05)
    monkeypatch.setattr(audit_file, "PENDING_SIZE_BYTES_MAX", 12)
    path = tmp_path / "gone" / "audit.log"
    file = AuditFile(path, 1000, 3)
    for line in (b"first\n", b"other\n", b"lost\n"):
        file.add(line)
    await until(lambda: events)
    assert (events[0]["event"], events[0]["pending"]) == ("audit.failed", 2)
    path.parent.mkdir()
    await written(path, b"other\n")
    assert path.read_bytes() == b"first\nother\n"
    await file.close()


async def test_full_disk_leaves_no_part_of_a_line(tmp_path: Path, events: list, monkeypatch) -> None:
    """What did not fit is written whole when there is room again."""
    monkeypatch.setattr(audit_file, "RETRY_INTERVAL_S", 0.05)
    path = tmp_path / "audit.log"
    file = AuditFile(path, 1000, 3)
    file.add(b"first\n")
    await written(path, b"first\n")
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (9, hard))
    try:
        file.add(b"second\n")
        await until(lambda: events)
        assert path.read_bytes() == b"first\n"
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
    await file.close()
    assert path.read_bytes() == b"first\nsecond\n"


async def test_audit_log_leaves_the_place_of_a_lost_data_directory_empty(make_cluster, session) -> None:
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    (data := cluster.path / "n1").rename(cluster.path / "unmounted")
    data.mkdir()
    async with session.put(cluster.file_url("demo/a"), data=b"a") as response:
        assert response.status >= 500
    await cluster.stop()
    assert list(data.iterdir()) == []
