"""Requests that need a further permission besides that of their route, or a second check of the same one."""

import asyncio
import json
from contextlib import AsyncExitStack, closing
from datetime import UTC, datetime, timedelta
from functools import partial

import boto3
import pytest
import pytest_asyncio
from botocore.config import Config

from dynafs.api.spec import BucketSpec, Spec
from dynafs.core.access import Action
from dynafs.errors import PublicAccessBlocked, ServerRefused
from tests.support.contract.deployment import deploy
from tests.support.contract.policies import bucket_policy, document, refused, statement
from tests.support.contract.write_requests import native, s3
from tests.support.overtaking import precede

pytestmark = pytest.mark.asyncio(loop_scope="module")

BUCKET = "locked"
FILE = {"Bucket": BUCKET, "Key": "dir/file"}
COPY = {"Bucket": BUCKET, "Key": "copy", "CopySource": FILE}
NATIVE_COPY = {"from_bucket": BUCKET, "from_path": "dir/file", "to_bucket": BUCKET, "to_path": "copy"}
URL = f"/v1/buckets/{BUCKET}"


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def site(tmp_path_factory):
    async with deploy(tmp_path_factory.mktemp("permissions"), 1) as running:
        await running.admin.s3.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
        await running.admin.s3.put_object(**FILE, Body=b"contents", Tagging="class=open")
        yield running


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def user(site):
    return await site.user({BUCKET: ["admin"]})


def denied(site, user, action, **condition):
    resource = f"{BUCKET}/*" if action.target == "file" else BUCKET
    rule = statement("Deny", action.permission, resource, **condition)
    return bucket_policy(site, BUCKET, rule, principal={"AWS": user.key_id})


def over_native(method, url, body=None):
    return lambda user: native(user.http.request(method, url, json=body))


def over_s3(operation, **arguments):
    return lambda user: s3(getattr(user.s3, operation)(**arguments))


RESTORE = over_native("POST", f"/v1/restores/{BUCKET}", {"at": "now", "path": "empty/"})
FURTHER = {
    "put with a hold": (
        Action.PUT_LEGAL_HOLD,
        over_s3("put_object", Bucket=BUCKET, Key="held", ObjectLockLegalHoldStatus="ON"),
    ),
    "copy with tags": (Action.GET_FILE_TAGS, over_s3("copy_object", **COPY)),
    "native copy with tags": (Action.GET_FILE_TAGS, over_native("POST", "/v1/copies", NATIVE_COPY)),
    "days to keep versions": (Action.PUT_LIFECYCLE, over_native("PUT", f"{URL}/versioning", {"keep_days": 30})),
    "end of public access": (Action.PUT_BUCKET_ACL, over_native("POST", f"{URL}/public/close")),
    "restore writes": (Action.PUT_FILE, RESTORE),
    "restore reads": (Action.GET_VERSION, RESTORE),
}


@pytest.mark.parametrize(("action", "send"), FURTHER.values(), ids=FURTHER)
async def test_deny_of_the_further_action_refuses_the_request(site, user, action, send):
    async with denied(site, user, action):
        await refused(send(user))
    await send(user)


READS = {
    "get": (Action.GET_FILE, over_s3("get_object", **FILE)),
    "attributes": (Action.GET_FILE, over_s3("get_object_attributes", **FILE, ObjectAttributes=["ETag"])),
    "tags": (Action.GET_FILE_TAGS, over_s3("get_object_tagging", **FILE)),
    "acl": (Action.GET_FILE_ACL, over_s3("get_object_acl", **FILE)),
    "copy": (Action.GET_FILE, over_s3("copy_object", **COPY)),
    "native get": (Action.GET_FILE, over_native("GET", f"/v1/files/{BUCKET}/dir/file")),
    "native acl": (Action.GET_FILE_ACL, over_native("GET", f"/v1/acls/{BUCKET}/dir/file")),
    "native copy": (Action.GET_FILE, over_native("POST", "/v1/copies", NATIVE_COPY)),
}


