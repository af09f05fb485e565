"""`dynafs public`: what it lists is what requests without a key can do, and after `close` they can do nothing."""

import asyncio
import json
import shlex
import time

import pytest
from aiohttp import ClientSession

from dynafs.api.keys import KeyGrant
from dynafs.client import DynafsClient
from dynafs.core.access.policy.document import POLICY_SIZE_BYTES_MAX
from dynafs.errors import Overloaded, ServerRefused
from dynafs.objects.catalog.access_keys import LIFETIME_S
from tests.support.cli.in_process import dynafs
from tests.support.contract.deployment import deploy
from tests.support.policy_documents import ARN, document, statement

FILE = "dir/f"
READ = ["s3:GetObject", "s3:ListBucket"]
BLOCK = dict.fromkeys(("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"), True)


def everywhere(**changes):
    return statement(**{"action": READ, "Resource": "*", **changes})


#: {bucket: a statement that admits requests without a key}
OPEN = {
    "star": everywhere(action="s3:*"),
    "listed": everywhere(Principal={"AWS": ["alice", "*"]}),
    "folder": statement(resource="folder/dir/*"),
    "address": everywhere(Condition={"IpAddress": {"aws:SourceIp": "127.0.0.1/32"}}),
    "not-action": everywhere(Action=None, NotAction="s3:DeleteObject"),
    "not-resource": everywhere(Resource=None, NotResource=f"{ARN}not-resource/${{aws:username}}/*"),
    "not-alice": everywhere(Condition={"StringNotEquals": {"aws:username": "alice"}}),
    "both-types": everywhere(Condition={"StringEquals": {"aws:PrincipalType": ["Anonymous", "User"]}}),
    "visitors": everywhere(Condition={"StringEquals": {"aws:PrincipalType": "Anonymous"}}),
    "by-id": everywhere(Condition={"StringEquals": {"aws:userid": "anonymous"}}),
    # Lists no file without a key, but describes the bucket.
    "home-lists": everywhere(action="s3:ListBucket", Condition={"StringLike": {"s3:prefix": "${aws:username}/*"}}),
}
NOT_READ_BY_KEYS = {"visitors", "by-id", "home-lists"}
#: {bucket: a statement that does not}
PRIVATE = {
    "named": everywhere(Principal={"AWS": "alice"}),
    "with-name": everywhere(Condition={"Null": {"aws:username": "false"}}),
    "homes": statement(resource="homes/${aws:username}/*"),
    "reserved": everywhere(action="s3:PutBucketPolicy"),
    "denial": everywhere(effect="Deny", Principal=None, NotPrincipal={"AWS": "alice"}, action="s3:DeleteObject"),
}


@pytest.fixture
async def site(tmp_path):
    async with deploy(tmp_path, 1) as running:
        yield running


async def run(site, *arguments, code=0, user=None, data=None):
    found, out, err = await dynafs(*arguments, "--token", (user or site.admin).token, url=site.url, data=data)
    assert found == code, out + err
    return json.loads(out) if "--json" in arguments else out + err


async def make(site, bucket, *statements, acl=None):
    await site.admin.client.put(bucket, FILE, b"x")
    if statements:
        await site.admin.client.set_bucket_policy(bucket, document(*statements))
    if acl:
        await site.admin.s3.put_bucket_acl(Bucket=bucket, ACL=acl)


async def grant(site, scope, *rights):
    await site.admin.client.allow_key("anonymous", KeyGrant(rights, scope))


