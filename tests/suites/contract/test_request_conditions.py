"""s3:signatureAge, s3:ObjectCreationOperation and the names of tags, on every route."""

import json
import time
from datetime import UTC, datetime, timedelta

import pytest
import pytest_asyncio
from aiohttp import ClientSession
from botocore.exceptions import ClientError

from dynafs.core.access import sign_url
from dynafs.core.wire.features import POLICIES
from dynafs.errors import ServerRefused
from tests.support.cli.in_process import dynafs
from tests.support.contract.deployment import deploy
from tests.support.contract.policies import bucket_policy, document, refused, statement
from tests.support.contract.write_requests import WITH_CONTENTS, Attempt, native, s3, s3_post
from tests.support.s3.servers import S3Client

pytestmark = pytest.mark.asyncio(loop_scope="module")

CREATES = "s3:ObjectCreationOperation"


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def deployment(tmp_path_factory):
    async with deploy(tmp_path_factory.mktemp("request-conditions"), 1) as running:
        yield running


@pytest_asyncio.fixture(loop_scope="module")
async def one(deployment):
    """Return a write of an existing file in a new bucket."""
    bucket = await deployment.bucket()
    await deployment.admin.client.put(bucket, "file", b"old")
    return Attempt(deployment, deployment.admin, bucket, bucket, "file", b"new", {})


def denying(one, action, **condition):
    return bucket_policy(one.deployment, one.bucket, statement("Deny", action, f"{one.bucket}/file*", **condition))


def older_than(minutes):
    return {"NumericGreaterThan": {"s3:signatureAge": minutes * 60_000}}


async def status_of(link):
    async with ClientSession() as browser, browser.get(link) as response:
        return response.status


@pytest.mark.parametrize(("minutes", "status"), [(4, 200), (11, 403), (-1, 200), (-14, 403)])
async def test_age_of_presigned_urls_and_forms(one, monkeypatch, minutes, status) -> None:
    signed_at = datetime.now(UTC) - timedelta(minutes=minutes)
    async with denying(one, "s3:*", **older_than(10)):
        for signer in ("botocore.auth", "botocore.crt.auth"):
            monkeypatch.setattr(f"{signer}.get_current_datetime", lambda **_: signed_at)
        assert await status_of(one.user.s3.boto.generate_presigned_url("get_object", one.named)) == status
        await (s3_post(one) if status == 200 else refused(s3_post(one)))
        await one.user.s3.get_object(**one.named)  # a signature in a header has no age


async def test_age_of_a_link_of_version_2_is_zero(one) -> None:
    old = S3Client(one.deployment.s3_url, one.user.key_id, one.user.secret, signature_version="s3")
    async with denying(one, "s3:*", NumericEquals={"s3:signatureAge": 0}):
        assert await status_of(old.boto.generate_presigned_url("get_object", one.named)) == 403
    await old.close()


async def test_age_of_native_links(one) -> None:
    async def link():
        wanted = {"bucket": one.bucket, "path": "file", "lasts_s": 3600}
        return one.deployment.url + json.loads(await native(one.user.http.post("/v1/signed-urls", json=wanted)))["url"]

    earlier, now_s = await link(), int(time.time())
    undated = sign_url(one.user.key_id, one.user.secret, "GET", one.url, now_s + 3600)
    stale = sign_url(one.user.key_id, one.user.secret, "GET", one.url, now_s + 3600, {"signed": str(now_s - 660)})
    async with denying(one, "s3:*", **older_than(10)):
        assert await status_of(await link()) == 200
        assert await status_of(earlier) == 200
        assert await status_of(one.deployment.url + undated) == 403
        assert await status_of(one.deployment.url + stale) == 403
        assert await status_of(one.deployment.url + stale.replace(str(now_s - 660), str(now_s))) == 401
        assert await native(one.user.http.get(one.url)) == b"old"


async def begin_and_add_parts(one, **given) -> dict:
    """Upload parts through both APIs; return the arguments that complete the upload of S3."""
    client, http = one.user.s3, one.user.http
    named = {"bucket": one.bucket, "path": one.path, "metadata": given.get("Metadata", {})}
    begun = json.loads(await native(http.post("/v1/uploads", json=named)))
    await native(http.put(f"/v1/uploads/{begun['id']}/parts/1", data=b"a"))
    upload = {**one.named, "UploadId": (await client.create_multipart_upload(**one.named, **given))["UploadId"]}
    await client.upload_part_copy(**upload, PartNumber=1, CopySource=f"{one.bucket}/file")
    part = await client.upload_part(**upload, PartNumber=1, Body=b"a")
    return {**upload, "MultipartUpload": {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}}


async def test_only_the_request_that_makes_a_file_is_a_creation(one) -> None:
    async with denying(one, "s3:*", Bool={CREATES: "true"}):
        await begin_and_add_parts(one)
        for write in WITH_CONTENTS:
            await refused(write(one))
        await one.user.s3.get_object(**one.named)
        assert not (await one.user.client.check_key(one.user.key_id, "s3:PutObject", one.bucket, "file")).is_allowed
        asked = one.user.client.check_key(one.user.key_id, "write", one.bucket, "file", context={CREATES: ["false"]})
        assert (await asked).is_allowed


