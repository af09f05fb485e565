"""Object Lock through boto3."""

from datetime import UTC, datetime, timedelta

import pytest

from tests.support.s3.forms import send
from tests.support.s3.raw_requests import signed
from tests.support.s3.servers import refusal
from tests.support.s3.versions import BUCKETS, copy_as_part, fixture, ids, put, switch

pytestmark = [pytest.mark.everyday, pytest.mark.asyncio(loop_scope="module")]

UNTIL, PAST, DAY = datetime(2101, 2, 3, 4, 5, 6, tzinfo=UTC), datetime(1960, 1, 1, tzinfo=UTC), timedelta(days=1)
LOCK = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": UNTIL, "ObjectLockLegalHoldStatus": "ON"}
BYPASS = {"BypassGovernanceRetention": True}
INVALID, DENIED, MALFORMED = ("InvalidArgument", 400), ("AccessDenied", 403), ("MalformedXML", 400)


@fixture
async def bucket(s3):
    name = next(BUCKETS)
    await s3.create_bucket(Bucket=name, ObjectLockEnabledForBucket=True)
    return name


async def lock_of(s3, version):
    return {name: value for name, value in (await s3.head_object(**version)).items() if name in LOCK}


async def configure(s3, bucket, **default):
    wanted = {"ObjectLockEnabled": "Enabled"} | ({"Rule": {"DefaultRetention": default}} if default else {})
    await s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=wanted)
    assert (await s3.get_object_lock_configuration(Bucket=bucket))["ObjectLockConfiguration"] == wanted


async def retain(s3, version, mode, until=UNTIL):
    await s3.put_object_retention(**version, Retention={"Mode": mode, "RetainUntilDate": until})


async def test_every_kind_of_write_takes_a_lock(s3, writer, purger, bucket, file):
    first = await put(writer, file, b"backup", **LOCK)
    await writer.copy_object(**file, CopySource=first, **LOCK)
    await writer.copy_object(**file, CopySource=file, MetadataDirective="REPLACE", **LOCK)
    await writer.complete_multipart_upload(**(await copy_as_part(writer, file, first, **LOCK))[1])
    given = {"mode": "GOVERNANCE", "retain-until-date": "2101-02-03T06:05:06+02:00", "legal-hold": "ON"}
    fields = {f"x-amz-object-lock-{name}": value for name, value in given.items()}
    conditions = [{name: value} for name, value in fields.items()]
    await send(**await writer.generate_presigned_post(**file, Fields=fields, Conditions=conditions))
    assert [await lock_of(s3, file | {"VersionId": one}) for one in await ids(s3, bucket)] == [LOCK] * 5
    assert LOCK.items() <= (await writer.get_object(**file)).items()
    assert await lock_of(purger, file) == {}
    await writer.copy_object(**file, CopySource=first)
    assert await lock_of(s3, file) == {}


async def test_governance_yields_to_the_header_with_the_right(s3, writer, purger, bucket, file):
    old, middle, new = [await put(s3, file) for _ in range(3)]
    assert await refusal(s3.get_object_retention(**old)) == ("NoSuchObjectLockConfiguration", 404)
    for version in old, middle, file:
        await retain(writer, version, "GOVERNANCE")
    later = UNTIL + timedelta(milliseconds=789)
    await retain(writer, old, "GOVERNANCE", later)
    assert (await s3.get_object_retention(**old))["Retention"] == {"Mode": "GOVERNANCE", "RetainUntilDate": later}
    assert await refusal(s3.delete_object(**old)) == await refusal(purger.delete_object(**old, **BYPASS)) == DENIED
    assert await refusal(retain(s3, old, "GOVERNANCE", UNTIL - DAY)) == DENIED
    assert await refusal(retain(writer, old | BYPASS, "GOVERNANCE", UNTIL - DAY)) == DENIED
    await s3.put_object_retention(**old, Retention={}, **BYPASS)
    await purger.delete_object(**old, **BYPASS)
    await s3.delete_object(**middle, **BYPASS)
    await s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "k", "VersionId": new["VersionId"]}]}, **BYPASS)
    assert await ids(s3, bucket) == []


async def test_compliance_yields_to_nothing(server, s3, bucket, file):
    version = await put(s3, file, b"kept", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=UNTIL - DAY)
    await retain(s3, version, "COMPLIANCE")
    assert (await s3.delete_object(**file))["DeleteMarker"]
    assert await refusal(retain(s3, file, "COMPLIANCE")) == ("MethodNotAllowed", 405)
    for weaker in ("GOVERNANCE", UNTIL + DAY), ("COMPLIANCE", UNTIL - DAY):
        assert await refusal(retain(s3, version | BYPASS, *weaker)) == DENIED
    assert await refusal(s3.delete_object(**version, **BYPASS)) == DENIED
    entry = {"Key": "k", "VersionId": version["VersionId"]}
    [error] = (await s3.delete_objects(Bucket=bucket, Delete={"Objects": [entry]}, **BYPASS))["Errors"]
    assert error.items() >= (entry | {"Code": "AccessDenied"}).items()
    assert await refusal(switch(s3, bucket, "Suspended")) == ("InvalidBucketState", 409)
    for path in "", "/k", f"/k?versionId={version['VersionId']}":
        forced = signed("v4", "DELETE", f"/{bucket}{path}", {"x-minio-force-delete": "true"})
        assert (await forced.send(server.url)).status == 501
    assert (await s3.get_object(**version))["Body"] == b"kept"