@pytest.mark.parametrize(("action", "send"), READS.values(), ids=READS)
async def test_read_is_refused_if_a_secret_file_arrives_after_its_check(site, user, monkeypatch, action, send):
    gateway = site.cluster.nodes["n1"].services.gateway
    newest = gateway.newest

    async def overtaken(*arguments):
        monkeypatch.undo()
        version = await newest(*arguments)
        await site.admin.s3.put_object(**FILE, Body=b"secret", Tagging="class=secret")
        return version

    await site.admin.s3.put_object(**FILE, Body=b"contents", Tagging="class=open")
    async with denied(site, user, action, StringEquals={"s3:ExistingObjectTag/class": "secret"}):
        await send(user)
        monkeypatch.setattr(gateway, "newest", overtaken)
        await refused(send(user))


async def test_tags_are_counted_only_for_those_who_may_read_them(site, user):
    assert (await user.s3.get_object(**FILE))["TagCount"] == 1
    async with denied(site, user, Action.GET_FILE_TAGS):
        assert "TagCount" not in await user.s3.get_object(**FILE)


async def test_copy_checks_the_expected_owner_of_its_source(user):
    await refused(s3(user.s3.copy_object(**COPY, ExpectedSourceBucketOwner="111122223333")))


async def test_user_of_one_folder_learns_nothing_about_the_others(site, user):
    await native(
        user.http.put(f"{URL}/lifecycle", json={"rules": [{"id": "a", "prefix": "hidden/", "expire_days": 9}]})
    )
    confined = await site.user({f"{BUCKET}/dir/": ["read", "write"]})
    description = await native(confined.http.get(URL))
    assert json.loads(description)["files"] is None
    assert b"hidden/" not in description
    await native(confined.http.get(f"{URL}/uploads?prefix=dir/"))
    await refused(native(confined.http.get(f"{URL}/uploads?prefix=hidden/")))


async def test_watching_the_cluster_needs_a_right_in_it(site, user):
    for caller, status in ((user, 403), (site.admin, 200)):
        async with caller.http.get("/v1/events?watch=cluster") as response:
            assert response.status == status


async def test_listener_needs_to_list(site, user):
    async with denied(site, user, Action.LIST_FILES), user.http.get(f"/v1/watch/{BUCKET}") as response:
        assert response.status == 403


async def test_cookie_of_the_console_expires(site, user, session, monkeypatch):
    async with session.post(f"{site.url}/v1/session", json={"id": user.key_id, "secret": user.secret}) as response:
        headers = {"Cookie": response.headers["Set-Cookie"].partition(";")[0]}
    await native(session.get(site.url + URL, headers=headers))
    monkeypatch.setattr("dynafs.http.access.session.LIFETIME_S", 0)
    async with session.post(f"{site.url}/v1/session", json={"id": user.key_id, "secret": user.secret}) as response:
        headers = {"Cookie": response.headers["Set-Cookie"].partition(";")[0]}
    await refused(native(session.get(site.url + URL, headers=headers)), 401)


async def test_deny_in_the_policy_of_a_key_beats_its_grant(site):
    bucket = await site.bucket()
    policy = document(statement("Deny", "s3:PutObject", f"{bucket}/closed"))
    writer = await site.user({bucket: ["write"]}, policy=policy)
    await writer.s3.put_object(Bucket=bucket, Key="open")
    await refused(s3(writer.s3.put_object(Bucket=bucket, Key="closed")))


async def test_public_access_block_refuses_a_public_policy_and_acl(site):
    bucket = await site.bucket()
    client = site.admin.s3
    block = {"BlockPublicPolicy": True, "BlockPublicAcls": True}
    await client.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration=block)
    policy = document({"Principal": "*", **statement("Allow", "s3:GetObject", f"{bucket}/dir/*")})
    await refused(s3(client.put_bucket_policy(Bucket=bucket, Policy=policy)))
    await refused(s3(client.put_bucket_acl(Bucket=bucket, ACL="public-read")))
    await refused(s3(client.put_object(Bucket=bucket, Key="file", ACL="public-read")))


async def test_visitor_of_a_public_bucket_sees_no_tags(site, session):
    bucket = await site.bucket()
    await site.admin.s3.put_object(Bucket=bucket, Key="file", Tagging="class=secret")
    await site.admin.s3.put_bucket_acl(Bucket=bucket, ACL="public-read")
    await native(session.get(f"{site.s3_url}/{bucket}/file"))
    async with session.get(f"{site.s3_url}/{bucket}/file?tagging") as response:
        assert response.status == 403


