"""The trash shows nobody more than before: it takes admin in the bucket, and the permissions for the object.

These tests use one node and few objects, since mutation testing runs them for each mutant.
"""

import time
from contextlib import AsyncExitStack
from itertools import count
from typing import NamedTuple

import pytest
import pytest_asyncio
from aiohttp import ClientSession
from yarl import URL

from dynafs.api.keys import KeyGrant
from dynafs.api.teams import NewAccount
from dynafs.client import DynafsClient
from dynafs.core.access.session import Terms
from dynafs.core.access.signed_url import sign_url
from tests.support.contract.policies import document, on_path, statement
from tests.support.history import code_of, current, moment
from tests.support.local_cluster import LocalCluster, shares_cluster
from tests.support.s3.servers import SINGLE, TOKEN

pytestmark = shares_cluster
PATHS = ("open/a", "secret/a")
NAMES = {"listed", "deleted", "versions", "file versions"}
CONTENTS = {"read", "by id", "metadata"}
EVERYTHING = NAMES | CONTENTS | {"listed metadata", "archive", "restored"}
IS_SECRET = {"StringEquals": {"s3:ExistingObjectTag/kind": "secret"}}


class User(NamedTuple):
    key_id: str
    secret: str
    token: str


class Scene(NamedTuple):
    """A bucket whose objects are all in the trash. ids: {path: version id}."""

    bucket: str
    then: str
    ids: dict[str, str]


OPERATOR, VISITOR = User("", "", TOKEN), User("", "", "")


class Node:
    """A node, and the client of its operator."""

    def __init__(self, cluster, client, http):
        self.url, self.services = cluster.url(), cluster.nodes["n1"].services
        self.client, self.http = client, http
        self._numbers = count()

    def client_of(self, user):
        return DynafsClient(self.url, user.token)

    async def user(self, grants, *statements, rights=()):
        policy = document(*statements) if statements else ""
        made = await self.client.make_key("test", grants=grants, rights=rights, policy=policy)
        return User(made.key.id, made.secret, f"{made.key.id}.{made.secret}")

    async def set_policy(self, bucket, *statements, principal="*"):
        await self.client.set_bucket_policy(bucket, document(*({"Principal": principal, **one} for one in statements)))

    async def bucket(self, *, is_versioned=False):
        bucket = f"bucket{next(self._numbers)}"
        await self.client.make_bucket(bucket)
        if is_versioned:
            await self.client.set_versioning(bucket, "enabled")
        return bucket

    async def fill(self, bucket):
        for path in PATHS:
            await self.client.put(bucket, path, b"contents", metadata={"note": "private"})

    async def tag(self, bucket):
        for path in PATHS:
            tags = {"tags": {"kind": path.partition("/")[0]}}
            assert await self.ask(OPERATOR, "PUT", f"tags/{bucket}/{path}", json=tags) == (204, b"")

    async def newest_in_trash(self, bucket):
        found = [one async for one in self.client.list_versions(bucket, trash=True)]
        return {one.path: one.version_id for one in reversed(found)}

    async def scene(self, *, is_versioned=False):
        bucket = await self.bucket(is_versioned=is_versioned)
        await self.fill(bucket)
        await self.tag(bucket)
        then = await moment()
        for one in [one async for one in self.client.list_versions(bucket)]:
            await self.client.purge(bucket, one.path, one.version_id)
        return Scene(bucket, then, await self.newest_in_trash(bucket))

    async def ask(self, user, method, target, **arguments):
        headers = {"Authorization": f"Bearer {user.token}"} if user.token else {}
        async with self.http.request(method, f"{self.url}/v1/{target}", headers=headers, **arguments) as response:
            assert response.status < 500
            return response.status, await response.read() if response.ok else b""

    async def reached(self, user, scene, path="open/a"):
        """Return the ways in which a client gets to an object in the trash."""
        bucket, at = scene.bucket, {"at": scene.then}
        folder = {"prefix": path.removesuffix("a")}
        found = set()
        for way, target, query, sign in (
            ("listed", f"files/{bucket}", at | folder, b'"etag"'),
            ("deleted", f"files/{bucket}", {"deleted": "true"} | folder, b'"etag"'),
            ("versions", f"versions/{bucket}", {"trash": "true"} | folder, b'"etag"'),
            ("file versions", f"versions/{bucket}/{path}", {"trash": "true"}, b'"etag"'),
            ("read", f"files/{bucket}/{path}", at, b"contents"),
            ("by id", f"files/{bucket}/{path}", {"version_id": scene.ids[path], "trash": "true"}, b"contents"),
            ("archive", f"archives/{bucket}", at | folder, b"contents"),
            ("metadata", f"metadata/{bucket}/{path}", at, b"private"),
        ):
            _, body = await self.ask(user, "GET", target, params=query)
            found |= {way} if sign in body else set()
            found |= {"listed metadata"} if way in NAMES and b'"note"' in body else set()
        for wanted in at, {"deleted_only": True}, {"version_id": scene.ids[path]}:
            _, body = await self.ask(user, "POST", f"restores/{bucket}", json={"path": path, "dry_run": True, **wanted})
            found |= {"restored"} if b'"restored"' in body else set()
        return found


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def node(tmp_path_factory):
    cluster = LocalCluster(tmp_path_factory.mktemp("permissions"), **SINGLE, http={"token": TOKEN})
    async with AsyncExitStack() as stack:
        stack.push_async_callback(cluster.stop)
        await cluster.launch("n1")
        client = await stack.enter_async_context(DynafsClient(cluster.url(), TOKEN))
        yield Node(cluster, client, await stack.enter_async_context(ClientSession()))


