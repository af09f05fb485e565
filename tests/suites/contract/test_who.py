"""`dynafs who` on real nodes: its table, who may ask, and the last use of keys."""

import json
import re

import pytest
from aiohttp import ClientSession

from dynafs.api.keys import KeyGrant
from dynafs.api.spec import BucketSpec, GroupSpec, KeySpec, PolicySpec, Spec
from dynafs.client import DynafsClient
from dynafs.errors import ServerRefused
from tests.support.cli.in_process import dynafs
from tests.support.contract.deployment import deploy
from tests.support.local_cluster import LocalCluster
from tests.support.policy_documents import document, key_document, statement

pytestmark = pytest.mark.asyncio(loop_scope="module")

SECRET = "the-secret-of-all-users"


@pytest.mark.everyday
async def test_the_table_names_everyone_and_each_way(deployment):
    admin = deployment.admin
    office = {"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}
    policy = document(
        statement(resource="team/press/*", Sid="Press", Condition=office),
        statement("Deny", resource="team/ann/diary/*", Principal={"AWS": "bob"}),
    )
    keys = {
        "ann": KeySpec(secret=SECRET, name="Ann's laptop", grants={"team/ann/": ("get", "write")}),
        "ann-ci": KeySpec(secret=SECRET, parent="ann", policy=key_document(statement(resource="team/*"))),
        "bob": KeySpec(secret=SECRET),
        "off": KeySpec(secret=SECRET, grants={"team": ("read",)}, disabled=True),
        "elsewhere": KeySpec(secret=SECRET, grants={"teams": ("read",)}),
    }
    policies = {"reads": PolicySpec(policy=key_document(statement(resource="team/*")))}
    groups = {"staff": GroupSpec(members=("bob",), policies=("reads",))}
    await admin.client.apply_spec(Spec({"team": BucketSpec(policy=policy)}, keys, policies=policies, groups=groups))
    await admin.client.put("team", "ann/a.txt", b"a")

    async def who(*words):
        code, out, err = await dynafs("who", *words, "--token", admin.token, url=deployment.url)
        assert code == 0, err
        return out

    lines = [re.sub(r" +(not since )?\d{4}-\S+ \S+ +| {2,}", " | ", line) for line in (await who("team")).splitlines()]
    assert [line for line in lines if not line.endswith(("grant on *", "operate"))] == [
        "team/ has public access; keys can also do what everyone can",
        "who | last used | can",
        "everyone | read only in team/press/ by Statement[0] ('Press') of the bucket's policy; depends on aws:sourceip",
        "token | read, read-old, list, write, delete, purge, manage by the setting http.token",
        "ann (Ann's laptop) | read, write, delete only in team/ann/ by the grant on team/ann/",
        "ann-ci (account of ann) | read only in team/ann/ by the grant on team/ann/",
        (
            "bob | read by Statement[0] of the policy reads of the group staff; "
            "except what Statement[1] of the bucket's policy denies"
        ),
    ]
    assert (await who("team/ann")).startswith("team/ann/ is private")
    assert "bob" not in await who("team/ann/diary/")
    assert "end the name with a slash" in await who("team/new")
    [bob] = [one for one in json.loads(await who("team/ann/a.txt", "--json"))["accessors"] if one["id"] == "bob"]
    assert [(one["source"], one["policy"], one["group"]) for one in bob["ways"]] == [("named_policy", "reads", "staff")]


async def test_only_operators_may_ask(deployment):
    bucket = await deployment.bucket()
    for rights, status in ((("inspect",), 403), (("operate",), 404)):
        user = await deployment.user({"*": ["admin"]}, rights)
        with pytest.raises(ServerRefused) as refusal:
            await user.client.who(bucket if status == 403 else "missing")
        assert refusal.value.status == status
    with pytest.raises(ServerRefused, match="path"):
        await user.client.who(bucket, "a" * 2000)


async def test_a_bucket_acl_is_named_as_such_until_a_block_suspends_it(deployment):
    bucket, admin = await deployment.bucket(), deployment.admin
    await admin.s3.put_bucket_acl(Bucket=bucket, ACL="public-read")
    [way] = (await admin.client.who(bucket)).accessors[0].ways
    assert (way.source, way.actions) == ("bucket_acl", ("s3:GetObject", "s3:ListBucket", "s3:ListBucketVersions"))
    await admin.s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"IgnorePublicAcls": True})
    assert "public" not in [one.kind for one in (await admin.client.who(bucket)).accessors]


async def test_uses_at_other_nodes_count_and_so_do_public_downloads(tmp_path):
    async with deploy(tmp_path) as nodes, ClientSession(nodes.cluster.url("n2")) as other:
        bucket, client = await nodes.bucket(), nodes.admin.client
        user = await nodes.user({bucket: ["read"]})
        await client.put(bucket, "open/a", b"a")
        await client.allow_key("anonymous", KeyGrant(("get",), f"{bucket}/open/"))

        async def used():
            found = (await client.who(bucket)).accessors
            return {one.id for one in found if one.last_used_unix_ms} - {nodes.admin.key_id}

        for path in ("/", "/healthz", f"/v1/files/{bucket}/closed"):
            await other.get(path)
        assert await used() == set()
        assert (await other.get(f"/v1/files/{bucket}/open/a")).status == 200
        assert await used() == {"anonymous"}
        await other.get(f"/v1/files/{bucket}/open/a", headers={"Authorization": f"Bearer {user.token}"})
        assert await used() == {"anonymous", user.key_id}
        await nodes.cluster.stop("n2")
        assert "n2, which did not answer" in (await client.who(bucket)).notes[0]


async def test_a_link_is_listed_while_it_admits_visitors_whose_visits_are_its_own_uses(deployment):
    bucket, client = await deployment.bucket(), deployment.admin.client
    user = await deployment.user({bucket: ["get", "list"]})
    await client.put(bucket, "out/a", b"a")
    link = await user.client.create_link(bucket, "out/")
    path, _, secret = link.url.partition("#")

    async def visit():
        async with ClientSession(deployment.url, headers={"Authorization": f"Bearer {secret}"}) as visitor:
            status = (await visitor.get(f"{path}/list")).status
        return status, {one.id: one for one in (await client.who(bucket)).accessors}

    before = {one.id: one for one in (await client.who(bucket)).accessors}
    assert not before[link.id].last_used_unix_ms
    status, after = await visit()
    assert (status, after[link.id].kind, after[link.id].parent) == (200, "link", user.key_id)
    assert after[link.id].last_used_unix_ms
    assert after[user.key_id] == before[user.key_id]
    await client.deny_key(user.key_id, KeyGrant(("list",), bucket))
    status, after = await visit()
    assert (status, link.id in after) == (401, False)


async def test_a_node_without_a_token_is_open_to_everyone(tmp_path):
    cluster = LocalCluster(tmp_path, 1, 1, 1, 1)
    await cluster.launch("n1")
    try:
        async with DynafsClient(cluster.url()) as client:
            await client.put("open", "a", b"a")
            [everyone] = (await client.who("open")).accessors
            assert (everyone.kind, everyone.ways[0].by) == ("public", "this node having no http.token")
    finally:
        await cluster.stop()
