"""The extension with which the mirror carries what does not fit into S3's headers."""

import json
import re
from base64 import b64decode

import pytest
import pytest_asyncio

from tests.support.s3.raw_requests import signed
from tests.support.s3.servers import shared_server

pytestmark = [
    pytest.mark.everyday,
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.usefixtures("no_refusal_delay"),
]

IN_BODY, EXACT = "x-amz-dynafs-attributes", "x-dynafs-exact-values"
WORD = "=?UTF-8?B?w6k=?="


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def store(tmp_path_factory):
    async with shared_server(tmp_path_factory.mktemp("store")) as server:
        s3 = await server.client(rights={"*": ("admin",)})
        await s3.create_bucket(Bucket="own")
        yield server.url, s3


async def create(url, document, bucket="own", **headers):
    body = document if isinstance(document, bytes) else json.dumps(document).encode()
    return await signed("v4", "POST", f"/{bucket}/k?uploads", {IN_BODY: "true", **headers}, body).send(url)


async def test_values_are_stored_and_shown_exactly(store):
    url, s3 = store
    odd = {"content-type": " a/b", "x-amz-meta-word": WORD, "x-amz-meta-padded": "a\t"}
    begun = await create(url, odd | {"x-amz-meta-text": "é", "x-amz-meta-long": "x" * 4000, "x-amz-tagging": "a=b"})
    assert begun.value(IN_BODY) == "true"
    upload = {"Bucket": "own", "Key": "k", "UploadId": re.search("<UploadId>(.*)</Up", begun.body.decode())[1]}
    part = {"PartNumber": 1, "ETag": (await s3.upload_part(**upload, PartNumber=1))["ETag"]}
    await s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    plain = await signed("v4", "GET", "/own/k").send(url)
    shown = [plain.value(name) for name in (EXACT, "x-amz-meta-word", "x-amz-meta-text", "x-amz-tagging-count")]
    assert shown == [None, WORD, WORD, "1"]
    for target in ("/own/k", "/own/k?versionId=null"):
        answer = await signed("v4", "GET", target, {EXACT: "true"}).send(url)
        assert json.loads(b64decode(answer.value(EXACT))) == odd


@pytest.mark.parametrize(
    ("document", "code"),
    [
        (b"", "InvalidArgument"),
        (b'{"expires": "\xff"}', "InvalidArgument"),
        ({"expires": 1}, "InvalidArgument"),
        ({"expires": "a\r\nb"}, "InvalidArgument"),
        ({"x-amz-meta-a": "a\r\nb"}, "InvalidArgument"),
        ({"x-amz-meta-a b": ""}, "InvalidArgument"),
        ({"x-amz-meta-A": ""}, "InvalidArgument"),
        ({"x-amz-object-lock-legal-hold": "ON"}, "InvalidArgument"),
        ({"x-amz-tagging": "a=<"}, "InvalidTag"),
        ({"x-amz-meta-a": "x" * 4096}, "MetadataTooLarge"),
        ({f"x-amz-meta-{number}": "" for number in range(5000)}, "MetadataTooLarge"),
        ({"expires": "x" * 32769}, "MetadataTooLarge"),
    ],
    ids=lambda value: str(value)[:40],
)
async def test_body_that_cannot_be_stored_is_refused(store, document, code):
    answer = await create(store[0], document)
    assert (answer.status, re.search("<Code>(.*)</Code>", answer.body.decode())[1]) == (400, code)


async def test_holder_of_a_presigned_url_cannot_add_attributes(store):
    request = signed("v4-query", "POST", "/own/k?uploads", body=b'{"x-amz-meta-role": "admin"}')
    assert (await request.with_header(IN_BODY, "true").send(store[0])).status == 403


@pytest.mark.parametrize(
    ("key", "name", "right", "wrong"),
    [
        ("s3:x-amz-meta-team", "x-amz-meta-team", "a", "b"),
        ("s3:RequestObjectTag/team", "x-amz-tagging", "team=a", "b=c"),
    ],
)
async def test_policies_see_the_body(store, key, name, right, wrong):
    (url, s3), bucket = store, f"guarded-{name}"
    await s3.create_bucket(Bucket=bucket)
    statement = {
        "Effect": "Deny",
        "Principal": "*",
        "Action": "s3:PutObject",
        "Resource": f"arn:aws:s3:::{bucket}/*",
        "Condition": {"StringNotEquals": {key: "a"}},
    }
    # The condition of a write comes with its completion.
    statements = [statement, statement | {"Condition": {"Null": {"s3:if-none-match": "true"}}}]
    await s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": statements}))
    statuses = [(await create(url, document, bucket)).status for document in ({name: right}, {name: wrong}, {})]
    assert statuses == [200, 403, 403]
    assert (await create(url, {}, bucket, **{name: right})).status == 400
