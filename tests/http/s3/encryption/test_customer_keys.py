"""SSE-C: which requests need the key, and how it may be sent."""

import json
from functools import partial
from urllib.parse import urlencode

import pytest

from tests.support.s3.encryption import (
    ALGORITHM_HEADER,
    DEFAULT,
    KEY,
    KEY_HEADER,
    MD5_HEADER,
    OTHER_KEY,
    SSE_C,
    SSE_S3,
    begin,
    customer,
    headers_of,
    key_of,
    listed,
    post,
)
from tests.support.s3.raw_requests import SIGNERS, signed
from tests.support.s3.servers import SECRET, refusal

pytestmark = pytest.mark.asyncio(loop_scope="module")
INVALID, DENIED, HEADERS = ("InvalidRequest", 400), ("AccessDenied", 403), headers_of(SSE_C)
#: (how a file is stored, the key that a request has, its error)
MISMATCHES = [(SSE_C, {}, INVALID), (SSE_C, OTHER_KEY, DENIED), ({}, SSE_C, INVALID), (SSE_S3, SSE_C, INVALID)]


@pytest.mark.parametrize("size_bytes", [0, 10, 200_000])
async def test_every_read_checks_the_key(server, s3, file, size_bytes):
    copy = file | {"Key": "copy"}
    part = await begin(s3, copy) | {"PartNumber": 1}
    for kind, key, error in MISMATCHES:
        etag = (await s3.put_object(**file, Body=bytes(size_bytes), **kind))["ETag"]
        for more in ({}, {"Range": "bytes=0-0"}, {"PartNumber": 1}, {"IfNoneMatch": etag}, {"IfMatch": "other"}):
            assert await refusal(s3.get_object(**file, **key, **more)) == error
            assert (await refusal(s3.head_object(**file, **key, **more)))[1] == error[1]
        assert (await refusal(s3.get_object(**file, **key_of(kind), IfNoneMatch=etag)))[1] == 304
        assert await refusal(s3.get_object_attributes(**file, **key, ObjectAttributes=["ETag"])) == error
        source = {"CopySource": file, **key_of(key, "CopySource")}
        for target in (copy, copy | SSE_C, file | {"MetadataDirective": "REPLACE"}):
            assert await refusal(s3.copy_object(**target, **source)) == error
        assert await refusal(s3.upload_part_copy(**part, **source)) == error
        # With the key in the query, a read has only headers that the fast path takes.
        link = signed("v4-query", "GET", f"/{file['Bucket']}/k?{urlencode(headers_of(key))}")
        assert (await link.send(server.url)).status == error[1]
    assert (await refusal(s3.head_object(**copy)))[1] == 404


async def test_every_step_of_an_upload_with_checksums_checks_the_key(s3, file):
    await s3.put_object(**file, Body=b"source")
    for kind, key, error in MISMATCHES:
        upload = await begin(s3, file, **kind, ChecksumAlgorithm="CRC32")
        part = await s3.upload_part(**upload, **key_of(kind), PartNumber=1, Body=b"a")
        for step in (
            partial(s3.upload_part, PartNumber=1, Body=b""),
            partial(s3.upload_part_copy, PartNumber=1, CopySource=file),
            partial(s3.complete_multipart_upload, **listed(part)),
            s3.list_parts,
        ):
            assert await refusal(step(**upload, **key)) == error
        await s3.abort_multipart_upload(**upload)


async def test_an_upload_without_checksums_is_completed_without_the_key(s3, file):
    upload = await begin(s3, file, **SSE_C)
    send = partial(s3.upload_part, **upload, **SSE_C, PartNumber=1, Body=b"a")
    assert await refusal(send(ChecksumCRC32="AAAAAA==")) == ("BadDigest", 400)
    part = await send()
    assert part["ChecksumCRC32"] not in str(await s3.list_parts(**upload))
    assert await refusal(s3.complete_multipart_upload(**upload, **listed(part), **OTHER_KEY)) == DENIED
    await s3.complete_multipart_upload(**upload, **listed(part))
    assert (await s3.get_object(**file, **SSE_C))["Body"] == b"a"


async def test_malformed_headers_are_refused_and_not_quoted(server, s3, file):
    text = HEADERS[KEY_HEADER]
    for headers in (
        *({name: value for name, value in HEADERS.items() if name != lacking} for lacking in HEADERS),
        *(HEADERS | {name: text} for name in (ALGORITHM_HEADER, MD5_HEADER)),
        *(HEADERS | {KEY_HEADER: wrong} for wrong in ("", "é", f"!{text}")),
        headers_of(customer(KEY[:16])),
        headers_of(SSE_C | SSE_S3),
    ):
        answer = await signed("v4", "PUT", f"/{file['Bucket']}/k", headers).send(server.url)
        response, error = await post(s3, file, b"", headers)
        assert (answer.status, response.status) == (400, 400), headers
        assert text not in answer.body.decode() + error
    assert (await refusal(s3.head_object(**file)))[1] == 404


