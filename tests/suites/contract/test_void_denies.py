"""A Deny restricts what it names, or it is refused, however the policy is set."""

import asyncio
from contextlib import closing

import boto3
import pytest
import pytest_asyncio
from botocore.exceptions import ClientError
from msgspec.structs import replace
from yarl import URL

from dynafs.api.oidc import RoleSpec
from dynafs.api.spec import BucketSpec, KeySpec, PolicySpec, Spec
from dynafs.api.teams import NewAccount
from dynafs.client import DynafsClient
from dynafs.errors import DynafsError
from tests.support.contract.deployment import deploy
from tests.support.contract.policies import bucket_policy, document, refused, statement
from tests.support.contract.write_requests import native, s3
from tests.support.s3.servers import TOKEN

pytestmark = pytest.mark.asyncio(loop_scope="module")

VOID = [
    statement("Deny", "s3:GetObject", "photos"),
    statement("Deny", ["s3:ListBucket", "s3:GetObject"], "photos"),
    statement("Deny", "s3:GetObject", "photos/"),
    statement("Deny", "s3:GetObject", "photos/* "),
    statement("Deny", "s3:*", " photos/*"),
    statement("Deny", "s3:DeleteBucket", "photos/old/*"),
    statement("Deny", ["s3:GetObject", "s3:DeleteObjects"], "photos/*"),
    {"Effect": "Deny", "Action": "s3:GetObject", "NotResource": "*"},
]
SOUND = document(
    statement("Allow", "s3:GetObject", "photos"),
    statement("Deny", "s3:*", "photos"),
    statement("Deny", ["s3:GetObject", "s3:ListBucket"], "photos*"),
    statement("Deny", "s3:GetObject", "*top secret*"),
    statement("Deny", "s3:GetObject", "photos/ends with a space *"),
    statement("Deny", "s3:PutObject", "home-${aws:username}/*"),
    statement("Deny", "s3:RestoreObject", "photos/*"),
)
NO_EFFECT = "has no effect|is unknown|does not apply|names neither"


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def deployment(tmp_path_factory):
    async with deploy(tmp_path_factory.mktemp("denies"), 1) as running:
        yield running


@pytest_asyncio.fixture(loop_scope="module")
async def root(deployment):
    async with DynafsClient(deployment.url, TOKEN, is_ring_aware=False) as client:
        yield client


async def test_every_way_of_setting_the_policy_of_a_key_refuses_a_void_deny(deployment, root):
    user = await deployment.user({})

    def account(text):
        return KeySpec(parent=user.key_id, secret="a long enough secret", policy=text, policy_rules="minio")

    ways = [
        lambda text: root.make_key("new", policy=text),
        lambda text: root.set_key_policy(user.key_id, text),
        lambda text: root.make_account(NewAccount(parent=user.key_id, policy=text)),
        lambda text: root.set_named_policy("ours", text),
        lambda text: root.set_named_policy("theirs", text, rules="minio"),
        lambda text: root.apply_spec(Spec(policies={"applied": PolicySpec(policy=text, rules="minio")})),
        lambda text: root.apply_spec(Spec(access_keys={"account": account(text)})),
        lambda text: root.apply_spec(Spec(roles={"staff": RoleSpec(policy=text)})),
    ]
    for way in ways:
        for void in VOID:
            with pytest.raises(DynafsError, match=NO_EFFECT):
                await way(document(void))
        await way(SOUND)
    assert all([await root.validate_policy(document(void)) for void in VOID])
    assert await root.validate_policy(SOUND) == []


async def test_a_session_gets_no_void_deny(deployment):
    user = await deployment.user({})
    with closing(
        boto3.client("sts", "us-east-1", None, True, None, deployment.s3_url, user.key_id, user.secret)
    ) as sts:
        fields = {"RoleArn": "arn:aws:iam:::role/any", "RoleSessionName": "test"}
        with pytest.raises(ClientError, match=r"MalformedPolicyDocument.*has no effect"):
            await asyncio.to_thread(sts.assume_role, **fields, Policy=document(VOID[0]))
        await asyncio.to_thread(sts.assume_role, **fields, Policy=SOUND)


@pytest.mark.parametrize("rules", ["amazon", "minio"])
async def test_a_bucket_gets_no_void_deny(deployment, root, rules):
    bucket = await deployment.bucket()
    await root.apply_spec(Spec(buckets={bucket: BucketSpec(policy_rules=rules)}))
    void, sound = (
        document(statement("Deny", "s3:GetObject", f"{bucket}/{path}") | {"Principal": "*"}) for path in ("* ", "*")
    )
    with pytest.raises(DynafsError, match="ends with a space"):
        await root.set_bucket_policy(bucket, void)
    with pytest.raises(DynafsError, match="ends with a space"):
        await root.apply_spec(Spec(buckets={bucket: BucketSpec(policy=void)}))
    await root.set_bucket_policy(bucket, sound)