async def test_only_an_admin_lifts_a_legal_hold(s3, writer, file):
    old, _ = await put(s3, file), await put(s3, file)
    await writer.put_object_legal_hold(**old, LegalHold={"Status": "ON"})
    assert await refusal(s3.get_object_legal_hold(**file)) == ("NoSuchObjectLockConfiguration", 404)
    assert await refusal(s3.delete_object(**old, **BYPASS)) == DENIED
    assert await refusal(writer.put_object_legal_hold(**old, LegalHold={"Status": "OFF"})) == DENIED
    await s3.put_object_legal_hold(**old, LegalHold={"Status": "OFF"})
    assert (await s3.get_object_legal_hold(**old))["LegalHold"] == {"Status": "OFF"}
    await s3.delete_object(**old)


async def test_default_retention(s3, bucket, file):
    await configure(s3, bucket, Mode="GOVERNANCE", Years=1)
    await configure(s3, bucket, Mode="COMPLIANCE", Days=2)
    for period, error in (
        ({}, MALFORMED),
        ({"Days": 1, "Years": 1}, MALFORMED),
        ({"Days": 1.5}, MALFORMED),
        ({"Days": 0}, INVALID),
        ({"Days": 1, "Mode": "governance"}, MALFORMED),
        ({"Years": -1}, INVALID),
        ({"Years": 101}, INVALID),
    ):
        assert await refusal(configure(s3, bucket, **{"Mode": "GOVERNANCE"} | period)) == error
    head = await s3.head_object(**await put(s3, file))
    assert head["ObjectLockMode"] == "COMPLIANCE"
    assert round((head["ObjectLockRetainUntilDate"] - head["LastModified"]) / DAY, 2) == 2
    assert await lock_of(s3, await put(s3, file, **LOCK)) == LOCK
    await configure(s3, bucket)
    assert await lock_of(s3, await put(s3, file)) == {}


async def test_bad_locks_change_nothing(server, s3, bucket, file):
    version = await put(s3, file, **LOCK)
    for lock in (
        {"ObjectLockMode": "GOVERNANCE"},
        {"ObjectLockRetainUntilDate": UNTIL},
        LOCK | {"ObjectLockMode": "strict"},
        LOCK | {"ObjectLockRetainUntilDate": PAST},
        {"ObjectLockLegalHoldStatus": "on"},
    ):
        assert await refusal(s3.put_object(**file, **lock)) == INVALID
        assert await refusal(s3.create_multipart_upload(**file, **lock)) == INVALID
        assert await refusal(s3.copy_object(**file, CopySource=version, **lock)) == INVALID
    assert await refusal(retain(s3, file | BYPASS, "GOVERNANCE", PAST)) == INVALID
    assert await refusal(retain(s3, file | BYPASS, "strict")) == MALFORMED
    assert await refusal(s3.put_object_legal_hold(**file, LegalHold={})) == MALFORMED
    dated = "<Mode>GOVERNANCE</Mode><RetainUntilDate>{}</RetainUntilDate>".format
    for inner in "<mode>COMPLIANCE</mode>", dated(""), dated("soon"), dated("9999-12-31T23:59:59-12:00"):
        body, headers = f"<Retention>{inner}</Retention>".encode(), {"x-amz-bypass-governance-retention": "true"}
        assert (await signed("v4", "PUT", f"/{bucket}/k?retention", headers, body).send(server.url)).status == 400
    assert (await ids(s3, bucket), await lock_of(s3, file)) == ([version["VersionId"]], LOCK)


async def test_a_bucket_gets_object_lock_later(server):
    s3 = await server.client("creator", rights={"*": ("create",)}, region="us-east-1")
    own, file = {"Bucket": "later"}, {"Bucket": "later", "Key": "k"}
    await s3.create_bucket(**own)
    await s3.put_object(**file)
    assert await refusal(s3.create_bucket(**own, ObjectLockEnabledForBucket=True)) == ("BucketAlreadyOwnedByYou", 409)
    assert await refusal(s3.get_object_lock_configuration(**own)) == ("ObjectLockConfigurationNotFoundError", 404)
    assert await refusal(configure(s3, "later")) == ("InvalidBucketState", 409)
    for request in (
        s3.put_object(**file, **LOCK),
        s3.create_multipart_upload(**file, **LOCK),
        retain(s3, file, "GOVERNANCE"),
        s3.get_object_retention(**file),
        s3.get_object_legal_hold(**file),
    ):
        assert await refusal(request) == ("InvalidRequest", 400)
    await switch(s3, "later")
    await configure(s3, "later")
    await retain(s3, file, "GOVERNANCE")
    assert await refusal(s3.delete_object(**file, VersionId="null")) == DENIED


async def test_each_version_of_a_batch_has_its_own_result(s3, bucket, file):
    locks = [{}, {"ObjectLockLegalHoldStatus": "ON"}, {}, LOCK | {"ObjectLockLegalHoldStatus": "OFF"}, {}, {}]
    stored = [(await put(s3, file, **lock))["VersionId"] for lock in locks]
    markers = [(await s3.delete_object(**file))["VersionId"] for _ in range(2)]
    entries = [{"Key": "k", "VersionId": one} for one in (*markers, *stored, "f" * 48, stored[0])]
    entries[len(markers) + 4]["ETag"] = '"0123"'
    result = await s3.delete_objects(Bucket=bucket, Delete={"Objects": entries})
    refused = {stored[1]: "AccessDenied", stored[3]: "AccessDenied", stored[4]: "PreconditionFailed"}
    assert {one["VersionId"]: one["Code"] for one in result["Errors"]} == refused
    assert [one["VersionId"] for one in result["Deleted"] if one.get("DeleteMarker")] == markers
    assert set(await ids(s3, bucket)) == set(refused)
