"""Details of Amazon's S3 that programs rely on: error codes, conditions, checksums of parts, and odd requests."""

import asyncio
import os
from base64 import b64decode, b64encode
from datetime import UTC, datetime, timedelta
from email.utils import format_datetime
from functools import partial
from hashlib import md5, sha256

import pytest
from aiohttp import ClientSession
from botocore.exceptions import ClientError
from yarl import URL

from dynafs.http.s3.checksums import SIZES_BYTES
from dynafs.http.s3.signature import read_date
from tests.s3.conftest import SECRET

MIB = 1 << 20
LONG_AGO = datetime(2015, 1, 1, tzinfo=UTC)


async def refusal(request) -> str:
    """Return the code of the error of a request."""
    with pytest.raises(ClientError) as caught:
        await request
    return caught.value.response["Error"]["Code"]


@pytest.mark.parametrize("zone", ["GMT", "-0000", "+0000"])
def test_dates_are_read_as_clients_write_them(zone: str) -> None:
    """In UTC, whatever zone the node is in."""
    assert read_date(f"Tue, 22 Dec 2026 13:57:25 {zone}") == datetime(2026, 12, 22, 13, 57, 25, tzinfo=UTC)
    assert read_date(f"Tue, 42 Dec 2026 13:57:25 {zone}") is None


async def test_details(own) -> None:
    """One node for all of them, since its start takes longer than each."""
    server, s3 = own
    await _check_conditions_of_writes(s3)
    await _check_conditions_of_deletes(s3)
    await _check_dates_of_reads(s3)
    await _check_conditions_of_copies(s3)
    await _check_parts(s3)
    await _check_algorithms(s3)
    await _check_copied_ranges(s3)
    await _check_copies_at_the_same_time(s3)
    await _check_listings(s3)
    await _check_names_of_buckets(server)
    await _check_missing_configurations(s3)
    await _check_versioning(s3)
    await _check_odd_requests(server, s3)
    await _check_names_that_are_no_text(server, s3)
    await _check_old_signatures(server)


async def _check_conditions_of_writes(s3) -> None:
    """If-None-Match takes ETags besides *, with or without quotes; nothing matches a file that does not exist."""
    name = {"Bucket": "own", "Key": "conditions"}
    etag = (await s3.put_object(**name, Body=b"1", IfNoneMatch="other"))["ETag"]
    assert await refusal(s3.put_object(**name, Body=b"2", IfNoneMatch=etag)) == "PreconditionFailed"
    assert await refusal(s3.put_object(**name, Body=b"2", IfNoneMatch=etag.strip('"'))) == "PreconditionFailed"
    await s3.put_object(**name, Body=b"2", IfMatch="*")
    assert (await s3.get_object(**name))["Body"] == b"2"


async def _check_conditions_of_deletes(s3) -> None:
    """A condition protects a file; one that does not exist is deleted already."""
    name = {"Bucket": "own", "Key": "conditions"}
    shown = await s3.head_object(**name)
    for field, element, right, wrong in (
        ("IfMatch", "ETag", shown["ETag"], "other"),
        ("IfMatchSize", "Size", 1, 2),
        ("IfMatchLastModifiedTime", "LastModifiedTime", None, LONG_AGO),
    ):
        await s3.put_object(**name, Body=b"2")
        assert await refusal(s3.delete_object(**name, **{field: wrong})) == "PreconditionFailed"
        found = await s3.delete_objects(Bucket="own", Delete={"Objects": [{"Key": "conditions", element: wrong}]})
        assert [one["Code"] for one in found["Errors"]] == ["PreconditionFailed"]
        await s3.delete_object(**name, **{field: right or (await s3.head_object(**name))["LastModified"]})
        assert await refusal(s3.head_object(**name)) == "404"
        await s3.delete_object(**name, **{field: wrong})


async def _check_dates_of_reads(s3) -> None:
    """A date in the future says nothing about the file: the client's clock is ahead."""
    name = {"Bucket": "own", "Key": "dated"}
    await s3.put_object(**name, Body=b"new")
    copy = partial(s3.copy_object, Bucket="own", Key="dated copy", CopySource=name)
    tomorrow, seen = datetime.now(UTC) + timedelta(days=1), (await s3.head_object(**name))["LastModified"]
    assert (await s3.get_object(**name, IfModifiedSince=tomorrow))["Body"] == b"new"
    await copy(CopySourceIfModifiedSince=tomorrow)
    assert await refusal(s3.get_object(**name, IfModifiedSince=seen)) == "304"
    assert await refusal(copy(CopySourceIfModifiedSince=seen)) == "PreconditionFailed"


