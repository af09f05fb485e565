"""Requests that need a further permission besides that of their route, or a second check of the same one."""

import json

import pytest
import pytest_asyncio

from dynafs.access import Action
from tests.contract.deployment import deploy
from tests.contract.policies import bucket_policy, document, refused, statement
from tests.contract.write_requests import native, s3

pytestmark = [pytest.mark.everyday, pytest.mark.asyncio(loop_scope="module")]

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


RESTORE = over_native("POST", f"/v1/restores/{BUCKET}", {"at": "1h", "path": "empty/"})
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