async def test_stranger_does_not_learn_that_a_bucket_is_missing(user):
    await refused(s3(user.s3.get_object(Bucket="missing", Key="file")))


async def test_only_a_key_shows_which_routes_exist(site, user, session):
    await refused(native(user.http.get("/v1/nothing")), 404)
    await refused(native(session.get(f"{site.url}/v1/nothing")), 401)


async def test_stranger_is_refused_before_its_body_is_parsed(site, user):
    await refused(native(user.http.post(f"/v1/deletes/{await site.bucket()}", json={"files": 1})))


async def test_metadata_shows_the_acl_only_to_those_who_may_read_it(site):
    bucket = await site.bucket()
    await site.admin.client.set_acl_mode(bucket, "on")
    await site.admin.s3.put_object(Bucket=bucket, Key="file", ACL="public-read")
    policy = document(statement("Deny", "s3:GetObjectAcl", f"{bucket}/*"))
    reader = await site.user({bucket: ["read"]}, policy=policy)
    assert b"public-read" in await native(site.admin.http.get(f"/v1/metadata/{bucket}/file"))
    assert b"public-read" not in await native(reader.http.get(f"/v1/metadata/{bucket}/file"))


async def test_public_listing_lacks_the_metadata_of_a_private_file(site, session):
    bucket = await site.bucket()
    await site.admin.client.set_acl_mode(bucket, "on")
    await site.admin.s3.put_bucket_acl(Bucket=bucket, ACL="public-read")
    for acl in ("private", "public-read"):
        await site.admin.s3.put_object(Bucket=bucket, Key=acl, ACL=acl, Metadata={"note": f"about-{acl}"})
    listing = await native(session.get(f"{site.url}/v1/files/{bucket}"))
    assert b"about-public-read" in listing
    assert b"about-private" not in listing


async def test_archive_is_refused_before_it_begins_if_a_later_file_is_forbidden(site):
    bucket = await site.bucket()
    for path in ("dir/file", "hidden"):
        await site.admin.client.put(bucket, path, b"contents")
    confined = await site.user({f"{bucket}/dir/": ["read"]})
    url = f"/v1/archives/{bucket}"
    await native(confined.http.get(url, params={"names": '["dir/file"]'}))
    await refused(native(confined.http.get(url, params={"names": '["dir/file", "hidden"]'})))


async def test_preview_of_a_rule_counts_only_for_those_who_may_list(site, user):
    preview = over_native("POST", f"{URL}/lifecycle/preview", {"rules": [{"id": "all", "expire_on": "2020-01-01"}]})
    assert json.loads(await preview(user))["due"]["is_complete"]
    async with denied(site, user, Action.LIST_FILES):
        assert not json.loads(await preview(user))["due"]["is_complete"]


@pytest.mark.parametrize("api", ["native", "s3"])
async def test_loser_of_a_race_for_a_bucket_name_is_told(site, api):
    bucket = f"raced-{api}"
    maker = await site.user({bucket: ["create"]})
    precede(site.cluster.nodes["n1"].services.buckets, "make", partial(site.admin.s3.create_bucket, Bucket=bucket))
    if api == "s3":
        await refused(s3(maker.s3.create_bucket(Bucket=bucket)), 409)
    else:
        await refused(native(maker.http.put(f"/v1/buckets/{bucket}", json={})))


async def test_bucket_that_another_client_has_just_made_does_not_pass_for_a_locked_one(site):
    create = partial(site.admin.s3.create_bucket, Bucket="raced-lock")
    precede(site.cluster.nodes["n1"].services.versioning, "make_locked", create)
    await refused(s3(create(ObjectLockEnabledForBucket=True)), 409)


