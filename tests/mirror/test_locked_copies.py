"""No copy is less protected than the target wants it to be."""

from datetime import timedelta

import pytest

from tests.mirror.reports import later_passes, named
from tests.support.local_cluster import shares_cluster
from tests.support.mirror.settings import DEFAULT_LOCK, TOMORROW, retention
from tests.support.mirror.sites import MIB, changes, losing, mirror
from tests.support.other_stores import KMS_KEY

pytestmark = shares_cluster

SHORT = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": TOMORROW}


async def test_target_without_object_lock_is_refused_unless_that_loss_is_allowed(here, there, bucket):
    await here.create(bucket, locked=True)
    await here.write(bucket, "a", **SHORT)
    await there.create(bucket, versioned=True)
    route = f"here:{bucket}", "there:", "--no-settings"
    for flags in (["--dry-run"], []):
        assert "--allow-loss locks" in str((await mirror(*route, *flags, code=1))["errors"])
    assert await there.history(bucket) == ""
    await mirror(*route, "--allow-loss", "locks")
    await mirror(*route[:2], "--skip-setting", "object-lock")
    assert await there.history(bucket) == "a"


async def test_hold_and_longer_retention_of_the_target_stay(here, there, bucket, lose_state):
    await here.create(bucket, locked=True)
    await here.write(bucket, "a", ObjectLockLegalHoldStatus="OFF", **SHORT)
    await mirror(f"here:{bucket}", "there:")
    at, later = {"Bucket": bucket, "Key": "k"}, TOMORROW + timedelta(days=1)
    await there.s3.put_object_legal_hold(**at, LegalHold={"Status": "ON"})
    await there.s3.put_object_retention(**at, Retention={"Mode": "GOVERNANCE", "RetainUntilDate": later})
    before = await there.contents(bucket)
    reports = await later_passes(lose_state, f"here:{bucket}", "there:", "--overwrite", "--delete")
    assert named(reports[-1], "kept: a legal hold") == named(reports[-1], "kept: a retention") == ["k"]
    assert await there.contents(bucket) == before


@pytest.mark.parametrize("lock", [SHORT, {"ObjectLockLegalHoldStatus": "OFF"}])
async def test_lock_of_a_file_does_not_undercut_the_targets_own_default(here, minio, bucket, lose_state, lock):
    await here.create(bucket, locked=True)
    await here.write(bucket, "a", **lock)
    copy = minio.new_bucket(locked=True)
    minio.s3.put_object_lock_configuration(Bucket=copy, ObjectLockConfiguration=DEFAULT_LOCK)
    command = (f"here:{bucket}", f"minio:{copy}", "--skip-setting", "default-retention")
    assert changes(await mirror(*command, "--verify")) == {"copied": 1}
    found = minio.s3.head_object(Bucket=copy, Key="k")
    assert found.get("ObjectLockMode") == "COMPLIANCE"
    assert found["ObjectLockRetainUntilDate"] >= TOMORROW + timedelta(days=2)
    await later_passes(lose_state, *command)


async def test_default_retention_that_both_sides_have_changes_no_lock(here, there, bucket):
    for store in (here, there):
        await store.create(bucket, locked=True)
        await store.s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=DEFAULT_LOCK)
    await here.write(bucket, "a", **SHORT)
    await mirror(f"here:{bucket}", "there:")
    assert await there.contents(bucket) == await here.contents(bucket)


async def test_copies_get_the_targets_default_encryption(here, minio, bucket, lose_state):
    source, copy = minio.new_bucket(), minio.new_bucket()
    minio.mc("encrypt", "set", "sse-kms", KMS_KEY, f"minio/{copy}")
    minio.s3.put_object(Bucket=source, Key="small", Body=b"a", ServerSideEncryption="AES256")
    await here.create(bucket)
    await here.multipart(bucket, "parts", bytes(5 * MIB), b"a")
    for location, key in ((f"minio:{source}", "small"), (f"here:{bucket}", "parts")):
        await mirror(location, f"minio:{copy}", "--verify")
        assert minio.s3.head_object(Bucket=copy, Key=key)["ServerSideEncryption"] == "aws:kms"
        await later_passes(lose_state, location, f"minio:{copy}")


@pytest.mark.parametrize(
    ("mode", "days", "default"), [("GOVERNANCE", 30, "COMPLIANCE"), ("COMPLIANCE", 0, "GOVERNANCE")]
)
async def test_compliance_lock_gets_no_date_from_a_governance_lock(
    here, there, bucket, lose_state, mode, days, default
):
    for store in (here, there):
        await store.create(bucket, locked=True)
    await there.s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=retention(default, Days=3))
    for key in "jk":
        await here.write(bucket, "a", key, ObjectLockMode=mode, ObjectLockRetainUntilDate=TOMORROW + timedelta(days))
    command = (f"here:{bucket}", "there:", "--workers", "1")
    for report in (await mirror(*command, code=1), *await later_passes(lose_state, *command, code=1)):
        assert named(report, "not carried: a retention") == ["j", "k"]
    found = await there.s3.head_object(Bucket=bucket, Key="k")
    assert found["ObjectLockMode"] == default
    assert TOMORROW + timedelta(2) <= found["ObjectLockRetainUntilDate"] < TOMORROW + timedelta(3)


async def test_retention_follows_once_the_targets_own_is_out_of_its_way(here, there, bucket):
    await here.create(bucket, locked=True)
    await here.write(bucket, "a")
    await mirror(f"here:{bucket}", "there:")
    at, ours = {"Bucket": bucket, "Key": "k"}, {"Mode": "COMPLIANCE", "RetainUntilDate": TOMORROW}
    theirs = {"Mode": "GOVERNANCE", "RetainUntilDate": TOMORROW + timedelta(30)}
    await here.s3.put_object_retention(**at, Retention=ours)
    await there.s3.put_object_retention(**at, Retention=theirs)
    assert named(await losing("locks", f"here:{bucket}", "there:"), "not carried: a retention") == ["k"]
    assert (await there.s3.get_object_retention(**at))["Retention"] == theirs
    await there.s3.put_object_retention(**at, Retention={}, BypassGovernanceRetention=True)
    assert named(await mirror(f"here:{bucket}", "there:"), "retention") == []
    assert (await there.s3.get_object_retention(**at))["Retention"] == ours


@pytest.mark.parametrize("lock", [SHORT, {"ObjectLockLegalHoldStatus": "ON"}], ids=["retention", "hold"])
async def test_locked_copy_of_a_purged_object_stays_under_its_delete_marker(here, there, bucket, lock):
    for side in (here, there):
        await side.create(bucket, locked=True)
    await here.write(bucket, "a", key="other")
    await mirror(f"here:{bucket}", "there:")
    await there.write(bucket, "a-", **lock)
    report = await mirror(f"here:{bucket}", "there:", "--delete", "--overwrite", "--force")
    assert named(report, "kept: locked versions") == ["k"]
    assert await there.history(bucket) == "a-"
