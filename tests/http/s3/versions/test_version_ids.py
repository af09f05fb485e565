"""Versions and delete markers through boto3."""

import os
import xml.etree.ElementTree as ET
from functools import partial

import pytest
from botocore.exceptions import ClientError

from dynafs.core.files import BucketPolicy
from tests.support.s3.forms import send
from tests.support.s3.raw_requests import Raw, signed
from tests.support.s3.servers import refusal
from tests.support.s3.versions import copy_as_part, ids, put, switch

pytestmark = pytest.mark.asyncio(loop_scope="module")

UNKNOWN = "a" * 48
TAGS = {"TagSet": [{"Key": "a", "Value": "b"}]}
INVALID, DENIED, FAILED = ("InvalidArgument", 400), ("AccessDenied", 403), ("PreconditionFailed", 412)


def by_id(s3):
    """Return the operations that act on one version and leave it in place."""
    return (
        s3.get_object,
        s3.get_object_acl,
        partial(s3.put_object_acl, ACL="private"),
        s3.get_object_tagging,
        s3.delete_object_tagging,
        partial(s3.put_object_tagging, Tagging=TAGS),
        partial(s3.get_object_attributes, ObjectAttributes=["ETag"]),
    )


async def test_the_null_version_through_all_states(s3, bucket, file):
    for response in await s3.put_object(**file, Body=b"before"), await s3.head_object(**file, VersionId="null"):
        assert "VersionId" not in response
    await switch(s3, bucket)
    assert (await s3.get_bucket_versioning(Bucket=bucket))["Status"] == "Enabled"
    assert (await s3.head_object(**file))["VersionId"] == "null"
    kept = (await put(s3, file, b"kept"))["VersionId"]
    assert (await s3.get_object(**file, VersionId="null"))["Body"] == b"before"
    await switch(s3, bucket, "Suspended")
    assert "VersionId" not in await s3.put_object(**file, Body=b"after")
    assert await ids(s3, bucket) == ["null", kept]
    for more in {}, {"VersionId": "null"}:
        deleted = await s3.delete_object(**file, **more)
        assert (deleted["VersionId"], deleted["DeleteMarker"]) == ("null", True)
    assert (await s3.get_object(**file))["Body"] == b"kept"
    assert await ids(s3, bucket) == [kept]


async def test_operations_on_a_noncurrent_version(server, s3, bucket, file):
    await switch(s3, bucket)
    body = os.urandom(1_100_000)
    old, new = await put(s3, file, body, Metadata={"n": "1"}), await put(s3, file, b"new")
    for operation in (*by_id(s3), s3.head_object):
        assert (await operation(**old))["ResponseMetadata"]["HTTPHeaders"]["x-amz-version-id"] == old["VersionId"]
    assert [(await s3.get_object_tagging(**one))["TagSet"] for one in (old, file)] == [TAGS["TagSet"], []]
    assert (await s3.put_object_tagging(**file, Tagging=TAGS))["VersionId"] == new["VersionId"]
    assert await ids(s3, bucket) == [new["VersionId"], old["VersionId"]]
    assert (await s3.get_object(**old, Range="bytes=-70000"))["Body"] == body[-70_000:]
    part = await s3.get_object(**old, PartNumber=1)
    assert (part["Body"], part["Metadata"]) == (body, {"n": "1"})
    assert await refusal(s3.get_object(**old, IfNoneMatch=part["ETag"])) == ("304", 304)
    for scheme in "v2-query", "v4-query":
        link = signed(scheme, "GET", f"/{bucket}/k?versionId={old['VersionId']}")
        assert (await link.send(server.url)).body == body
        fast = await signed(scheme, "GET", f"/{bucket}/k").send(server.url)
        assert (fast.body, fast.value("x-amz-version-id")) == (b"new", new["VersionId"])


async def test_copies_multipart_uploads_and_forms_name_their_versions(s3, bucket, file):
    await switch(s3, bucket)
    old, new = await put(s3, file, b"old"), await put(s3, file, b"new")
    amended = await s3.copy_object(**file, CopySource=file, MetadataDirective="REPLACE")
    restored = await s3.copy_object(**file, CopySource=old)
    part, completion = await copy_as_part(s3, file, new)
    for copy, source in (amended, new), (restored, old), (part, new):
        assert copy["CopySourceVersionId"] == source["VersionId"]
    completed = await s3.complete_multipart_upload(**completion)
    _, headers, _ = await send(**await s3.generate_presigned_post(**file), body=b"form")
    assert (await s3.complete_multipart_upload(**completion))["VersionId"] == completed["VersionId"]
    made = [headers["x-amz-version-id"], *(one["VersionId"] for one in (completed, restored, amended, new, old))]
    assert await ids(s3, bucket) == made
    assert [(await s3.get_object(**file, VersionId=one))["Body"] for one in made] == b"form new old new new old".split()