async def test_a_key_that_may_write_once(one) -> None:
    files = f"{one.bucket}/*"
    policy = document(
        statement("Allow", "s3:GetObject", files),
        statement("Allow", "s3:PutObject", files, Null={"s3:if-none-match": "false"}),
        statement("Allow", "s3:PutObject", files, Bool={CREATES: "false"}),
    )
    one = one._replace(user=await one.deployment.user({}, policy=policy))
    await begin_and_add_parts(one)
    for write in WITH_CONTENTS:
        await refused(write(one))
        await write(one._replace(path=write.__name__, headers={"If-None-Match": "*"}))


async def test_a_multipart_upload_does_not_escape_a_condition_on_creations(one) -> None:
    async with denying(one, "s3:PutObject", Bool={CREATES: "true"}, StringNotEquals={"s3:x-amz-meta-team": "a"}):
        await refused(s3(one.user.s3.create_multipart_upload(**one.named)))
        await refused(native(one.user.http.post("/v1/uploads", json={"bucket": one.bucket, "path": one.path})))
        await one.user.s3.complete_multipart_upload(**await begin_and_add_parts(one, Metadata={"team": "a"}))


async def test_a_multipart_upload_is_checked_whichever_request_will_complete_it(one) -> None:
    """The completion can come through the other API, or from another client."""
    files = f"{one.bucket}/file*"
    untagged = statement(
        "Deny", "s3:PutObject", files, Bool={CREATES: "true"}, Null={"s3:RequestObjectTag/team": "true"}
    )
    by_boto = statement("Deny", "s3:PutObject", files, Bool={CREATES: "true"}, StringLike={"aws:UserAgent": "Boto*"})
    async with bucket_policy(one.deployment, one.bucket, untagged, by_boto):
        await refused(s3(one.user.s3.create_multipart_upload(**one.named)))
        await refused(native(one.user.http.post("/v1/uploads", json={"bucket": one.bucket, "path": one.path})))


async def test_a_deny_finds_a_tag_in_any_case(one) -> None:
    client = one.user.s3
    await client.put_object(**one.named, Tagging="Class=open&class=secret")
    async with denying(one, "s3:GetObject", StringEquals={"s3:ExistingObjectTag/Class": "secret"}):
        await refused(s3(client.get_object(**one.named)))
        await refused(native(one.user.http.get(one.url)))
    async with denying(one, "s3:PutObject*", StringEquals={"s3:RequestObjectTag/Open": "yes"}):
        await refused(s3(client.put_object(**one.named, Tagging="OPEN=yes")))
        await refused(s3(client.put_object_tagging(**one.named, Tagging={"TagSet": [{"Key": "open", "Value": "yes"}]})))


async def store_as_release_0_2(one) -> str:
    """Give the bucket a public policy that also allows a user of another account, and return it."""
    allowed = statement("Allow", "s3:GetObject", f"{one.bucket}/*")
    partner = {"AWS": f"arn:aws:iam::999988887777:user/{one.user.key_id}"}
    text = document({**allowed, "Principal": "*"}, {**allowed, "Principal": partner})
    services = one.deployment.cluster.nodes["n1"].services
    await services.bucket_policies.support.require(POLICIES)
    await services.bucket_settings.change(one.bucket, "access_policy", json.dumps(text))
    return text


async def test_a_stored_policy_that_names_another_account_can_be_closed(one) -> None:
    await store_as_release_0_2(one)
    assert await status_of(one.deployment.url + one.url) == 200
    await one.user.client.close_public_access(one.bucket)
    assert await status_of(one.deployment.url + one.url) == 401


@pytest.mark.parametrize("way", ["s3", "native", "policy set", "apply"])
async def test_a_stored_policy_that_names_another_account_can_be_set_again_unchanged(one, tmp_path, way) -> None:
    (tmp_path / "spec.toml").write_text(f'[buckets.{one.bucket}]\npolicy_file = "p.json"\nversioning = "enabled"\n')

    async def refusal_of(text: str) -> str:
        (tmp_path / "p.json").write_text(text)
        try:
            if way == "s3":
                await one.user.s3.put_bucket_policy(Bucket=one.bucket, Policy=text)
            elif way == "native":
                await one.user.client.set_bucket_policy(one.bucket, text)
            else:
                named = ["-f", tmp_path / "spec.toml"] if way == "apply" else [one.bucket, tmp_path / "p.json"]
                code, _, err = await dynafs(*way.split(), *named, "--token", one.user.token, url=one.deployment.url)
                return err if code else ""
        except (ClientError, ServerRefused) as error:
            return str(error)
        return ""

    stored = await store_as_release_0_2(one)
    assert "another account" in await refusal_of(stored.replace("s3:GetObject", "s3:*"))
    assert await one.user.client.bucket_policy(one.bucket) == stored
    assert not await refusal_of(stored)
    assert not await refusal_of(json.dumps(json.loads(stored), indent=3, sort_keys=True))