async def served(site, bucket):
    """Return the requests without a key that a bucket serves."""
    native, s3, file = f"{site.url}/v1", f"{site.s3_url}/{bucket}", f"{bucket}/{FILE}"
    requests = [
        *((method, url) for method in ("GET", "HEAD", "PUT") for url in (f"{native}/files/{file}", f"{s3}/{FILE}")),
        *(("GET", f"{native}/{kind}/{bucket}?prefix=dir/") for kind in ("files", "versions", "archives")),
        *(("GET", f"{s3}?{query}") for query in ("prefix=dir/", "list-type=2", "versions", "uploads", "location")),
        ("GET", f"{native}/metadata/{file}"),
        ("GET", f"{native}/buckets/{bucket}"),
        ("GET", f"{s3}/{FILE}?tagging"),
        ("POST", f"{s3}/{FILE}?uploads"),
        ("DELETE", f"{s3}/dir/other"),
        ("DELETE", f"{native}/files/{bucket}/dir/o"),
    ]
    found = []
    for method, url in requests:
        # On a new connection, so that each request is offered to the fast path.
        async with (
            ClientSession() as visitor,
            visitor.request(method, url, data=b"x" if method == "PUT" else None) as r,
        ):
            if r.status not in (401, 403):
                found.append((method, url))
    return found


async def reopen(site, report):
    """Run the commands that `close` has printed."""
    for words in (shlex.split(line) for line in report.splitlines() if line.startswith("  ") and "dynafs " in line):
        await run(site, *words[words.index("dynafs") + 1 :], data=words[2].encode() if "|" in words else None)


async def test_policies_are_listed_if_they_admit_visitors_and_closed_to_them_alone(site):
    for bucket, one in (OPEN | PRIVATE).items():
        await make(site, bucket, one)
    before = {bucket: await served(site, bucket) for bucket in OPEN | PRIVATE}
    assert {bucket for bucket in before if before[bucket]} == set(OPEN)
    entries = {one["bucket"]: one for one in (await run(site, "public", "list", "--json"))["entries"]}
    assert {bucket: json.loads(one["statement"]) for bucket, one in entries.items()} == OPEN
    assert (entries["folder"]["places"], entries["folder"]["rights"]) == (["folder/dir/*"], ["s3:GetObject"])
    assert "aws:SourceIp" in await run(site, "public", "list", "address")
    assert {one for one in before if (await site.admin.client.bucket(one)).has_public_policy} == set(OPEN)

    report = await run(site, "public", "close")
    assert [bucket for bucket in OPEN if await served(site, bucket)] == []
    assert await run(site, "public", "list") == await run(site, "public", "close") == "nothing is public\n"
    assert not (await site.admin.client.bucket("star")).has_public_policy
    stranger = await site.user({})
    for bucket in OPEN:
        assert (await stranger.http.get(f"/v1/files/{bucket}/{FILE}")).ok == (bucket not in NOT_READ_BY_KEYS), bucket
    for bucket, one in PRIVATE.items():
        assert await site.admin.client.bucket_policy(bucket) == document(one)

    await reopen(site, report)
    assert {bucket: await served(site, bucket) for bucket in before} == before


async def test_acls_and_grants_are_listed_and_withdrawn(site):
    await make(site, "by-acl", acl="public-read-write")
    buckets = "by-acl", "granted", "folder", "logs-1", "logs-2"
    for bucket in (*buckets[1:], "private"):
        await make(site, bucket)
    for scope, right in ("granted", "admin"), ("folder/dir", "get"), ("logs-*", "list"), ("later/it's", "read"):
        await grant(site, scope, right)
    before = [await served(site, bucket) for bucket in buckets]
    assert all(before)
    entries = (await run(site, "public", "list", "--json"))["entries"]
    assert [(one["bucket"], *one["places"], ",".join(one["rights"]), one["source"]) for one in entries] == [
        ("by-acl", "by-acl", "read,write", "acl"),
        ("folder", "folder/dir/", "get", "grant"),
        ("granted", "granted", "admin", "grant"),
        ("later", "later/it's/", "read", "grant"),
        ("logs-*", "logs-*", "list", "grant"),
        ("logs-1", "logs-*", "list", "grant"),
        ("logs-2", "logs-*", "list", "grant"),
    ]
    assert (await run(site, "public", "close", "--dry-run", "--json"))["withdrawn"] == entries
    assert [await served(site, bucket) for bucket in buckets] == before

    report = await run(site, "public", "close")
    assert "also for keys" in report
    assert not any([await served(site, bucket) for bucket in buckets])
    await reopen(site, report)
    assert (await run(site, "public", "list", "--json"))["entries"] == entries