async def test_delete_markers(s3, bucket, file):
    await switch(s3, bucket)
    marker = file | {"VersionId": (await s3.delete_object(**file))["VersionId"]}
    cases = [(s3.get_object, file, 404), (s3.head_object, file, 404), (s3.get_object_tagging, file, 405)]
    for operation, target, status in cases + [(one, marker, 405) for one in (*by_id(s3), s3.head_object)]:
        with pytest.raises(ClientError) as caught:
            await operation(**target)
        response = caught.value.response["ResponseMetadata"]
        headers = response["HTTPHeaders"]
        assert (response["HTTPStatusCode"], "last-modified" in headers) == (status, target is marker)
        assert (headers["x-amz-delete-marker"], headers["x-amz-version-id"]) == ("true", marker["VersionId"])
    for source, error in (file, ("NoSuchKey", 404)), (marker, ("InvalidRequest", 400)):
        assert await refusal(s3.copy_object(Bucket=bucket, Key="copy", CopySource=source)) == error
        assert await refusal(copy_as_part(s3, file, source)) == error
    assert await refusal(s3.delete_bucket(Bucket=bucket)) == ("BucketNotEmpty", 409)
    await s3.delete_object(**marker)
    await s3.delete_bucket(Bucket=bucket)


async def test_unknown_and_malformed_ids_change_nothing(s3, bucket, file):
    await s3.put_object(**file)
    assert await refusal(s3.delete_object(**file, VersionId=UNKNOWN)) == ("NoSuchVersion", 404)
    await switch(s3, bucket)
    kept = await put(s3, file)
    for given, error in (UNKNOWN, ("NoSuchVersion", 404)), ("", INVALID), ("é\n<", INVALID):
        for operation in by_id(s3):
            assert await refusal(operation(**file, VersionId=given)) == error
    for given, error in (UNKNOWN, ("NoSuchVersion", 404)), ("NULL", INVALID):
        assert await refusal(s3.copy_object(**file, CopySource=file | {"VersionId": given})) == error
    for given in "", "x", UNKNOWN + "\n":
        assert await refusal(s3.delete_object(**file, VersionId=given)) == INVALID
    assert "DeleteMarker" not in await s3.delete_object(**file, VersionId=UNKNOWN)
    for markers in {"VersionIdMarker": UNKNOWN}, {"KeyMarker": "k", "VersionIdMarker": "x"}:
        assert await refusal(s3.list_object_versions(Bucket=bucket, **markers)) == INVALID
    assert await ids(s3, bucket) == [kept["VersionId"], "null"]


async def test_conditions(s3, bucket, file):
    await switch(s3, bucket)
    old, new = await put(s3, file, b"old", IfNoneMatch="*"), await put(s3, file, b"newer")
    old_etag, new_etag = [(await s3.head_object(**one))["ETag"] for one in (old, new)]
    assert await refusal(s3.put_object(**file, IfMatch=old_etag)) == FAILED
    for wrong in file | {"IfMatch": old_etag}, old | {"IfMatch": new_etag}, old | {"IfMatchSize": 5}:
        assert await refusal(s3.delete_object(**wrong)) == FAILED
    await s3.delete_object(**old, IfMatch=old_etag, IfMatchSize=3)
    marker = (await s3.delete_object(**file, IfMatch=new_etag))["VersionId"]
    assert await refusal(s3.delete_object(**file, IfMatch=new_etag)) == ("NoSuchKey", 404)
    assert "VersionId" not in await s3.delete_object(**file, IfMatchSize=5)
    for condition in {"IfMatch": new_etag}, {"IfMatchSize": 5}:
        assert await refusal(s3.delete_object(**file, VersionId=marker, **condition)) == FAILED
    assert await refusal(s3.put_object(**file, IfMatch=new_etag)) == ("NoSuchKey", 404)
    last = await put(s3, file, IfNoneMatch="*")
    assert await ids(s3, bucket) == [last["VersionId"], new["VersionId"], marker]


async def test_delete_objects_reports_each_entry(s3, bucket, file):
    await switch(s3, bucket)
    old, kept = [(await put(s3, file))["VersionId"] for _ in range(2)]
    marker = (await s3.delete_object(**file))["VersionId"]
    entries = [{"Key": "k", "VersionId": one} for one in (old, old, marker, "x")]
    entries += [{"Key": "k", "VersionId": kept, "ETag": "other"}, {"Key": "k", "Size": 0}]
    result = await s3.delete_objects(Bucket=bucket, Delete={"Objects": entries})
    left, added = await ids(s3, bucket)
    assert left == kept
    assert result["Deleted"] == [
        *entries[:2],
        entries[2] | {"DeleteMarker": True, "DeleteMarkerVersionId": marker},
        {"Key": "k", "DeleteMarker": True, "DeleteMarkerVersionId": added},
    ]
    assert [(one["VersionId"], one["Code"]) for one in result["Errors"]] == [("x", INVALID[0]), (kept, FAILED[0])]