async def test_a_stored_void_deny_still_opens_and_can_be_applied_again(deployment, root):
    bucket, user = await deployment.bucket(), await deployment.user({})
    text = document(statement("Allow", "s3:*", f"{bucket}/*"), VOID[0])
    keys = deployment.cluster.nodes["n1"].services.access_keys
    await root.set_key_policy(user.key_id, SOUND)
    await root.set_named_policy("old", SOUND, rules="minio")
    for record_id in (user.key_id, "policy:old"):
        await keys.change(record_id, lambda found: replace(found, policy=text))
    await root.apply_spec(await root.export_spec())
    await native(user.http.put(f"/v1/files/{bucket}/a", data=b"x"))


@pytest.mark.parametrize("others", [[], [statement("Allow", "s3:GetObject", "photos/*")]], ids=["alone", "with-allow"])
async def test_a_users_void_deny_does_not_keep_the_export_from_being_restored(deployment, root, others):
    user, keys = await deployment.user({"*": ["read"]}), deployment.cluster.nodes["n1"].services.access_keys
    account = (await root.make_account(NewAccount(parent=user.key_id, policy=SOUND))).key.id
    await keys.change(account, lambda found: replace(found, policy=document(*others, VOID[0])))
    exported = (await root.export_spec(with_secrets=True)).access_keys[account]
    await root.apply_spec(Spec(access_keys={(copy := f"{account}-copy"): replace(exported, secret=TOKEN)}))
    for path, is_allowed in (("photos", bool(others)), ("other", False)):
        assert (await root.check_key(copy, "get", path, "a")).is_allowed == is_allowed


@pytest.mark.parametrize(("header", "denied", "allowed"), [
    ({"StringEquals": {"s3:x-amz-acl": "private"}}, {"ACL": "private"}, {}),
    ({"StringNotEquals": {"s3:x-amz-acl": "private"}}, {}, {"ACL": "private"}),
    ({"StringNotEquals": {"s3:x-amz-storage-class": "STANDARD"}}, {}, {"StorageClass": "STANDARD"}),
    ({"StringNotEquals": {"s3:x-amz-server-side-encryption": "AES256"}}, {}, None),
])  # fmt: skip
async def test_a_deny_of_a_precondition_with_a_header_stops_multipart_uploads(deployment, header, denied, allowed):
    bucket, client = await deployment.bucket(), deployment.admin.s3
    named = {"Bucket": bucket, "Key": "file"}

    async def upload(fields, *, is_conditional):
        etag = (await client.head_object(**named))["ETag"]
        begun = named | {"UploadId": (await client.create_multipart_upload(**named, **fields))["UploadId"]}
        parts = [{"PartNumber": 1, "ETag": (await client.upload_part(**begun, PartNumber=1, Body=b"new"))["ETag"]}]
        condition = {"IfMatch": etag} if is_conditional else {}
        await client.complete_multipart_upload(**begun, MultipartUpload={"Parts": parts}, **condition)

    await client.put_object(**named, Body=b"old")
    rule = statement("Deny", "s3:PutObject", f"{bucket}/*", Null={"s3:if-match": "false"}, **header)
    async with bucket_policy(deployment, bucket, rule):
        await refused(s3(upload(denied, is_conditional=True)))
        await upload(denied, is_conditional=False)
        if allowed is not None:
            await upload(allowed, is_conditional=True)


async def test_a_multipart_upload_begins_whatever_the_headers_that_it_keeps_contain(deployment):
    bucket, url = await deployment.bucket(), URL(deployment.s3_url)
    names = (b"grant-read", b"grant-write", b"grant-read-acp", b"metadata-directive", b"storage-class")
    fields = b"".join(b"x-amz-%s: %s\r\n" % (name, b"\xff" * 5000) for name in names)
    async with bucket_policy(deployment, bucket, statement("Allow", "s3:PutObject", f"{bucket}/*")):
        reader, writer = await asyncio.open_connection(url.host, url.port)
        with closing(writer):
            writer.write(f"POST /{bucket}/a?uploads HTTP/1.1\r\nHost: {url.host}\r\n".encode() + fields + b"\r\n")
            assert await reader.readline() == b"HTTP/1.1 200 OK\r\n"
