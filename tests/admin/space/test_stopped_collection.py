"""While deleted data cannot be freed, the status and `dynafs space` say why, and promise no time."""

import os

import pytest

from dynafs.errors import StoreFailed
from tests.support.recovery.full_disks import said, until_status
from tests.support.recovery.lost_files import put


@pytest.fixture
async def deleted(make_cluster):
    cluster = make_cluster(healing={"trash_keep_s": 0})
    await cluster.start()
    await put(cluster, {"gone": os.urandom(200_000)})
    await said(cluster, "rm", "demo/gone")
    await until_status(cluster, "freed in about")
    return cluster


async def until_held_up(cluster, reason):
    await until_status(cluster, f"deleted data: held up, because .*{reason}")
    assert reason in await said(cluster, "space")


async def test_paused_jobs_and_lost_writes_are_named_until_they_end(deleted):
    for job in ("compaction", "collection"):
        await said(deleted, "jobs", "--node", "n2", "--pause", job)
        await until_held_up(deleted, f"the job {job} is paused on n2")
        await said(deleted, "jobs", "--node", "n2", "--start", job)
    alarm = deleted.path / "n2/lost-writes"
    alarm.touch()
    await until_held_up(deleted, "n2 has lost writes")
    alarm.unlink()
    await until_status(deleted, "freed in about")


async def test_a_failed_scan_is_named_until_one_succeeds(deleted, monkeypatch):
    def fail(*_):
        raise StoreFailed("the index cannot be read")

    with monkeypatch.context() as patch:
        patch.setattr(deleted.nodes["n3"].store, "sift_records", fail)
        await said(deleted, "space", "reclaim")
        await until_held_up(deleted, "the last collection on")
    await said(deleted, "space", "reclaim")
    assert "held up" not in await said(deleted, "status")