@pytest_asyncio.fixture(loop_scope="module", params=["plain", "versioned"])
async def scene(node, request):
    return await node.scene(is_versioned=request.param == "versioned")


@pytest.mark.everyday
async def test_only_an_admin_of_that_bucket_reaches_it(node, scene):
    bucket = scene.bucket
    admin = await node.user({bucket: ["admin"]})
    assert await node.reached(admin, scene) == EVERYTHING
    for grants, rights in (
        ({bucket: ["read", "write", "purge"], "other": ["admin"]}, ()),
        ({f"{bucket}/open/": ["read", "write"]}, ("inspect",)),
    ):
        assert await node.reached(await node.user(grants, rights=rights), scene) == set()


async def test_sessions_and_service_accounts_reach_it_only_within_their_policies(node):
    scene = await node.scene()
    admin = await node.user({scene.bucket: ["admin"]})
    reading = document(statement("Allow", ["s3:Get*", "s3:List*"], "*"))
    for policy, expected in ("", EVERYTHING), (reading, set()):
        terms = Terms(expires_unix_ms=node.services.clock.wall_ms() + 900_000, policy=policy)
        key, secret, _ = node.services.sessions.issue([await node.services.access_keys.show(admin.key_id)], terms)
        account = await node.client.make_account(NewAccount(parent=admin.key_id, policy=policy))
        for token in f"{key.session.id}.{secret}.{key.token}", f"{account.key.id}.{account.secret}":
            assert await node.reached(User("", "", token), scene) == expected


async def test_public_access_never_reaches_it(node, scene):
    bucket = scene.bucket
    everything = [statement("Allow", "s3:*", resource) for resource in (bucket, f"{bucket}/*")]
    stranger = await node.user({})
    await node.client.allow_key("anonymous", KeyGrant(("read", "write"), bucket))
    await node.set_policy(bucket, *everything)
    assert await node.reached(VISITOR, scene) | await node.reached(stranger, scene) == set()
    await node.set_policy(bucket, *everything, principal={"AWS": stranger.key_id})
    assert await node.reached(stranger, scene) == EVERYTHING


