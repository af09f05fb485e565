"""A request that means something else is refused; it never runs as the plain operation."""

import re

import botocore.session
import pytest

from tests.support.s3.raw_requests import Raw, signed
from tests.support.s3.servers import refusal

LONG_AGO = {"If-Unmodified-Since": "Sat, 01 Jan 2000 00:00:00 GMT"}
COPY = {"x-amz-copy-source": "bbb/k"}
#: (method, query, headers, what the error names)
OTHER_MEANINGS = (
    ("PUT", "partNumber=2", {}, "partNumber"),
    ("PUT", "partNumber=2", COPY, "partNumber"),
    ("PUT", "versionId=abc", {}, "versionId"),
    ("PUT", "append=true&position=10", {}, "append"),
    ("PUT", "&append", {}, "append"),
    ("PUT", "1700000000", {}, "1700000000"),
    ("PUT", "x-id=CopyObject", {}, "CopyObject"),
    ("PUT", "", {"Content-Range": "bytes 3-5/6"}, "content-range"),
    ("PUT", "", {"Content-Range": "bytes 0-2/6"}, "content-range"),
    ("PUT", "", {"x-amz-rename-source": "aaa/other"}, "rename-source"),
    ("PUT", "", {"x-goog-copy-source": "bbb/k"}, "copy-source"),
    ("PUT", "", {"X-HTTP-Method-Override": "PATCH"}, "override"),
    ("PUT", "", {**COPY, "x-amz-copy-source-range": "bytes=0-1"}, "range"),
    ("PUT", "", {"x-amz-if-match-size": "1"}, "size"),
    ("PUT", "", LONG_AGO, "if-unmodified-since"),
    ("PUT", "", LONG_AGO | COPY, "if-unmodified-since"),
    ("DELETE", "", LONG_AGO, "if-unmodified-since"),
    ("DELETE", "", {"Range": "bytes=0-1"}, "range"),
    ("DELETE", "uploadid=abc", {}, "uploadid"),
    ("DELETE", "VersionId=abc", {}, "VersionId"),
    ("DELETE", "1700000000", {}, "1700000000"),
    ("DELETE", "annotation=1", {}, "annotation"),
    ("DELETE", "partNumber=1", {}, "partNumber"),
    ("DELETE", "tagging&retention", {}, "retention"),
    ("DELETE", "tagging", {"If-Match": '"other"'}, "if-match"),
)


async def test_writes_that_mean_something_else_change_nothing(two_buckets):
    server, s3 = two_buckets
    wrong = []
    for method, query, headers, cause in OTHER_MEANINGS:
        answer = await signed("v4", method, f"/aaa/k?{query}", headers, b"new").send(server.url)
        if answer.status not in (400, 501) or cause.encode() not in answer.body:
            wrong.append((method, query, headers, answer.status))
    assert not wrong
    assert (await s3.get_object(Bucket="aaa", Key="k"))["Body"] == b"aaa"


async def test_checksum_by_an_unknown_algorithm_is_refused(two_buckets):
    server, s3 = two_buckets
    upload = (await s3.create_multipart_upload(Bucket="aaa", Key="k"))["UploadId"]
    unknown = {"X-Amz-Checksum-Blake3": "AAAA"}
    for method, query in (("PUT", ""), ("PUT", f"?partNumber=1&uploadId={upload}"), ("POST", f"?uploadId={upload}")):
        answer = await signed("v4", method, f"/aaa/k{query}", unknown, b"new").send(server.url)
        assert (answer.status, b"blake3" in answer.body) == (400, True), query
    assert (await signed("v4", "GET", "/aaa/k", unknown).send(server.url)).body == b"aaa"


async def test_bucket_key_of_an_object_is_ignored(two_buckets):
    _, s3 = two_buckets
    await s3.put_object(Bucket="aaa", Key="k", Body=b"new", BucketKeyEnabled=False)
    await s3.copy_object(Bucket="bbb", Key="k", CopySource="aaa/k", BucketKeyEnabled=True)
    assert (await s3.get_object(Bucket="bbb", Key="k"))["Body"] == b"new"


