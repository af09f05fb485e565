"""The audit logs leave a small disk the room that it needs, and a lower limit frees space."""

import os
import shutil

import pytest

from dynafs.client import DynafsClient
from tests.support.recovery.full_disks import disk, fill  # noqa: F401
from tests.support.waiting import until

NAME = "x" * 1000


def size_bytes(cluster):
    return sum(one.stat().st_size for one in cluster.path.glob("n1/audit.log*"))


@pytest.mark.parametrize(
    ("audit", "sizes"),
    [({}, range(15_000, 40_000)), ({"files_max": 2}, range(2000, 8000)), ({"files_max": 11}, range(60_000, 90_000))],
)
async def test_burst_of_changes_stays_within_a_share_unless_a_limit_is_raised(make_cluster, monkeypatch, audit, sizes):
    small = shutil.disk_usage(".")._replace(total=4_000_000)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: small)
    cluster = make_cluster(count=1, n=1, r=1, w=1, audit=audit)
    await cluster.start()
    async with DynafsClient(cluster.url()) as client:
        for _ in range(30):
            await client.put("docs", NAME, b"")
    await cluster.stop()
    assert size_bytes(cluster) in sizes


async def test_lower_number_of_files_deletes_the_surplus_at_the_start(make_cluster):
    """Also of a log that is off by now. Files that logrotate has numbered stay unless the setting is lowered."""
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start(audit={"reads": True})
    await cluster.stop()
    kept = {"audit.log.1", "audit.log.expiry.1", "audit.log.3.gz", "audit.log.2026"}
    surplus = {"audit.log.2", "audit.log.12", "audit.log.expiry.9", "audit.log.reads.2"}
    for name in kept | surplus:
        (cluster.path / "n1" / name).touch()
    for audit, expected in (({}, kept | surplus), ({"files_max": 11}, kept | surplus), ({"files_max": 2}, kept)):
        await cluster.start(audit=audit)
        await cluster.stop()
        assert {one.name for one in cluster.path.glob("n1/audit.log.*")} == expected


async def test_lines_wait_instead_of_taking_the_ballast(disk, make_cluster, session):  # noqa: F811
    cluster = make_cluster(count=1, n=1, r=1, w=1, audit={"files_max": 100})
    await cluster.start()
    async with DynafsClient(cluster.url()) as client:
        await client.put("docs", NAME, b"")
        await client.audit()
        before_bytes = size_bytes(cluster)
        fill(disk)
        os.truncate(disk / "other", (disk / "other").stat().st_size - 500_000)
        (await session.delete(cluster.file_url(f"docs/{NAME}"))).release()
        assert "cannot be written" in str((await client.audit()).warnings)
        assert size_bytes(cluster) == before_bytes
        (disk / "other").unlink()

        async def has_the_delete():
            return (await client.audit(operation="delete")).matches

        await until(has_the_delete)