async def test_a_link_of_an_operator_does_not_reach_it(node):
    scene = await node.scene()
    operator = await node.user({scene.bucket: ["admin"]}, rights=["operate"])

    async def status(query):
        target = f"/v1/files/{scene.bucket}/open/a"
        link = sign_url(operator.key_id, operator.secret, "GET", target, int(time.time()) + 600, query)
        async with node.http.get(URL(node.url + link, encoded=True)) as response:
            return response.status

    await node.client.put(scene.bucket, "open/a", b"current")
    by_id = {"version_id": scene.ids["open/a"]}
    queries = {}, {"at": scene.then}, by_id, by_id | {"trash": "true"}
    assert [await status(query) for query in queries] == [200, 409, 404, 403]


@pytest.mark.parametrize("action", ["s3:GetObject", "s3:GetObjectVersion"])
async def test_a_deny_of_reading_holds_for_an_admin(node, scene, action):
    bucket = scene.bucket
    for deny, expected in (
        (statement("Deny", action, f"{bucket}/*", **IS_SECRET), EVERYTHING - {"listed metadata"}),
        (statement("Deny", action, f"{bucket}/secret/*", IpAddress={"aws:SourceIp": "127.0.0.1"}), EVERYTHING),
    ):
        user = await node.user({bucket: ["admin"]}, deny)
        assert await node.reached(user, scene, "secret/a") == NAMES
        assert await node.reached(user, scene) == expected
    async with node.client_of(user) as client:
        report = await client.restore(bucket, at=scene.then)
    assert (report.counts["failed"], list(await current(node.client, bucket))) == (1, ["open/a"])


@pytest.mark.parametrize("end", ["deleted", "versioned"])
async def test_a_deny_by_a_tag_holds_for_the_time_before_the_object_was_tagged(node, end):
    bucket = await node.bucket()
    await node.client.put(bucket, "secret/a", b"other")
    earlier = await moment()
    await node.fill(bucket)
    then = await moment()
    await node.tag(bucket)
    scene = Scene(bucket, then, await node.newest_in_trash(bucket))
    user = await node.user({bucket: ["admin"]})
    await node.set_policy(bucket, statement("Deny", "s3:GetObject*", f"{bucket}/*", **IS_SECRET))
    for _ in "current", end:
        assert await node.reached(user, scene, "secret/a") <= NAMES
        assert await node.reached(user, scene) >= CONTENTS | {"archive", "restored"}
        assert await node.ask(user, "GET", f"files/{bucket}/secret/a", params={"at": earlier}) == (200, b"other")
        if end == "versioned":
            await node.client.set_versioning(bucket, "enabled")
        await node.client.delete_many(bucket, PATHS)


@pytest.mark.parametrize("action", ["s3:ListBucket", "s3:ListBucketVersions"])
async def test_a_deny_of_listing_holds_for_an_admin(node, scene, action):
    user = await node.user({scene.bucket: ["admin"]}, on_path("Deny", action, scene.bucket, "secret/*"))
    assert await node.reached(user, scene, "secret/a") == CONTENTS
    assert await node.reached(user, scene) == EVERYTHING


async def test_a_deny_of_writing_or_deleting_holds_for_an_admin(node):
    bucket, then, _ = await node.scene()
    await node.client.put(bucket, "secret/new", b"")
    deny = statement("Deny", ["s3:PutObject", "s3:DeleteObject"], f"{bucket}/secret/*")
    async with node.client_of(await node.user({bucket: ["admin"]}, deny)) as client:
        for is_dry_run in True, False:
            assert (await client.restore(bucket, at=then, dry_run=is_dry_run)).counts["failed"] == 2
    assert list(await current(node.client, bucket)) == ["open/a", "secret/new"]