async def test_buckets_are_not_made_or_deleted_by_other_requests(two_buckets):
    server, s3 = two_buckets
    await s3.create_bucket(Bucket="empty")
    for method, target in (("DELETE", "/empty?prefix=a"), ("DELETE", "/empty?Cors=1"), ("PUT", "/new?abac=1")):
        assert (await signed("v4", method, target).send(server.url)).status == 400
    assert [one["Name"] for one in (await s3.list_buckets())["Buckets"]] == ["aaa", "bbb", "empty"]


async def test_a_request_for_a_part_does_not_get_the_list_of_parts(two_buckets):
    server, s3 = two_buckets
    upload = (await s3.create_multipart_upload(Bucket="aaa", Key="k"))["UploadId"]
    assert (await signed("v4", "GET", f"/aaa/k?part&uploadId={upload}&partNumber=1").send(server.url)).status == 501


@pytest.mark.parametrize("field", ["1700000000", "v=", "v1.2&download", "session=1&raw"])
async def test_reads_ignore_unknown_fields(two_buckets, field):
    server, s3 = two_buckets
    assert (await Raw.of("GET", f"{server.url}/aaa/k?{field}").send(server.url)).status == 403
    await s3.put_bucket_acl(Bucket="aaa", ACL="public-read")
    assert (await Raw.of("GET", f"{server.url}/aaa/k?{field}").send(server.url)).body == b"aaa"
    assert (await Raw.of("HEAD", f"{server.url}/aaa/k?{field}").send(server.url)).status == 200
    for target, shown in (
        ("/bbb/k?", b"bbb"),
        ("/bbb/k?tagging&", b"<Tagging"),
        ("/bbb?", b"<Key>k</Key>"),
        ("/bbb?location&", b"<LocationConstraint"),
        ("/?", b"<Name>bbb</Name>"),
    ):
        answer = await signed("v4", "GET", target + field).send(server.url)
        assert (answer.status, shown in answer.body) == (200, True), target


async def test_no_subresource_of_amazon_is_taken_for_an_unknown_field(two_buckets):
    server, _ = two_buckets
    model = botocore.session.get_session().get_service_model("s3")
    targets = " ".join(model.operation_model(name).http["requestUri"] for name in model.operation_names)
    names = set(re.findall(r"\?([\w-]+)", targets)) - {"list-type"}
    assert "torrent" in names
    for name in names:
        for path in ("/aaa/k", "/aaa"):
            body = (await signed("v4", "GET", f"{path}?{name}&1700000000").send(server.url)).body
            assert (body != b"aaa", b"<ListBucketResult" not in body) == (True, True), name


async def test_what_clients_add_keeps_working(two_buckets):
    server, _ = two_buckets
    for query in (
        "x-id={}",
        "versionId=null",
        "x-user=me",
        "traceparent=00-ab-cd-01&tracestate=a",
        "trace_id=1&requestId=2",
        "X-Amzn-Trace-Id=1",
        "_=1",
        "utm_source=mail",
        "response-content-type=a%2Fb",
        "Cache-Control=no-cache",
    ):
        for method, status in (("PUT", 200), ("GET", 200), ("DELETE", 204)):
            request = signed("v4-query", method, "/aaa/new?" + query.format(f"{method.title()}Object"))
            assert (await request.send(server.url)).status == status, request
    for request in (
        signed("v4", "GET", "/aaa/k?anything=1"),
        signed("v4", "GET", "/aaa?list-type=2&prefix=&metadata="),
        signed("v4", "PUT", "/aaa/k", {"Content-Range": "bytes 0-2/3"}, b"new"),
        signed("v4", "PUT", "/aaa/k", {"If-Match": "*", **LONG_AGO}),
        signed("v4-query", "PUT", "/aaa/k?content-type=a%2Fb").with_header("Content-Type", "text/plain"),
    ):
        assert (await request.send(server.url)).status == 200, request


async def test_mfa_delete_and_directory_buckets_are_refused(own):
    _, s3 = own
    mfa = s3.put_bucket_versioning(
        Bucket="own", VersioningConfiguration={"Status": "Suspended", "MFADelete": "Enabled"}
    )
    assert await refusal(mfa) == ("NotImplemented", 501)
    directory = s3.create_bucket(Bucket="own", CreateBucketConfiguration={"Bucket": {"Type": "Directory"}})
    assert await refusal(directory) == ("NotImplemented", 501)
