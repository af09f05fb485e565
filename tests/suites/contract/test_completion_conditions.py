"""Statements that test both what begins a multipart upload and the precondition of its completion."""

import pytest
import pytest_asyncio

from tests.support.contract.deployment import deploy
from tests.support.contract.policies import bucket_policy, document, refused, statement
from tests.support.contract.write_requests import native, s3

pytestmark = pytest.mark.asyncio(loop_scope="module")

#: (condition key, its value, the arguments of CreateMultipartUpload that give it)
SETTLED = [
    ("s3:RequestObjectTag/class", "record", {"Tagging": "class=record"}),
    ("s3:x-amz-meta-class", "record", {"Metadata": {"Class": "record"}}),
    ("s3:object-lock-legal-hold", "ON", {"ObjectLockLegalHoldStatus": "ON"}),
]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def deployment(tmp_path_factory):
    async with deploy(tmp_path_factory.mktemp("completion-conditions"), 1) as running:
        yield running


@pytest_asyncio.fixture(loop_scope="module")
async def bucket(deployment, own_bucket):
    await deployment.admin.s3.create_bucket(Bucket=own_bucket, ObjectLockEnabledForBucket=True)
    return own_bucket


async def upload(user, bucket, path, **given):
    """Return the arguments that complete a new upload."""
    named = {"Bucket": bucket, "Key": path}
    named["UploadId"] = (await user.s3.create_multipart_upload(**named, **given))["UploadId"]
    part = await user.s3.upload_part(**named, PartNumber=1, Body=b"a")
    return {**named, "MultipartUpload": {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}}


@pytest.mark.parametrize(("key", "value", "given"), SETTLED)
async def test_a_deny_of_unconditional_writes_of_some_files(deployment, bucket, key, value, given):
    user = deployment.admin
    rule = statement(
        "Deny", "s3:PutObject", f"{bucket}/*", StringEquals={key: value}, Null={"s3:if-none-match": "true"}
    )
    async with bucket_policy(deployment, bucket, rule):
        begun = await upload(user, bucket, "record", **given)
        await refused(s3(user.s3.complete_multipart_upload(**begun)))
        await refused(native(user.http.post(f"/v1/uploads/{begun['UploadId']}/complete")))
        await user.s3.complete_multipart_upload(**begun, IfNoneMatch="*")
        await user.s3.complete_multipart_upload(**await upload(user, bucket, "other"))


@pytest.mark.parametrize(("key", "value", "given"), SETTLED)
async def test_one_allow_must_cover_beginning_and_completion(deployment, bucket, key, value, given):
    files = f"{bucket}/*"
    policy = document(
        statement("Allow", "s3:PutObject", files, StringEquals={key: value}, Null={"s3:if-none-match": "false"}),
        statement("Allow", "s3:PutObject", files, Null={key: "true"}),
        statement("Allow", ["s3:PutObjectTagging", "s3:PutObjectLegalHold"], files),
    )
    user = await deployment.user({}, policy=policy)
    begun = await upload(user, bucket, "record", **given)
    await refused(s3(user.s3.complete_multipart_upload(**begun)))
    await refused(native(user.http.post(f"/v1/uploads/{begun['UploadId']}/complete")))
    await user.s3.complete_multipart_upload(**begun, IfNoneMatch="*")
    await user.s3.complete_multipart_upload(**await upload(user, bucket, "other"))