async def test_denials_and_statements_for_keys_stay(site):
    kept = [statement("Deny", resource="demo/secret"), everywhere(Principal={"AWS": "alice"}, Sid="Größe")]
    await make(site, "demo", *kept, everywhere())
    await site.admin.client.put("demo", "secret", b"x")
    assert "Deny" in await run(site, "public", "list")
    former = await site.admin.client.bucket_policy("demo")
    assert "would" in await run(site, "public", "close", "--dry-run")
    assert (await run(site, "public", "close", "--json"))["former_policies"] == {"demo": former}
    assert json.loads(await site.admin.client.bucket_policy("demo"))["Statement"][:2] == kept
    assert (await site.admin.http.get("/v1/files/demo/secret")).status == 403


async def test_suspended_access_is_marked_and_does_not_return(site):
    await make(site, "blocked", everywhere(), acl="public-read")
    await make(site, "address", OPEN["address"])
    for bucket in ("blocked", "address"):
        await site.admin.s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration=BLOCK)
    await make(site, "expired", acl="public-read")
    await site.admin.client.expire_key("anonymous", 1)
    entries = (await site.admin.client.public_access()).entries
    assert [(one.bucket, one.source, one.suspended_by) for one in entries] == [
        ("address", "policy", ""),
        ("blocked", "acl", "IgnorePublicAcls"),
        ("blocked", "policy", "RestrictPublicBuckets"),
        ("expired", "acl", "expiry"),
    ]
    assert [bool(await served(site, bucket)) for bucket in ("address", "blocked", "expired")] == [True, False, False]
    assert "put-bucket-acl --bucket blocked --acl public-read\n" in await run(site, "public", "close")
    await site.admin.client.expire_key("anonymous", 0)
    await site.admin.s3.delete_public_access_block(Bucket="blocked")
    assert not any([await served(site, bucket) for bucket in ("address", "blocked", "expired")])


async def test_policy_without_room_for_the_condition_loses_its_public_statements(site):
    denial = statement("Deny", resource="demo/secret")
    size_bytes = len(json.dumps(json.loads(document(denial, everywhere(Sid=""))), separators=(",", ":")))
    full = json.loads(document(denial, everywhere(Sid="x" * (POLICY_SIZE_BYTES_MAX - size_bytes))))
    await make(site, "demo")
    await site.admin.client.set_bucket_policy("demo", full)
    closed = await site.admin.client.close_public_access()
    assert ([one.statement_index for one in closed.withdrawn], closed.narrowed) == ([1], [])
    assert json.loads(await site.admin.client.bucket_policy("demo"))["Statement"] == [denial]


async def test_one_bucket_is_closed_by_its_admin(site):
    for bucket in ("mine", "mine-too"):
        await make(site, bucket, everywhere(), acl="public-read")
    await grant(site, "mine/dir", "write")
    admin, writer = await site.user({"mine": ["admin"]}), await site.user({"*": ["read", "write"]}, ("inspect",))
    for user, *words in (writer, "close", "mine"), (writer, "list"), (admin, "close"), (admin, "close", "mine-too"):
        await run(site, "public", *words, user=user, code=1)
    await run(site, "public", "close", "", code=2)
    assert "missing" in await run(site, "public", "close", "missing", code=1)

    await grant(site, "mi*", "get")
    before = await run(site, "public", "list")
    assert "dynafs key deny anonymous 'mi*' get" in await run(site, "public", "close", "mine", user=admin, code=1)
    assert await run(site, "public", "list") == before
    await run(site, "key", "deny", "anonymous", "mi*", "get", code=1)  # other grants still give it
    await run(site, "public", "close", "mine", user=admin)
    assert [bool(await served(site, bucket)) for bucket in ("mine", "mine-too")] == [False, True]
    logged = [one for one in await site.audit_lines("mine") if one["path"].endswith("/close")][-1]
    assert logged["details"]["former_policies"] == {"mine": document(everywhere())}