async def _check_conditions_of_copies(s3) -> None:
    """The error names the condition of the source, since the file that a copy replaces can have one, too."""
    name = {"Bucket": "own", "Key": "dated"}
    shown = await s3.head_object(**name)
    for condition, value in (
        ("Match", "other"),
        ("Unmodified-Since", LONG_AGO),
        ("None-Match", shown["ETag"]),
        ("Modified-Since", shown["LastModified"]),
    ):
        wanted = {f"CopySourceIf{condition.replace('-', '')}": value}
        with pytest.raises(ClientError, match=f"X-Amz-Copy-Source-If-{condition}: "):
            await s3.copy_object(Bucket="own", Key="copy", CopySource=name, **wanted)


async def _check_algorithms(s3) -> None:
    """Each algorithm that clients have is computed, compared, kept, and copied."""
    name, copy = {"Bucket": "own", "Key": "sums"}, {"Bucket": "own", "Key": "sums-copy", "CopySource": "own/sums"}
    for algorithm in SIZES_BYTES:
        field = f"Checksum{algorithm.upper()}"
        # botocore computes all but one.
        wanted = {field: b64encode(md5(b"contents").digest()).decode()} if algorithm == "md5" else {}
        stored = await s3.put_object(**name, Body=b"contents", **(wanted or {"ChecksumAlgorithm": algorithm.upper()}))
        assert len(b64decode(stored[field])) == SIZES_BYTES[algorithm]
        assert (await s3.get_object(**name, ChecksumMode="ENABLED"))[field] == stored[field]
        assert (await s3.copy_object(**copy))["CopyObjectResult"][field] == stored[field]
        assert await refusal(s3.put_object(**name, Body=b"other", **{field: stored[field]})) == "BadDigest"


async def _check_parts(s3) -> None:
    """Checksums of an upload and its parts are checked, kept, and shown again by a repeated completion."""
    name, bodies = {"Bucket": "own", "Key": "parts"}, [os.urandom(5 * MIB), b"end"]
    digests = [sha256(body).digest() for body in bodies]
    sums = [b64encode(digest).decode() for digest in digests]
    whole = f"{b64encode(sha256(b''.join(digests)).digest()).decode()}-2"
    begun = await s3.create_multipart_upload(**name, ChecksumAlgorithm="SHA256")
    assert (begun["ChecksumAlgorithm"], begun["ChecksumType"]) == ("SHA256", "COMPOSITE")
    upload = {**name, "UploadId": begun["UploadId"]}
    parts = []
    for number, body in enumerate(bodies, 1):
        stored = await s3.upload_part(**upload, PartNumber=number, Body=body, ChecksumAlgorithm="SHA256")
        parts.append({"PartNumber": number, "ETag": stored["ETag"], "ChecksumSHA256": stored["ChecksumSHA256"]})
    other = s3.upload_part(**upload, PartNumber=3, Body=b"end", ChecksumAlgorithm="CRC32")
    assert await refusal(other) == "InvalidRequest"
    listed = await s3.list_parts(**upload)
    assert (listed["ChecksumAlgorithm"], listed["ChecksumType"]) == ("SHA256", "COMPOSITE")
    assert [one["ChecksumSHA256"] for one in listed["Parts"]] == sums
    swapped = [{**parts[0], "ChecksumSHA256": sums[1]}, parts[1]]
    for code, listed, fields in (
        ("BadDigest", parts, {"ChecksumSHA256": sums[0]}),
        ("InvalidPart", swapped, {}),
        ("InvalidRequest", parts, {"MpuObjectSize": 1}),
        ("InvalidRequest", parts, {"ChecksumSHA1": sums[0]}),
        ("InvalidRequest", [{"PartNumber": one["PartNumber"], "ETag": one["ETag"]} for one in parts], {}),
        ("MalformedXML", [{"PartNumber": 1}], {}),
    ):
        request = s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": listed}, **fields)
        assert await refusal(request) == code
    for _ in range(2):
        done = await s3.complete_multipart_upload(
            **upload, MultipartUpload={"Parts": parts}, ChecksumSHA256=whole, MpuObjectSize=5 * MIB + 3
        )
        assert (done["ChecksumSHA256"], done["ChecksumType"]) == (whole, "COMPOSITE")
    assert await refusal(s3.list_parts(**upload)) == "NoSuchUpload"
    second = await s3.get_object(**name, PartNumber=2)
    assert (second["Body"], second["ChecksumSHA256"]) == (b"end", sums[1])
    assert await refusal(s3.get_object(**name, PartNumber=3)) == "InvalidPart"
    shown = await s3.get_object_attributes(**name, ObjectAttributes=["ObjectParts"], MaxParts=1, PartNumberMarker=1)
    assert shown["ObjectParts"] == {
        "TotalPartsCount": 2, "PartNumberMarker": 1, "NextPartNumberMarker": 2, "MaxParts": 1, "IsTruncated": False,
        "Parts": [{"PartNumber": 2, "Size": 3, "ChecksumSHA256": sums[1]}],
    }  # fmt: skip