async def test_only_purge_removes_versions(s3, writer, purger, bucket, file):
    await writer.put_object(**file)
    await writer.delete_object(**file, VersionId="null")
    assert await ids(s3, bucket) == []
    await writer.put_object(**file)
    assert await refusal(purger.delete_object(**file, VersionId="null")) == DENIED
    await switch(s3, bucket)
    assert await refusal(switch(writer, bucket, "Suspended")) == DENIED
    assert await refusal(writer.delete_object(**file, VersionId="null")) == DENIED
    for client, refused in (writer, "null"), (purger, None):
        entries = [{"Key": "k"}, {"Key": "k", "VersionId": "null"}]
        [error] = (await client.delete_objects(Bucket=bucket, Delete={"Objects": entries}))["Errors"]
        assert (error["Code"], error.get("VersionId")) == ("AccessDenied", refused)
    [marker] = await ids(s3, bucket)
    assert (await purger.delete_object(**file, VersionId=marker))["DeleteMarker"]


async def test_the_right_get_shows_no_old_version(server, s3, bucket, file):
    getter = await server.client("getter", rights={bucket: ("get", "write")})
    await s3.put_object(**file)
    old = file | {"VersionId": "null"}
    await getter.get_object(**old)
    await switch(s3, bucket)
    await put(s3, file)
    assert await refusal(getter.get_object(**old)) == DENIED
    assert await refusal(getter.copy_object(**file, CopySource=old)) == DENIED
    assert await refusal(copy_as_part(getter, file, old)) == DENIED
    for name in bucket, "missing":
        assert (await Raw.of("GET", f"{server.url}/{name}/k?versionId=null").send(server.url)).status == 403


async def test_pages_show_each_entry_once(server, s3, bucket):
    await s3.put_object(Bucket=bucket, Key="a +%&é")
    await switch(s3, bucket)
    wanted = [("a +%&é", "null", False)]
    for key in "z", "dir/k", "a +%&é":
        for operation, is_latest in (s3.put_object, False), (s3.delete_object, True):
            wanted.insert(0, (key, (await operation(Bucket=bucket, Key=key))["VersionId"], is_latest))
    wanted.sort(key=lambda one: one[0])
    root = ET.fromstring((await signed("v4", "GET", f"/{bucket}?versions").send(server.url)).body)
    assert [one.text for one in root.iterfind("*/{*}VersionId")] == [one[1] for one in wanted]
    for size in 1, 2, 3, 6:
        pages = await s3.pages("list_object_versions", Bucket=bucket, Delimiter="/", MaxKeys=size)
        found = [one for page in pages for kind in ("DeleteMarkers", "Versions") for one in page.get(kind, ())]
        found.sort(key=lambda one: one["Key"])  # boto3 separates the markers from the versions
        assert [(one["Key"], one["VersionId"], one["IsLatest"]) for one in found if one["Owner"]["ID"]] == [
            one for one in wanted if one[0] != "dir/k"
        ]
        assert [one for page in pages for one in page.get("CommonPrefixes", ())] == [{"Prefix": "dir/"}]
        assert len(pages) == 6 // size
    for narrowed in {"KeyMarker": "dir/k"}, {"Prefix": "z"}:
        assert [one["Key"] for one in (await s3.list_object_versions(Bucket=bucket, **narrowed))["Versions"]] == ["z"]


async def test_paging_survives_the_removal_of_each_page(s3, bucket, file):
    for status in "Enabled", "Suspended", "Enabled":
        await switch(s3, bucket, status)
        await s3.put_object(**file)
    markers = {}
    for _ in range(3):
        page = await s3.list_object_versions(Bucket=bucket, MaxKeys=1, **markers)
        await s3.delete_object(**file, VersionId=page["Versions"][0]["VersionId"])
        markers = {name: page.get(f"Next{name}") for name in ("KeyMarker", "VersionIdMarker")}
    assert (page["IsTruncated"], await ids(s3, bucket)) == (False, [])


async def test_configurations_that_cannot_be_kept_are_refused(server, s3, bucket):
    await server.cluster.nodes["n1"].services.buckets.make("loose", BucketPolicy(r=1, w=1, consistency="available"))
    assert await refusal(switch(s3, "loose")) == ("InvalidBucketState", 409)
    assert await refusal(switch(s3, bucket, "ENABLED")) == ("MalformedXML", 400)
    assert await refusal(switch(s3, "missing")) == ("NoSuchBucket", 404)
    for more, status in ("<ExcludeFolders>true</ExcludeFolders>", 501), ("<MfaDelete>On</MfaDelete>", 400):
        body = f"<VersioningConfiguration><Status>Enabled</Status>{more}</VersioningConfiguration>".encode()
        assert (await signed("v4", "PUT", f"/{bucket}?versioning", body=body).send(server.url)).status == status
    for name in "loose", bucket:
        assert "Status" not in await s3.get_bucket_versioning(Bucket=name)
        await switch(s3, name, "Suspended")
        await s3.delete_object(Bucket=name, Key="k")
        assert await ids(s3, name) == []