async def test_only_an_operator_with_admin_reaches_a_deleted_bucket(node):
    scene = await node.scene()
    bucket = scene.bucket
    await node.client.delete_bucket(bucket)
    (gone,) = [one async for one in node.client.deleted_buckets(bucket)]
    admin = await node.user({"*": ["admin"]})
    for _ in "free", "taken":
        assert await node.reached(admin, scene) == set()
        assert (await node.ask(admin, "GET", f"buckets/{bucket}/trash", params={"bucket_id": gone.id}))[0] == 403
        assert await node.reached(OPERATOR, scene) >= {"listed", "read", "archive", "restored"}
        await node.client.make_bucket(bucket)
    operator = await node.user({"*": ["read", "write", "create"]}, rights=["operate"])
    assert await node.reached(operator, scene) == set()


async def test_the_denies_of_a_deleted_bucket_hold(node):
    scene = await node.scene()
    bucket = scene.bucket
    operator = await node.user({"*": ["admin"]}, rights=["operate"])
    version = {
        "StringEquals": {"s3:VersionId": "null"},
        "DateGreaterThan": {"aws:CurrentTime": "2020-01-01T00:00:00Z"},
    }
    for deny, refused in (
        (statement("Deny", "s3:GetObject", f"{bucket}/*", **IS_SECRET), CONTENTS | {"archive", "restored"}),
        (statement("Deny", "s3:GetObjectVersion", f"{bucket}/secret/*", **version), CONTENTS | {"archive", "restored"}),
        (on_path("Deny", "s3:PutObject", bucket, "secret/*"), {"restored"}),
        (on_path("Deny", "s3:ListBucket", bucket, "secret/*"), NAMES | {"archive"}),
        (on_path("Deny", "s3:ListBucketVersions", bucket, "secret/*"), NAMES | {"archive"}),
    ):
        await node.set_policy(bucket, deny)
        await node.client.delete_bucket(bucket)
        assert await node.reached(operator, scene, "secret/a") == EVERYTHING - {"listed metadata"} - refused
        assert await node.reached(operator, scene) == EVERYTHING - {"listed metadata"}
        assert (await node.ask(OPERATOR, "POST", f"restores/{bucket}", json={"at": scene.then, "path": "x"}))[0] == 200


async def test_versions_serve_a_key_without_admin_but_do_not_tell_who_wrote(node):
    bucket = await node.bucket(is_versioned=True)
    writer = await node.user({bucket: ["read", "write"]})
    async with node.client_of(writer) as client:
        await client.put(bucket, "a", b"old")
        then = await moment()
        await client.delete(bucket, "a")
        assert [one.ended.key async for one in client.list(bucket, deleted=True)] == [""]
        assert [one.ended.key async for one in node.client.list(bucket, deleted=True)] == [writer.key_id]
        assert await code_of(client.restore(bucket, at=then, by_key=writer.key_id)) == "forbidden"
        assert (await client.restore(bucket, deleted_only=True)).is_complete
        await client.put(bucket, "a", b"new")
        assert (await client.restore(bucket, at=then)).is_complete
        assert await current(client, bucket) == {"a": b"old"}


async def test_a_private_object_returns_private_in_a_public_bucket(node):
    client, bucket = node.client, await node.bucket()
    await client.allow_key("anonymous", KeyGrant(("read",), bucket))
    await client.set_acl_mode(bucket, "private-only")
    paths = "public", "closed", "deleted", "opened"
    for path in paths:
        await client.put(bucket, path, b"contents")
        await client.set_file_acl(bucket, path, "" if path in ("public", "closed") else "private")
    then = await moment()
    await client.delete_many(bucket, ["public", "deleted"])
    await client.set_file_acl(bucket, "opened", "")
    await client.set_file_acl(bucket, "closed", "private")
    assert (await client.restore(bucket, at=then)).counts["restored"] == 3
    assert [(await node.ask(VISITOR, "HEAD", f"files/{bucket}/{path}"))[0] for path in paths] == [200, 401, 401, 401]
