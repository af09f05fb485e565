"""Deleted buckets through the native API and S3: what comes back, and who gets to see it."""

import json
from contextlib import AsyncExitStack
from io import BytesIO
from zipfile import ZipFile

import pytest
import pytest_asyncio

from dynafs.api.buckets import NewBucket
from dynafs.api.keys import KeyGrant
from dynafs.api.teams import NewAccount
from dynafs.client import DynafsClient
from dynafs.errors import ServerRefused
from tests.support.history import code_of, current, moment
from tests.support.local_cluster import shares_cluster
from tests.support.policy_documents import document, key_document, statement
from tests.support.s3.servers import TOKEN, native, refusal, shared_server

pytestmark = shares_cluster
OBJECTS = {"d/large": bytes(range(256)) * 1200, "secret/plan": b"plan", "small": b"second"}


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def server(tmp_path_factory):
    async with shared_server(tmp_path_factory.mktemp("deleted")) as running:
        yield running


@pytest_asyncio.fixture(loop_scope="module")
async def operator(server):
    async with DynafsClient(server.cluster.url(), token=TOKEN) as client:
        yield client


@pytest_asyncio.fixture(loop_scope="module")
async def new_key(server, operator):
    """Yield a function that makes a key for one test, and returns its id and a client."""
    async with AsyncExitStack() as stack:

        async def make(**settings):
            made = await operator.make_key("test", **settings)
            stack.push_async_callback(operator.revoke_key, made.key.id)
            client = DynafsClient(server.cluster.url(), token=f"{made.key.id}.{made.secret}")
            return made.key.id, await stack.enter_async_context(client)

        yield make


async def filled(client, bucket, objects=OBJECTS):
    """Store objects, each over an earlier version, and return a time at which they were there."""
    for path, contents in objects.items():
        await client.put(bucket, path, b"first")
        await client.put(bucket, path, contents, metadata={"of": path})
    return await moment()


async def wipe(client, bucket):
    await moment()
    for one in [one async for one in client.list_versions(bucket)]:
        await client.purge(bucket, one.path, one.version_id)
    await client.delete_bucket(bucket)
    await moment()


async def paths(listing):
    return [one.path async for one in listing]


async def deleted(client, bucket):
    return sorted([one async for one in client.deleted_buckets(bucket)], key=lambda one: one.deleted_unix_ms)


@pytest.mark.parametrize("is_taken", [False, True])
@pytest.mark.parametrize("kind", ["plain", "available", "versioned"])
async def test_a_deleted_bucket_is_read_and_comes_back(operator, own_bucket, kind, is_taken):
    bucket = own_bucket
    made = await operator.make_bucket(bucket, NewBucket(consistency="available") if kind == "available" else None)
    if kind == "versioned":
        await operator.set_versioning(bucket, "enabled")
    then = await filled(operator, bucket)
    await operator.put(bucket, "later", b"later")
    await wipe(operator, bucket)
    theirs = {"small": b"theirs", "other": b"theirs"} if is_taken else {}
    await filled(operator, bucket, theirs)

    (gone,) = await deleted(operator, bucket)
    assert gone.trash_size_bytes > len(OBJECTS["d/large"])
    assert await paths(operator.list(bucket, at=then)) == list(OBJECTS)
    assert await paths(operator.list(bucket, at=then, deleted=True)) == sorted([*OBJECTS, "later"])
    assert {path: await operator.get(bucket, path, at=then) for path in OBJECTS} == OBJECTS
    name = f"{bucket}-restored-{gone.id[:6]}" if is_taken else bucket
    preview = await operator.restore(bucket, at=then, dry_run=True)
    assert (preview.revived.to, preview.counts["restored"], preview.counts["deleted"]) == (name, 3, 0)
    assert await code_of(operator.bucket(name)) == "not_found"

    await operator.restore(bucket, "d/", at=then)  # as far as an interrupted restore may get
    report = await operator.restore(bucket, at=then)
    assert (report.is_complete, report.counts["restored"]) == (True, 2)
    assert await current(operator, name) == OBJECTS
    assert (await operator.stat(name, "small")).metadata == {"of": "small"}
    back = await operator.bucket(name)
    assert (back.policy, back.versioning) == (made.policy, "enabled" if kind == "versioned" else "off")
    if is_taken:
        assert await current(operator, bucket) == theirs
    else:
        assert await deleted(operator, bucket) == []


