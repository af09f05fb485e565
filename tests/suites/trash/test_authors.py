"""Every write records its key, whichever API it came through, so that `restore --by-key` undoes exactly that key."""

import asyncio

import pytest
from aiohttp import ClientSession
from yarl import URL

from dynafs.api.keys import UrlToSign
from dynafs.api.teams import NewAccount
from dynafs.client import DynafsClient
from dynafs.core.access.session import Terms
from tests.support.contract.deployment import KINDS
from tests.support.contract.sessions import issued
from tests.support.contract.write_requests import ALL, Attempt, native
from tests.support.history import current, moment
from tests.support.s3.servers import TOKEN

pytestmark = pytest.mark.asyncio(loop_scope="module")
WRITER = {"*": ["read", "write"]}


async def changes_by(client, bucket, key_id, at):
    """Return {path: action} of the preview of an undo by key."""
    found = {}
    await client.restore(
        bucket,
        at=at,
        by_key=key_id,
        dry_run=True,
        on_progress=lambda page: found.update({one.path: one.action for one in page.changes}),
    )
    return found


@pytest.mark.parametrize("kind", [*KINDS, "versioned"])
async def test_every_way_to_write_or_delete_is_undone_for_its_key_alone(deployment, kind):
    admin = deployment.admin.client
    bucket = await (deployment.versioned_bucket() if kind == "versioned" else deployment.bucket(kind))
    sources = await deployment.bucket()
    one, other = await deployment.user(WRITER), await deployment.user(WRITER)

    async def by_link(user, path):
        link = await user.client.sign_url(UrlToSign(bucket=bucket, path=path, method="PUT"))
        async with ClientSession() as anyone:
            await native(anyone.put(URL(deployment.url + link.url, encoded=True), data=b"new"))

    ways = {
        "delete": lambda user, path: user.client.delete(bucket, path),
        "delete_many": lambda user, path: user.client.delete_many(bucket, [path]),
        "s3_delete": lambda user, path: user.s3.delete_object(Bucket=bucket, Key=path),
        "s3_deletes": lambda user, path: user.s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": path}]}),
        "move": lambda user, path: user.client.move(bucket, path, sources, path),
    }
    if kind != "keep-both":  # where a write without a context adds a sibling
        ways["link"] = by_link
        for write in ALL[:-1] if kind == "versioned" else ALL:  # there, tags change without a new version
            ways[write.__name__] = lambda user, path, write=write: write(
                Attempt(deployment, user, sources, bucket, path, b"new", {})
            )
    paths = {user.key_id: [f"{user.key_id}/{way}" for way in ways] for user in (one, other)}
    for path in paths[one.key_id] + paths[other.key_id]:
        await admin.put(bucket, path, b"old")
    then = await moment()
    for way, change in ways.items():
        for user in one, other:
            await change(user, f"{user.key_id}/{way}")

    for key_id, own in paths.items():
        assert await changes_by(admin, bucket, key_id, then) == dict.fromkeys(own, "restored")
    damaged = await current(admin, bucket)
    assert (await admin.restore(bucket, at=then, by_key=one.key_id)).is_complete
    assert await current(admin, bucket) == damaged | dict.fromkeys(paths[one.key_id], b"old")


async def test_a_key_includes_its_accounts_and_sessions_and_a_role_its_users(deployment):
    admin, bucket = deployment.admin.client, await deployment.bucket()
    user, role = await deployment.user(WRITER), await deployment.user(WRITER)
    account = await admin.make_account(NewAccount(parent=user.key_id))
    services = deployment.cluster.nodes["n1"].services
    terms = Terms(expires_unix_ms=services.clock.wall_ms() + 900_000, subject="idp:ann")
    visitor, secret, _ = services.sessions.issue([await services.access_keys.show(role.key_id)], terms)
    tokens = {
        "own": user.token,
        "account": f"{account.key.id}.{account.secret}",
        "session": (await issued(deployment, user)).token,
        "visitor": f"{visitor.session.id}.{secret}.{visitor.token}",
        "operator": TOKEN,
    }
    then = await moment()
    # One connection carries them all, twice, so that the second round takes the fast path.
    async with ClientSession(deployment.url) as http:
        for path, token in [*tokens.items()] * 2:
            await native(
                http.put(f"/v1/files/{bucket}/{path}", data=b"x", headers={"Authorization": f"Bearer {token}"})
            )
    await admin.revoke_key(user.key_id)

    for key_id, paths in {
        user.key_id: {"own", "account", "session"},
        account.key.id: {"account"},
        role.key_id: {"visitor"},
        "sso:idp:ann": {"visitor"},
        "token": {"operator"},
    }.items():
        assert await changes_by(admin, bucket, key_id, then) == dict.fromkeys(paths, "deleted")


@pytest.mark.asyncio(loop_scope="function")
async def test_concurrent_writes_keep_their_authors_at_a_node_without_a_replica(make_cluster):
    cluster = make_cluster(count=3, n=1, r=1, w=1)
    await cluster.start()
    async with DynafsClient(cluster.url()) as admin:
        await admin.make_bucket("plain")
        await admin.make_bucket("versioned")
        await admin.set_versioning("versioned", "enabled")
        keys = [await admin.make_key(name, grants=WRITER) for name in ("one", "other")]
        names = [(bucket, f"{key.key.id}/{i}") for bucket in ("plain", "versioned") for key in keys for i in range(18)]
        etag = (await asyncio.gather(*(admin.put(*name, b"old") for name in names)))[0].etag
        then = await moment()

        async def damage(key):
            async with DynafsClient(cluster.url(), f"{key.key.id}.{key.secret}", is_ring_aware=False) as client:
                for bucket in "plain", "versioned":
                    own = [f"{key.key.id}/{i}" for i in range(18)]
                    await asyncio.gather(
                        *(client.put(bucket, path, b"new") for path in own[:6]),
                        *(client.put(bucket, path, b"new", if_match=etag) for path in own[6:12]),
                        client.delete_many(bucket, own[12:]),
                    )

        await asyncio.gather(*map(damage, keys))
        for bucket in "plain", "versioned":
            for key in keys:
                own = {f"{key.key.id}/{i}": "restored" for i in range(18)}
                assert await changes_by(admin, bucket, key.key.id, then) == own


@pytest.mark.parametrize("way", ["overwrites, then removes the old version", "removes all", "removes the newest"])
async def test_removed_versions_are_undone_for_the_key_that_removed_them(deployment, way):
    admin, bucket = deployment.admin.client, await deployment.versioned_bucket()
    users = [await deployment.user({bucket: ["read", "write", "purge"]}) for _ in range(2)]
    ids = {
        user.key_id: [(await admin.put(bucket, user.key_id, data)).version_id for data in (b"older", b"old")]
        for user in users
    }
    then = await moment()
    for user in users:
        if way.startswith("overwrites"):
            await user.client.put(bucket, user.key_id, b"new")
        removed = ids[user.key_id][way == "removes the newest" :]
        objects = [{"Key": user.key_id, "VersionId": one} for one in removed]
        assert "Errors" not in await user.s3.delete_objects(Bucket=bucket, Delete={"Objects": objects})
    damaged, key_id = await current(admin, bucket), users[0].key_id
    assert (await admin.restore(bucket, at=then, by_key=key_id)).is_complete
    assert await current(admin, bucket) == damaged | {key_id: b"old"}