async def _check_copies_at_the_same_time(s3) -> None:
    """Changes of metadata without a condition all succeed. A repeated copy is not refused because of its own write."""
    file = {"Bucket": "own", "Key": "changed"}
    await s3.put_object(**file, Body=b"text")
    change = partial(s3.copy_object, **file, CopySource=file, MetadataDirective="REPLACE")
    await asyncio.gather(*(change(Metadata={"number": str(number)}) for number in range(6)))

    def repeat(context, **_) -> None:
        context["retries"] = {"invocation-id": "1" * 32}

    s3.boto.meta.events.register("before-call.s3.CopyObject", repeat, unique_id="repeat")
    for _ in range(2):
        await s3.copy_object(Bucket="own", Key="copied-once", CopySource=file, IfNoneMatch="*")
    s3.boto.meta.events.unregister("before-call.s3.CopyObject", unique_id="repeat")


async def _check_copied_ranges(s3) -> None:
    """A range that is misspelt or ends behind the file is an error: the rest would be missing in the copy."""
    source = {"Bucket": "own", "Key": "short"}
    await s3.put_object(**source, Body=b"12345")
    target = {"Bucket": "own", "Key": "copy"}
    upload = {**target, "UploadId": (await s3.create_multipart_upload(**target))["UploadId"], "PartNumber": 1}
    for text, code in (("bytes=0-5", "InvalidRange"), ("0-2", "InvalidArgument"), ("bytes=0-1,3-4", "InvalidArgument")):
        assert await refusal(s3.upload_part_copy(**upload, CopySource=source, CopySourceRange=text)) == code


async def _check_listings(s3) -> None:
    """An empty token stands for the beginning."""
    found = await s3.list_objects_v2(Bucket="own", ContinuationToken="", Prefix="sh")
    assert ([one["Key"] for one in found["Contents"]], found["ContinuationToken"]) == (["short"], "")
    assert (await s3.list_objects(Bucket="own", Prefix="\n"))["Prefix"] == "\n"


async def _check_names_of_buckets(server) -> None:
    """They may be numbers, such as those of accounts, but not IP addresses."""
    s3 = await server.client("maker", rights={"*": ("create",)})
    for name in ("123456789012", "2026.12", "1.2.3.4.5"):
        await s3.create_bucket(Bucket=name)
    for name in ("192.168.5.4", "2026..12", "12"):
        assert await refusal(s3.create_bucket(Bucket=name)) == "InvalidBucketName"


async def _check_missing_configurations(s3) -> None:
    """Programs that clean up delete what a bucket does not have."""
    for name, code in (
        ("encryption", "ServerSideEncryptionConfigurationNotFoundError"),
        ("replication", "ReplicationConfigurationNotFoundError"),
        ("website", "NoSuchWebsiteConfiguration"),
    ):
        delete = getattr(s3, f"delete_bucket_{name}")
        assert (await delete(Bucket="own"))["ResponseMetadata"]["HTTPStatusCode"] == 204
        assert await refusal(getattr(s3, f"get_bucket_{name}")(Bucket="own")) == code
        assert await refusal(delete(Bucket="other")) == "AccessDenied"
    website = {"IndexDocument": {"Suffix": "index.html"}}
    assert await refusal(s3.put_bucket_website(Bucket="own", WebsiteConfiguration=website)) == "NotImplemented"