async def test_delete_that_waits_loses_its_bypass_with_the_permission(site, user, monkeypatch):
    monkeypatch.setattr("dynafs.http.access.permit.RECHECK_S", 0)
    file = {"Bucket": BUCKET, "Key": "governed"}
    tomorrow = datetime.now(UTC) + timedelta(days=1)
    stored = await user.s3.put_object(**file, ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=tomorrow)
    async with AsyncExitStack() as stack:
        deny = partial(stack.enter_async_context, denied(site, user, Action.BYPASS_GOVERNANCE))
        precede(site.cluster.nodes["n1"].services.deletion, "delete", deny)
        await refused(s3(user.s3.delete_object(**file, VersionId=stored["VersionId"], BypassGovernanceRetention=True)))
    await user.s3.head_object(**file)


async def test_public_access_block_stops_an_acl_that_is_being_set(site, session):
    bucket = await site.bucket()
    client = site.admin.s3
    block = partial(
        client.put_public_access_block, Bucket=bucket, PublicAccessBlockConfiguration={"IgnorePublicAcls": True}
    )
    precede(site.cluster.nodes["n1"].services.public_access, "replace", block)
    await refused(s3(client.put_bucket_acl(Bucket=bucket, ACL="public-read")))
    await refused(native(session.get(f"{site.url}/v1/files/{bucket}")), 401)


async def blocked_policy(site):
    """Return a bucket that blocks public policies, and such a policy."""
    bucket = await site.bucket()
    await site.admin.s3.put_public_access_block(
        Bucket=bucket, PublicAccessBlockConfiguration={"BlockPublicPolicy": True}
    )
    return bucket, document({"Principal": "*", **statement("Allow", "s3:GetObject", f"{bucket}/*")})


async def test_spec_does_not_get_around_a_public_access_block(site):
    bucket, policy = await blocked_policy(site)
    with pytest.raises(ServerRefused, match="BlockPublicPolicy"):
        await site.admin.client.apply_spec(Spec({bucket: BucketSpec(policy=policy)}))
    await refused(s3(site.admin.s3.get_bucket_policy(Bucket=bucket)), 404)


async def test_blocked_policy_in_the_form_of_a_grant_leaves_the_acl_alone(site, session):
    bucket, policy = await blocked_policy(site)
    await site.admin.s3.put_bucket_acl(Bucket=bucket, ACL="public-read")
    with pytest.raises(PublicAccessBlocked):
        await site.cluster.nodes["n1"].services.bucket_acls.replace_as_policy(bucket, "get", policy)
    await native(session.get(f"{site.url}/v1/files/{bucket}"))


async def test_spec_needs_the_permission_for_each_of_its_steps(site):
    bucket = await site.bucket()
    operator = await site.user({}, ("operate",))
    with pytest.raises(ServerRefused, match=bucket):
        await operator.client.apply_spec(Spec({bucket: BucketSpec(tags={"by": "operator"})}))
    await refused(s3(site.admin.s3.get_bucket_tagging(Bucket=bucket)), 404)


async def test_key_that_is_revoked_during_its_request_gets_no_session(site):
    caller = await site.user({BUCKET: ["read"]})
    key = {"aws_access_key_id": caller.key_id, "aws_secret_access_key": caller.secret}
    once = Config(retries={"total_max_attempts": 1})
    with closing(boto3.client("sts", "us-east-1", endpoint_url=site.s3_url, config=once, **key)) as sts:
        assume = partial(asyncio.to_thread, sts.assume_role, RoleArn="arn:aws:iam:::role/any", RoleSessionName="test")
        await assume()
        keys = site.cluster.nodes["n1"].services.access_keys
        precede(keys, "confirmed", partial(site.admin.client.revoke_key, caller.key_id))
        await refused(s3(assume()))


async def test_copy_onto_itself_ends_with_the_permission_to_write(site, monkeypatch):
    """Only a new encryption makes such a copy last."""
    monkeypatch.setattr("dynafs.http.access.permit.RECHECK_S", 0)
    bucket = await site.bucket("available")
    file = {"Bucket": bucket, "Key": "file"}
    writer = await site.user({bucket: ["read", "write"]})
    await writer.s3.put_object(**file, Body=b"contents")
    precede(site.cluster.nodes["n1"].services.uploader, "upload", partial(site.admin.client.revoke_key, writer.key_id))
    await refused(
        s3(writer.s3.copy_object(**file, CopySource=file, SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32))
    )
    assert await site.admin.client.get(bucket, "file") == b"contents"