async def test_every_page_is_listed_and_closed_and_a_failure_loses_no_report(site, monkeypatch):
    monkeypatch.setattr("dynafs.objects.gateway.files.PAGE_BUCKETS", 2)
    buckets = [f"bucket-{number}" for number in range(7)]
    for bucket in buckets:
        await make(site, bucket, everywhere())
    assert [one.bucket for one in (await site.admin.client.public_access()).entries] == buckets
    settings = site.cluster.nodes["n1"].services.bucket_settings
    update = settings.update

    async def failing(bucket, changes):
        if bucket == buckets[2]:
            raise Overloaded("too busy")
        return await update(bucket, changes)

    with monkeypatch.context() as patch:
        patch.setattr(settings, "update", failing)
        report = await run(site, "public", "close", code=1)
    assert [bucket for bucket in buckets if f"policy set {bucket}" in report] == buckets[:2]
    monkeypatch.setattr("dynafs.objects.gateway.public.REQUEST_S_MAX", 0)
    assert list((await site.admin.client.close_public_access()).former_policies) == buckets[2:]
    assert (await site.admin.client.public_access()).entries == []


async def test_policy_of_a_later_release_is_an_error(site):
    await make(site, "demo", everywhere())
    later = json.dumps(document(everywhere(Future="yes")))
    await site.cluster.nodes["n1"].services.bucket_settings.change("demo", "access_policy", later)
    assert "policy of bucket demo" in await run(site, "public", "list", code=2)


@pytest.mark.parametrize("words", [("show",), ("expire", "1h"), ("revoke", "--yes")], ids=lambda words: words[0])
async def test_commands_for_the_anonymous_key_warn_of_policies(site, words):
    command = "key", words[0], "anonymous", *words[1:]
    await make(site, "demo", acl="public-read")
    assert "warning" not in await run(site, *command)
    await make(site, "by-policy", everywhere(), acl="public-read")
    report = await run(site, *command)
    assert "by-policy" in report.partition("warning:")[2]
    assert "dynafs public close" in report


async def test_node_without_a_token_is_not_called_closed(cluster):
    code, out, err = await dynafs("public", "list", url=cluster.url())
    assert (code, "http.token" in err, "nothing is public" in out) == (0, True, False)
    code, _, err = await dynafs("public", "close", url=cluster.url())
    assert (code, "http.token" in err) == (1, True)


async def test_a_quorum_closes_all_nodes_in_time_and_less_is_an_error(tmp_path):
    async with deploy(tmp_path) as site, ClientSession() as visitor:
        await make(site, "by-acl", acl="public-read")
        await make(site, "by-policy", everywhere())
        urls = [site.cluster.file_url(f"{bucket}/{FILE}", "n2") for bucket in ("by-acl", "by-policy")]
        assert [(await visitor.get(url)).status for url in urls] == [200, 200]
        await site.cluster.stop("n3")
        while site.cluster.nodes["n1"].services.cluster.is_up("n3"):
            await asyncio.sleep(0.01)
        assert "n3" in await run(site, "public", "close")
        deadline_s = time.monotonic() + LIFETIME_S
        while (asked_s := time.monotonic()) and {(await visitor.get(url)).status for url in urls} != {401}:
            assert asked_s < deadline_s
            await asyncio.sleep(0.1)
        await site.cluster.stop("n2")
        async with DynafsClient(site.url, site.admin.token, is_ring_aware=False) as client:
            for call in (client.public_access, client.close_public_access):
                with pytest.raises(ServerRefused) as caught:
                    await call()
                assert caught.value.status == 503
