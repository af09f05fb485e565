"""The audit log names what a request did, wherever the request itself says it."""

import json

from tests.support.cli.in_process import dynafs
from tests.support.native.access import lines_of
from tests.support.s3.forms import send
from tests.support.s3.raw_requests import signed
from tests.support.s3.servers import TOKEN, native

MOVE = {"from_bucket": "bbb", "from_path": "k", "to_bucket": "aaa", "to_path": "moved", "is_move": True}


def subjects(lines):
    return [tuple(one.get(name) for name in ("operation", "bucket", "file", "source", "deleted")) for one in lines]


async def test_s3_lines_name_operation_target_and_source(two_buckets):
    server, s3 = two_buckets
    await s3.copy_object(Bucket="aaa", Key="a b", CopySource="bbb/k")
    await signed("v2-query", "DELETE", "/k", bucket="bbb").send(server.url)
    await s3.delete_bucket_cors(Bucket="bbb")
    await s3.delete_bucket_website(Bucket="bbb")
    await s3.delete_bucket(Bucket="bbb")
    await send(f"{server.url}/aaa", {"key": "refused"})
    await s3.delete_objects(
        Bucket="aaa", Delete={"Objects": [{"Key": "k"}, {"Key": "a b", "ETag": "x"}], "Quiet": True}
    )
    lines = (await lines_of(server.cluster))[4:]
    assert subjects(lines) == [
        ("CopyObject", "aaa", "a b", "bbb/k", None),
        ("DeleteObject", "bbb", "k", None, ["bbb/k"]),
        ("DeleteBucketCors", "bbb", None, None, None),
        ("DeleteBucketWebsite", "bbb", None, None, None),
        ("DeleteBucket", "bbb", None, None, None),
        ("PostObject", "aaa", "refused", None, None),
        ("DeleteObjects", "aaa", None, None, ["aaa/k"]),
    ]
    assert lines[-1]["details"] == {"failed": {"a b": "PreconditionFailed"}}
    assert "Signature" not in json.dumps(lines)


async def test_native_lines_name_the_files_of_moves_and_multipart_uploads(two_buckets):
    server, _ = two_buckets
    async with native(server) as session:
        await session.post("/v1/copies", json=MOVE)
        upload = await (await session.post("/v1/uploads", json={"bucket": "aaa", "path": "k"})).json()
        await session.put(f"/v1/uploads/{upload['id']}/parts/1", data=b"new")
        await session.post(f"/v1/uploads/{upload['id']}/complete")
    move, *steps = subjects(await lines_of(server.cluster))[4:]
    assert move == ("CopyObject", "aaa", "moved", "bbb/k", ["bbb/k"])
    operations = ("CreateMultipartUpload", "UploadPart", "CompleteMultipartUpload")
    assert steps == [(operation, "aaa", "k", None, None) for operation in operations]


async def test_one_command_lists_every_deleted_object(two_buckets):
    server, s3 = two_buckets
    keys = ["k", *(f"a-long-name-{number}" for number in range(999))]
    await s3.delete_objects(Bucket="aaa", Delete={"Objects": [{"Key": key} for key in keys]})
    async with native(server) as session:
        await session.post("/v1/copies", json=MOVE)
        await session.delete("/v1/files/aaa/moved")
        assert len(await (await session.get("/v1/audit")).read()) < 10_000
    _, output, _ = await dynafs("audit", "--operation", "delete", "--token", TOKEN, url=server.cluster.url())
    found = {(words[3], words[-2]) for words in map(str.split, output.splitlines()[1:])}
    assert found == {("token", "bbb/k"), ("token", "aaa/moved"), *(("tester", f"aaa/{key}") for key in keys)}


async def test_lines_name_removed_versions_and_lifted_locks(two_buckets):
    server, s3 = two_buckets
    file = {"Bucket": "locked", "Key": "k"}
    await s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    version_id = (await s3.put_object(**file))["VersionId"]
    await s3.put_object_legal_hold(**file, LegalHold={"Status": "OFF"})
    await s3.delete_object(**file, VersionId=version_id, BypassGovernanceRetention=True)
    assert [one["details"] for one in (await lines_of(server.cluster))[-2:]] == [
        {"legal_hold": False, "version_id": version_id},
        {"purged": {"k": [version_id]}, "bypass_governance": True},
    ]