@pytest.mark.parametrize("is_taken", [False, True])
async def test_all_pages_go_into_one_bucket_and_none_makes_it_a_second_time(server, operator, own_bucket, is_taken):
    then = await filled(operator, own_bucket)
    await wipe(operator, own_bucket)
    await filled(operator, own_bucket, {"theirs": b""} if is_taken else {})

    async def page(cursor):
        async with native(server) as http:
            body = {"at": then, "limit": 1, "cursor": cursor}
            response = await http.post(f"/v1/restores/{own_bucket}", json=body, raise_for_status=False)
            return response.status, await response.json()

    _, first = await page("")
    cursor = first["cursor"]
    while cursor is not None:
        cursor = (await page(cursor))[1]["cursor"]
    assert await current(operator, first["bucket"]) == OBJECTS
    await wipe(operator, first["bucket"])
    assert (await page(first["cursor"]))[0] == 404
    assert await code_of(operator.bucket(first["bucket"])) == "not_found"


async def test_a_repeated_restore_leaves_what_others_have_written_under_the_new_name(operator, own_bucket):
    then = await filled(operator, own_bucket)
    await wipe(operator, own_bucket)
    name = f"{own_bucket}.new"
    assert (await operator.restore(own_bucket, deleted_only=True, to=name)).is_complete
    await operator.put(name, "small", b"edited")
    assert (await operator.restore(own_bucket, at=then, to=name)).counts["conflict"] == 1
    assert await current(operator, name) == OBJECTS | {"small": b"edited"}


async def test_buckets_of_one_name_are_told_apart_and_wrong_requests_make_none(operator, own_bucket):
    bucket = own_bucket
    before = await moment()
    times = []
    for path in "first", "second":
        times.append(await filled(operator, bucket, {path: path.encode()}))
        await wipe(operator, bucket)
    first, second = await deleted(operator, bucket)
    assert [await paths(operator.list(bucket, at=one)) for one in times] == [["first"], ["second"]]
    assert await paths(operator.list(bucket, deleted=True)) == ["second"]

    await operator.make_bucket(f"{bucket}.taken")
    assert await code_of(operator.restore(bucket, at=before)) == "request_invalid"
    assert await code_of(operator.restore(bucket, at=await moment())) == "request_invalid"
    assert await code_of(operator.restore(bucket, at=times[0], to=f"{bucket}.taken")) == "bucket_exists"
    assert await code_of(operator.restore(bucket, at=times[0], to="no/name")) == "name_invalid"
    assert await code_of(operator.restore(bucket, at=times[0], bucket_id="a" * 12)) == "not_found"
    assert await deleted(operator, bucket) == [first, second]

    assert (await operator.empty_trash(bucket, bucket_id=second.id)).versions == 2
    assert await paths(operator.list(bucket, deleted=True)) == []
    await operator.restore(bucket, deleted_only=True, bucket_id=first.id)
    assert await current(operator, bucket) == {"first": b"first"}
    assert await code_of(operator.restore(bucket, deleted_only=True, to=f"{bucket}.new")) == "request_invalid"


async def test_an_empty_id_does_not_mean_the_bucket_that_has_the_name(operator, own_bucket):
    """A script whose variable is unset must not erase the trash of another bucket."""
    bucket = own_bucket
    await filled(operator, bucket, {"first": b"first"})
    await operator.delete(bucket, "first")
    assert await code_of(operator.empty_trash(bucket, bucket_id="")) == "request_invalid"
    assert await code_of(operator.set_trash(bucket, 0, bucket_id="")) == "request_invalid"
    assert await code_of(operator.trash(bucket, bucket_id="")) == "request_invalid"
    assert await paths(operator.list(bucket, deleted=True)) == ["first"]