async def test_a_proxy_must_report_tls(server, s3, file):
    path = f"/{file['Bucket']}/k"
    source = {name.replace("x-amz-", "x-amz-copy-source-"): value for name, value in HEADERS.items()}
    copy = signed("v4", "PUT", f"{path}2", source | {"x-amz-copy-source": path})
    for name, value, status in (
        ("X-Forwarded-Proto", "https", 200),
        ("X-Forwarded-Proto", "http", 400),
        ("X-Forwarded-For", "192.0.2.1", 400),
    ):
        for request in (signed("v4", "PUT", path, HEADERS), signed("v4", "GET", path, HEADERS), copy):
            answer = await request.with_header(name, value).send(server.url)
            assert (answer.status, b"needs HTTPS" in answer.body) == (status, status == 400)
        assert (await post(s3, file, b"", HEADERS, headers={name: value}))[0].ok == (status == 200)


@pytest.mark.usefixtures("no_refusal_delay")
@pytest.mark.parametrize("scheme", SIGNERS)
async def test_only_a_url_that_signs_the_algorithm_leaves_the_key_open(server, file, scheme):
    async def send(method, covered, sent, body=b""):
        request = signed(scheme, method, f"/{file['Bucket']}/k", covered, body)
        for name, value in sent.items():
            request = request.with_header(name, value)
        return await request.send(server.url)

    assert (await send("PUT", HEADERS, HEADERS, b"contents")).status == 200
    assert (await send("PUT", HEADERS, headers_of(OTHER_KEY))).status == 403
    assert (await send("PUT", {}, HEADERS)).status == 403
    assert (await send("GET", HEADERS, HEADERS)).body == b"contents"
    assert (await send("GET", {ALGORITHM_HEADER: "AES256"}, HEADERS)).status == (200 if "query" in scheme else 403)


async def test_each_version_has_its_own_key(s3, file):
    await s3.put_bucket_versioning(Bucket=file["Bucket"], VersioningConfiguration={"Status": "Enabled"})
    old = file | {"VersionId": (await s3.put_object(**file, Body=b"old", **SSE_C))["VersionId"]}
    await s3.put_object(**file, Body=b"new", **OTHER_KEY)
    await s3.put_object_tagging(**old, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    assert await refusal(s3.get_object(**old, **OTHER_KEY)) == await refusal(s3.get_object(**file, **SSE_C)) == DENIED
    assert (await s3.get_object(**old, **SSE_C))["Body"] == b"old"
    await s3.copy_object(**file, CopySource=old, **key_of(SSE_C, "CopySource"), **OTHER_KEY)
    await s3.delete_object(**old)
    assert (await s3.get_object(**file, **OTHER_KEY))["Body"] == b"old"


@pytest.mark.parametrize("size_bytes", [10, 200_000])
async def test_a_retried_conditional_put_gets_its_first_result(server, s3, file, size_bytes):
    client, etags = server.connect("tester", SECRET), []

    def retry_once(response, attempts, **_):
        etags.append(response[1].get("ETag"))
        return 0 if attempts == 1 else None

    client.boto.meta.events.register_first("needs-retry.s3.PutObject", retry_once)
    write = {**file, **SSE_C, "Body": bytes(size_bytes), "IfNoneMatch": "*"}
    retried, found = await client.put_object(**write), await s3.get_object(**file, **SSE_C)
    assert (etags, retried["ChecksumCRC32"]) == ([found["ETag"]] * 2, found["ChecksumCRC32"])
    assert found["Body"] == write["Body"]
    assert await refusal(s3.put_object(**write)) == ("PreconditionFailed", 412)


@pytest.mark.parametrize(("kind", "other"), [(SSE_C, SSE_S3), (SSE_S3, SSE_C)], ids=["sse-c", "sse-s3"])
async def test_a_policy_can_demand_one_kind(s3, file, kind, other):
    bucket, header = file["Bucket"], next(iter(headers_of(kind)))
    await s3.put_object(**file)
    await s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration=DEFAULT)
    denial = {
        "Effect": "Deny",
        "Principal": "*",
        "Action": "s3:PutObject",
        "Resource": f"arn:aws:s3:::{bucket}/*",
        "Condition": {"Null": {f"s3:{header}": "true"}},
    }
    await s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [denial]}))
    for write in (partial(s3.copy_object, CopySource=file), s3.put_object, s3.create_multipart_upload):
        assert await refusal(write(**file)) == await refusal(write(**file, **other)) == DENIED
        await write(**file, **kind)
    assert [(await post(s3, file, b"", headers_of(one)))[0].status for one in (kind, other)] == [204, 403]
    upload = await begin(s3, file, **kind)
    part = await s3.upload_part(**upload, **key_of(kind), PartNumber=1, Body=b"a")
    await s3.complete_multipart_upload(**upload, **listed(part))