async def _check_versioning(s3) -> None:
    """No client is left to believe that old versions are kept."""
    for status, code in (("Enabled", "NotImplemented"), ("enabled", "MalformedXML")):
        request = s3.put_bucket_versioning(Bucket="own", VersioningConfiguration={"Status": status})
        assert await refusal(request) == code
    await s3.put_bucket_versioning(Bucket="own", VersioningConfiguration={"Status": "Suspended"})
    assert "Status" not in await s3.get_bucket_versioning(Bucket="own")


async def _check_odd_requests(server, s3) -> None:
    name = {"Bucket": "own", "Key": "odd"}
    await s3.put_object(**name, ContentEncoding="deflate, gzip, aws-chunked")
    assert (await s3.head_object(**name))["ContentEncoding"] == "deflate, gzip"
    assert await refusal(s3.get_object_torrent(**name)) == "NoSuchKey"
    assert await refusal(s3.get_object(**name, ResponseContentDisposition="a\nb")) == "InvalidArgument"
    # Other regions refuse it, see test_boto3.
    await server.connect("tester", SECRET, region="us-east-1").create_bucket(Bucket="own")
    url = s3.boto.generate_presigned_url("put_object", name)
    too_long = await server.client(rights={"own": ("admin",)}, signature_version="s3v4")
    async with ClientSession() as session:
        # A body of unknown length, and an expectation that cannot be met.
        async with session.put(url, data=_pieces(), headers={"Expect": "200"}) as response:
            assert response.status == 200, await response.text()
        assert (await s3.get_object(**name))["Body"] == b"piece" * 3
        async with session.get(too_long.boto.generate_presigned_url("get_object", name, 8 * 24 * 3600)) as response:
            assert response.status == 403


async def _check_names_that_are_no_text(server, s3) -> None:
    """They name no file, not even one whose name has the replacement character."""
    await s3.put_object(Bucket="own", Key="\ufffd", Body=b"another file")
    async with ClientSession() as session:
        for path in ("own/%FF", "%FF/x"):
            async with session.get(URL(f"{server.url}/{path}", encoded=True)) as response:
                assert (response.status, "<Code>InvalidURI</Code>" in await response.text()) == (400, True)
    s3.boto.meta.events.register("before-sign.s3.CopyObject", _name_no_text_as_source, unique_id="no-text")
    assert await refusal(s3.copy_object(Bucket="own", Key="copy", CopySource="own/x")) == "InvalidArgument"
    s3.boto.meta.events.unregister("before-sign.s3.CopyObject", unique_id="no-text")


def _name_no_text_as_source(request, **_) -> None:
    request.headers.replace_header("x-amz-copy-source", "own/%FF")


async def _pieces():
    for _ in range(3):
        yield b"piece"


async def _check_old_signatures(server) -> None:
    """Old programs sign header fields by version 2. Requests of another time are refused."""
    s3 = await server.client(rights={"own": ("admin",)}, signature_version="s3")
    name = {"Bucket": "own", "Key": "old/ü 1"}
    await s3.put_object(**name, Body=b"text", Metadata={"a": "1"})
    assert (await s3.get_object(**name, ResponseContentType="x/y"))["ContentType"] == "x/y"
    assert await refusal(server.connect("tester", "wrong", signature_version="s3").list_buckets()) == (
        "SignatureDoesNotMatch"
    )
    for date, code in ((format_datetime(LONG_AGO), "RequestTimeTooSkewed"), ("now", "AccessDenied")):
        late = server.connect("tester", "wrong", signature_version="s3")
        late.boto.meta.events.register("before-call", lambda params, date=date, **_: params["headers"].update(
            {"X-Amz-Date": date}
        ))  # fmt: skip
        assert await refusal(late.list_buckets()) == code


async def test_an_abort_checks_when_the_upload_began(own) -> None:
    _, s3 = own
    await s3.create_multipart_upload(Bucket="own", Key="k")
    [found] = (await s3.list_multipart_uploads(Bucket="own"))["Uploads"]
    upload = {"Bucket": "own", "Key": "k", "UploadId": found["UploadId"]}
    assert await refusal(s3.abort_multipart_upload(**upload, IfMatchInitiatedTime="2000-01-01")) == "PreconditionFailed"
    await s3.abort_multipart_upload(**upload, IfMatchInitiatedTime=found["Initiated"])