@pytest.mark.parametrize("is_renamed", [False, True])
async def test_it_comes_back_private_with_what_restricts_it(server, operator, new_key, session, own_bucket, is_renamed):
    bucket = own_bucket
    name = f"{bucket}.new" if is_renamed else bucket
    owner = await server.client(f"owner-{bucket}", rights={bucket: ("create",)})
    await owner.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    await operator.set_acl_mode(bucket, "on")
    then = await filled(operator, bucket)
    await operator.set_file_acl(bucket, "small", "public-read")
    await operator.set_file_acl(bucket, "d/large", "private")
    reader_id, reader = await new_key(grants={"*": ["read"]})
    hides = statement("Deny", resource=f"{bucket}/secret/*") | {"Principal": {"AWS": [reader_id]}}
    opens = statement(resource=f"{bucket}/*") | {"Principal": "*"}
    await operator.set_bucket_policy(bucket, json.dumps({"Version": "2012-10-17", "Statement": [opens, hides]}))
    tags = {"TagSet": [{"Key": "team", "Value": "red"}]}
    await owner.put_bucket_tagging(Bucket=bucket, Tagging=tags)
    await owner.put_bucket_acl(Bucket=bucket, ACL="public-read")
    await owner.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": "index.html"}})
    rule = {"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}}
    await owner.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Years": 9}}}
    await owner.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=lock)
    await operator.set_trash(bucket, 7 * 86_400)
    await wipe(operator, bucket)

    report = await operator.restore(bucket, at=then, to=name)
    assert report.is_complete
    assert report.revived.left_behind == [
        "lifecycle rules", "website", "Allow statements", "public ACLs", "default retention"
    ]  # fmt: skip
    for path in OBJECTS:
        async with session.get(f"{server.cluster.url()}/v1/files/{name}/{path}") as response:
            assert response.status == 401
    assert await reader.get(name, "small") == OBJECTS["small"]
    assert await code_of(reader.get(name, "secret/plan")) == "forbidden"
    assert (await operator.file_acl(name, "d/large")).acl == "private"
    assert (await owner.get_bucket_tagging(Bucket=name))["TagSet"] == tags["TagSet"]
    assert (await refusal(owner.get_bucket_lifecycle_configuration(Bucket=name)))[1] == 404
    assert (await refusal(owner.get_bucket_website(Bucket=name)))[1] == 404
    versioning = await operator.versioning(name)
    assert (versioning.object_lock, versioning.default_retention) == (True, None)
    assert (await operator.trash(name)).keep_s == 7 * 86_400


async def test_the_denies_of_a_deleted_bucket_hold_but_lock_no_operator_out(operator, own_bucket):
    bucket = own_bucket
    then = await filled(operator, bucket)
    await operator.set_bucket_policy(bucket, document(statement("Deny", resource=f"{bucket}/secret/*")))
    await wipe(operator, bucket)
    assert await operator.get(bucket, "small", at=then) == OBJECTS["small"]
    assert await code_of(operator.get(bucket, "secret/plan", at=then)) == "forbidden"
    assert [one.metadata async for one in operator.list(bucket, "secret/", at=then)] == [{}]
    for is_dry_run in True, False:
        counts = (await operator.restore(bucket, at=then, dry_run=is_dry_run)).counts
        assert (counts["restored"], counts["failed"]) == (2, 1)
    await operator.remove_bucket_policy(bucket)
    assert (await operator.restore(bucket, at=then)).is_complete
    assert await current(operator, bucket) == OBJECTS


async def test_another_name_gives_an_operator_no_more_permissions(operator, new_key, own_bucket):
    bucket, name = own_bucket, f"{own_bucket}.new"
    then = await filled(operator, bucket)
    await wipe(operator, bucket)
    for grants in (
        {name: ["admin"], bucket: ["read", "write"]},
        {bucket: ["admin"], name: ["create"]},
        {bucket: ["admin"], name: ["read", "write"]},
    ):
        _, client = await new_key(rights=["operate"], grants=grants)
        assert await code_of(client.restore(bucket, at=then, to=name)) == "forbidden"
        assert await code_of(operator.bucket(name)) == "not_found"
    hides = key_document(statement("Deny", resource=f"{bucket}/secret/*"))
    _, client = await new_key(rights=["operate"], grants={"*": ["admin"]}, policy=hides)
    assert (await client.restore(bucket, at=then, to=name)).counts["failed"] == 1
    assert await paths(operator.list(name)) == ["d/large", "small"]


@pytest.mark.parametrize("is_versioned", [False, True])
async def test_a_bucket_that_is_back_shows_nothing_of_one_that_had_its_name_meanwhile(
    operator, new_key, own_bucket, is_versioned
):
    bucket, times = own_bucket, []
    for objects in {"both": b"ours", "ours": b"ours"}, {"both": b"theirs", "theirs": b"theirs"}:
        await operator.make_bucket(bucket)
        if is_versioned:
            await operator.set_versioning(bucket, "enabled")
        times.append(await filled(operator, bucket, objects))
        await wipe(operator, bucket)
    assert (await operator.restore(bucket, at=times[0])).is_complete
    assert await current(operator, bucket) == {"both": b"ours", "ours": b"ours"}
    _, admin = await new_key(grants={bucket: ["admin"]})
    assert await paths(admin.list(bucket, at=times[1])) + await paths(admin.list(bucket, deleted=True)) == []
    assert len(b"theirs") not in [one.size_bytes async for one in admin.list_versions(bucket, trash=True)]
    assert await code_of(admin.get(bucket, "both", at=times[1])) == "not_found"


