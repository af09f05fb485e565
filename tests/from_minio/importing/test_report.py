"""What the import makes of unusual versions, and what its report says of them."""

import re
import shutil

import pytest

from dynafs.core.files import FileName
from tests.support.imported_stores import store
from tests.support.xl_volumes import (
    COMPRESSED,
    LOCKING,
    VERSIONING,
    A,
    B,
    XlVolume,
    files_in_buckets,
    md5,
    s2,
    versions_on,
)

__all__ = ["store"]
HOLD = {"x-amz-object-lock-legal-hold": "ON"}


@pytest.fixture
def volume(tmp_path):
    volume = XlVolume(tmp_path / "minio")
    volume.make_bucket("docs")
    return volume


def counts_in(report, what):
    total, classes = re.search(rf"^{what} on the drives: (\d+); (.*)", report, re.MULTILINE).groups()
    counts = {name: int(count) for count, name in re.findall(r"(\d+) ([^,]+)", classes) if count != "0"}
    assert sum(counts.values()) == int(total)
    return int(total), counts


async def test_report_accounts_for_every_version_and_file(store, volume):
    volume.make_bucket("history", VersioningConfigXML=VERSIONING)
    volume.put("history/key", b"carried", id=A)
    volume.put("history/key", b"stale", id=B, on=[0])
    volume.put("docs/stale", b"stale", on=[1])
    volume.put("deleted/key", b"stale", on=[1])
    volume.put("docs/wrong", b"rotten", headers={"etag": md5(b"intact")})
    volume.put("docs/tiered", b"stub", system={"x-minio-internal-transition-status": b"complete"})
    for name in (f"history/key/{B}/xl.meta.bkp", "docs/notes"):
        (volume.drives[0] / name).parent.mkdir(exist_ok=True)
        (volume.drives[0] / name).touch()
    (volume.drives[3] / "history/key/xl.meta").write_bytes(b"damaged")
    assert await store.take_over(volume.drives, is_skipping=True)
    versions = {"carried": 1, "refused": 2, "left out": 3}
    assert counts_in(store.report, "versions") == (len(versions_on(volume.drives)), versions)
    files = {"carried": 9, "refused": 16, "left out": 4, "leftovers of MinIO": 1, "not MinIO's": 1}
    assert counts_in(store.report, "files") == (len(files_in_buckets(volume.drives)), files)
    for subject in (f"history/key (version {B})", "docs/stale", "bucket deleted", "deleted/key", "docs/notes"):
        assert f"\nleft out: {subject}: " in store.report
    assert "left out: one drive's copy of history/key" in store.report


async def test_object_that_may_be_lost_with_its_bucket_is_refused(store, tmp_path):
    volume = XlVolume(tmp_path / "minio", size=6, parity=2)
    volume.put("few/key", b"body", on=[0], EcM=1, EcN=5)
    assert not await store.take_over(volume.drives)
    assert "few/key: too few drives have its bucket" in store.state.refusal[1]


async def test_minios_own_metadata_is_carried_and_other_headers_are_named(store, volume):
    headers = {
        "X-Minio-Meta-Own": "1",
        "X-Minio-Meta-Both": "2",
        "X-Amz-Meta-Both": "3",
        "x-amz-storage-class": "STANDARD",
    }
    for key in "ab":
        volume.put(f"docs/{key}", b"body", headers=headers | {"X-Amz-Replication-Status": "REPLICA"})
    await store.take_over(volume.drives)
    version = await store.services.gateway.newest(FileName("docs", "b"))
    assert version.user_metadata == {"own": "1", "x-minio-meta-both": "2", "both": "3"}
    counts = [store.report.count(one) for one in ("is now named", "x-amz-replication-status is not", "storage-class")]
    assert counts == [1, 1, 0]


async def test_lock_is_dropped_only_where_minio_did_not_enforce_it(store, volume):
    volume.make_bucket("locked", ObjectLockConfigXML=LOCKING)
    volume.make_bucket("unknown")
    volume.put(".minio.sys/buckets/unknown/.metadata.bin", b"\1\0\1\0\xc1")
    for bucket in ("docs", "locked", "unknown"):
        volume.put(f"{bucket}/key", b"body", headers=HOLD)
    await store.take_over(volume.drives, is_skipping=True)
    locks = [
        (await store.services.gateway.newest(FileName(bucket, "key"))).lock.is_set for bucket in ("docs", "locked")
    ]
    assert (locks, store.report.count("its lock is dropped")) == ([False, True], 1)
    assert "not imported: unknown/key" in store.report


async def test_clients_verify_no_etag_that_covers_compressed_bytes(store, volume):
    volume.put("docs/moved", s2(b"first"), s2(b"second"), system=COMPRESSED, PartASizes=[5, 6])
    volume.put("docs/copied", s2(b"plain"), headers={"etag": md5(b"plain")}, PartASizes=[5])
    assert await store.take_over(volume.drives)
    async with store.client() as client:
        assert [await client.get("docs", key) for key in ("moved", "copied")] == [b"firstsecond", b"plain"]
    assert "note: docs/copied: MinIO cannot serve its contents since a copy onto itself" in store.report
    assert (await store.remove())[0] == 0


async def test_store_starts_after_all_buckets_were_removed_by_hand_but_not_after_one(store, volume):
    volume.make_bucket("other")
    for bucket in ("docs", "other"):
        volume.put(f"{bucket}/key", b"body")
    await store.take_over(volume.drives)
    for bucket in ("docs", "other"):
        for drive in volume.drives:
            shutil.rmtree(drive / bucket)
        assert await store.passes_check() == (bucket == "other")