async def test_a_deleted_bucket_is_downloaded_as_an_archive(server, operator, own_bucket):
    then = await filled(operator, own_bucket)
    await wipe(operator, own_bucket)
    async with native(server) as http:
        archive = await (await http.get(f"/v1/archives/{own_bucket}", params={"at": then})).read()
    assert ZipFile(BytesIO(archive)).namelist() == list(OBJECTS)


async def test_no_name_is_given_under_which_a_key_would_see_more(operator, new_key, own_bucket):
    bucket = own_bucket
    then = await filled(operator, bucket)
    await wipe(operator, bucket)

    async def refused(name):
        with pytest.raises(ServerRefused) as caught:
            await operator.restore(bucket, at=then, to=name)
        assert await code_of(operator.bucket(name)) == "not_found"
        return caught.value.message

    _, former = await new_key(grants={bucket: ["admin"]})
    stranger_id, _ = await new_key(grants={f"{bucket}.a*": ["read"]})
    assert stranger_id in await refused(f"{bucket}.a")
    await operator.allow_key("anonymous", KeyGrant(bucket=f"{bucket}.b*", rights=("get",)))
    assert "must come back private" in await refused(f"{bucket}.b")
    reads, hides = statement(resource=f"{bucket}*"), statement("Deny", resource=f"{bucket}/secret/*")
    limited_id, _ = await new_key(policy=key_document(reads, hides))
    assert limited_id in await refused(f"{bucket}.c")

    await operator.set_key_policy(limited_id, key_document(reads, statement("Deny", resource=f"{bucket}*/secret/*")))
    parent_id, _ = await new_key(grants={f"{bucket}*": ["read"]})
    await operator.make_account(NewAccount(parent=parent_id, policy=key_document(statement(resource=f"{bucket}/*"))))
    account = await operator.make_account(NewAccount(parent=parent_id, policy=key_document(reads, hides)))
    assert account.key.id in await refused(f"{bucket}.c")
    await operator.revoke_key(account.key.id)
    assert (await operator.restore(bucket, at=then, to=f"{bucket}.c")).is_complete
    assert await code_of(former.get(f"{bucket}.c", "small")) == "forbidden"


@pytest.mark.parametrize("is_new_versioned", [False, True])
@pytest.mark.parametrize("is_old_versioned", [False, True])
async def test_an_admin_of_the_name_sees_nothing(operator, new_key, own_bucket, is_old_versioned, is_new_versioned):
    bucket = own_bucket
    _, admin = await new_key(grants={bucket: ["admin"]})
    await admin.make_bucket(bucket)
    if is_old_versioned:
        await admin.set_versioning(bucket, "enabled")
    then = await filled(admin, bucket)
    await wipe(admin, bucket)
    (gone,) = await deleted(operator, bucket)
    version_id = (await anext(operator.list(bucket, "small", at=then))).version_id
    assert await code_of(admin.restore(bucket, at=then)) == "not_found"
    assert await code_of(admin.get(bucket, "small", at=then)) == "not_found"
    assert await code_of(admin.trash(bucket)) == "not_found"

    await admin.make_bucket(bucket)
    if is_new_versioned:
        await admin.set_versioning(bucket, "enabled")
    assert (await admin.trash(bucket)).size_bytes == 0
    still_empty = await moment()
    await admin.put(bucket, "small", b"mine")
    for query in {"at": then}, {"at": still_empty}, {"deleted": True}, {"at": then, "deleted": True}:
        pages = []
        assert [one async for one in admin.list(bucket, "", "/", on_page=pages.append, **query)] == []
        assert [page.unavailable for page in pages] == [[]]
    assert await code_of(admin.get(bucket, "small", at=then)) == "not_found"
    assert await code_of(admin.get(bucket, "small", version_id=version_id, trash=True)) == "not_found"
    assert await code_of(admin.restore(bucket, "small", version_id=version_id)) == "not_found"
    assert await code_of(admin.restore(bucket, at=then)) == "request_invalid"
    assert await code_of(admin.restore(bucket, at=then, bucket_id=gone.id)) == "forbidden"
    assert await code_of(admin.trash(bucket, bucket_id=gone.id)) == "forbidden"
    assert await code_of(anext(admin.deleted_buckets())) == "forbidden"
    assert not (await admin.restore(bucket, deleted_only=True)).counts["unavailable"]
    assert await current(admin, bucket) == {"small": b"mine"}
