"""A link opens one folder to visitors, for reading or for adding, and never gives more than its maker has now."""

import asyncio
import base64
import io
import re
import zipfile
from hashlib import sha256

import msgspec
import pytest
import pytest_asyncio
from aiohttp import ClientError, ClientSession
from botocore.exceptions import ClientError as S3Refusal
from yarl import URL

from dynafs.api.keys import KeyGrant, UrlToSign
from dynafs.api.teams import AccountChange, NewAccount
from dynafs.client import DynafsClient
from dynafs.errors import ServerRefused
from tests.support.clocks import let_time_pass
from tests.support.contract.deployment import deploy
from tests.support.contract.sessions import Temporary, assume, boto, issued
from tests.support.contract.visitors import Visitor
from tests.support.policy_documents import document, key_document, statement
from tests.support.s3.servers import TOKEN
from tests.support.waiting import first, until, until_equal
from tools.bench.s3_requests import Signer

pytestmark = pytest.mark.asyncio(loop_scope="module")

DAY_S = 86_400
LARGE = bytes(range(256)) * 1200
FILES = {"top/out/a.txt": b"a", "top/out/sub/large": LARGE, "top/outer": b"beside", "private": b"above"}
BROWSER = {"Accept": "text/html,application/xhtml+xml,*/*"}


async def filled(deployment, bucket=""):
    bucket = bucket or await deployment.bucket()
    await asyncio.gather(*(deployment.admin.client.put(bucket, path, data) for path, data in FILES.items()))
    return bucket


async def visit(deployment, client, bucket, folder="top/out/", node="", **terms):
    """Make a link at n1, and return its visitor at another node."""
    link = await client.create_link(bucket, folder, **terms)
    visitor = Visitor(deployment.cluster.url(node or deployment.cluster.names[-1]), link.url)
    visitor.link = link
    return visitor


async def refusal(call):
    with pytest.raises(ServerRefused) as caught:
        await call
    return caught.value


async def stored(deployment, bucket):
    client = deployment.admin.client
    return {one.path: await client.get(bucket, one.path) async for one in client.list(bucket)}


def client_with(deployment, token):
    return DynafsClient(deployment.url, token, is_ring_aware=False)


async def test_a_visitor_reads_the_folder_and_nothing_else(deployment):
    bucket = await filled(deployment)
    visitor = await visit(deployment, deployment.admin.client, bucket, "top/out")
    assert (await visitor.names(), await visitor.names("sub/")) == (["sub/", "a.txt"], ["large"])
    assert (await visitor.get("sub/large")).body == LARGE
    assert (await visitor.get("sub/large", headers={"Range": "bytes=1-2"}))[:2] == (206, LARGE[1:3])
    with zipfile.ZipFile(io.BytesIO((await visitor.send("GET", "archive")).body)) as archive:
        assert {name: archive.read(name) for name in archive.namelist()} == {"a.txt": b"a", "sub/large": LARGE}

    for name in ("../outer", "../../private", "/private", "er"):
        reply = await visitor.get(name)
        assert (reply.status, bucket.encode() in reply.body, b"top" in reply.body) == (404, False, False)
    assert await visitor.names("../") == []
    forged = base64.urlsafe_b64encode(b"\0").decode()
    assert [one["name"] for one in (await visitor.send("GET", f"list?cursor={forged}")).json["files"]] == ["a.txt"]
    assert (await visitor.send("GET", "archive?folder=../")).status == 404
    assert (await visitor.put("new", b"x")).status == 403
    assert (await visitor.send("DELETE", "files/a.txt")).status == 405
    assert await stored(deployment, bucket) == FILES


async def test_a_long_folder_comes_in_pages_whose_cursors_name_no_folder_above(deployment, monkeypatch):
    bucket = await deployment.bucket()
    names = [f"{number:02}" for number in range(7)]
    await asyncio.gather(*(deployment.admin.client.put(bucket, f"top/out/{name}", b"") for name in ["", *names]))
    monkeypatch.setattr("dynafs.http.native.links.visits.PAGE_ROWS", 3)
    visitor = await visit(deployment, deployment.admin.client, bucket)
    assert await visitor.names() == names
    assert b"top" not in base64.urlsafe_b64decode((await visitor.send("GET", "list")).json["cursor"])


async def test_only_current_versions_are_reached(deployment):
    admin, bucket = deployment.admin.client, await deployment.versioned_bucket()
    old = await admin.put(bucket, "top/out/a", b"old")
    await admin.put(bucket, "top/out/a", b"new")
    await admin.put(bucket, "top/out/gone", b"gone")
    await admin.delete(bucket, "top/out/gone")
    visitor = await visit(deployment, admin, bucket)
    assert await visitor.names() == ["a"]
    assert (await visitor.get("gone")).status == 404
    for query in (f"version_id={old.version_id}", "at=1s"):
        assert (await visitor.send("GET", f"files/a?{query}")).body == b"new"
        for route in ("list", "archive"):
            assert (await visitor.send("GET", f"{route}?{query}")).status == 400


async def test_a_download_is_saved_kept_from_caches_and_without_metadata(deployment):
    bucket = await deployment.bucket()
    headers = {"Content-Type": "text/html", "Cache-Control": "public, max-age=999", "X-Meta-Owner": "ann"}
    await deployment.admin.http.put(f"/v1/files/{bucket}/top/out/page.html", data=b"<script>", headers=headers)
    visitor = await visit(deployment, deployment.admin.client, bucket)
    fields = (await visitor.get("page.html")).headers
    assert fields["Content-Disposition"].startswith("attachment")
    assert fields["Content-Security-Policy"].startswith("sandbox;")
    assert not [name for name in fields if name.lower().startswith(("x-meta", "x-dynafs"))]
    for path in ("files/page.html", "list", "archive"):
        assert (await visitor.send("GET", path)).headers["Cache-Control"] == "no-store"


async def test_the_secret_opens_its_own_link_alone_and_no_key_opens_a_link(deployment):
    admin, bucket = deployment.admin, await filled(deployment)
    visitor, other = [await visit(deployment, admin.client, bucket, node="n1") for _ in range(2)]
    assert await visitor.open() == 200
    for secret in (other.secret, admin.token, TOKEN):
        assert (await visitor.get("a.txt", headers={"Authorization": f"Bearer {secret}"})).status == 401

    name, secret = visitor.link.id, visitor.secret
    async with ClientSession(deployment.url) as http:
        path = f"/v1/files/{bucket}/top/out/a.txt"
        assert (await http.get(path, headers={"Cookie": f"dynafs_link={secret}"})).status == 401
        for key_id in (name, f"link:{name}"):
            assert (await http.get(path, headers={"Authorization": f"Bearer {key_id}.{secret}"})).status == 401
            assert (await http.post("/v1/session", json={"id": key_id, "secret": secret})).status in (400, 401)
            with pytest.raises(S3Refusal):
                await asyncio.to_thread(boto("s3", deployment.s3_url, key_id, secret).list_objects_v2, Bucket=bucket)
            with pytest.raises(S3Refusal):
                await assume(deployment, Temporary(key_id, secret, None))
            assert (await refusal(admin.client.key(key_id))).status in (400, 404)


async def test_a_cookie_downloads_but_adds_nothing(deployment):
    admin, bucket = deployment.admin.client, await filled(deployment)
    reader, adder = await visit(deployment, admin, bucket), await visit(deployment, admin, bucket, upload_bytes=9)
    cookie, *attributes = (await reader.send("POST", "visit")).headers["Set-Cookie"].split("; ")
    assert attributes == ["HttpOnly", "SameSite=Strict"]
    by_cookie = {"Authorization": None, "Cookie": cookie}
    assert (await reader.get("a.txt", headers=by_cookie)).body == b"a"
    as_script = by_cookie | {"Sec-Fetch-Site": "same-origin", "Sec-Fetch-Dest": "script"}
    assert (await reader.get("a.txt", headers=as_script)).status == 403
    assert (await adder.put("x", b"x", headers=by_cookie | {"Cookie": f"dynafs_link={adder.secret}"})).status == 401


async def test_a_link_is_no_key_in_lists_exports_pruning_and_minios_admin_api(deployment):
    admin, bucket = deployment.admin.client, await filled(deployment)
    keys, spec = await admin.keys(), await admin.export_spec()
    visitor = await visit(deployment, admin, bucket)
    assert [one.id for one in await admin.keys()] == [one.id for one in keys]
    assert await admin.export_spec() == spec
    async with client_with(deployment, TOKEN) as operator:
        for applied in (spec, await operator.export_spec(with_secrets=True)):
            assert not (await operator.apply_spec(applied, prune=True)).changes
    signer = Signer(deployment.admin.key_id, deployment.admin.secret)
    async with ClientSession() as http:
        for key_id, is_key in ((deployment.admin.key_id, True), (f"link%3A{visitor.link.id}", False)):
            url = f"{deployment.s3_url}/minio/admin/v3/user-info?accessKey={key_id}"
            url, headers = signer.sign("GET", url, sha256().hexdigest())
            assert (await http.get(URL(url, encoded=True), headers=headers)).status == (200 if is_key else 404)
    assert await visitor.open() == 200


async def test_an_upload_adds_a_file_and_tells_nothing_of_the_others(deployment, kind):
    bucket = await filled(deployment, await deployment.bucket(kind))
    visitor = await visit(deployment, deployment.admin.client, bucket, upload_bytes=1 << 20)
    taken, free = await visitor.put("a.txt", b"mine"), await visitor.put("b.tar.gz", LARGE)
    assert (taken[:2], [*taken.headers]) == (free[:2], [*free.headers])
    assert taken.status == 204
    for path in ("files/a.txt", "files/b.tar.gz", "files/missing", "list", "archive"):
        assert (await visitor.send("GET", path)).status == 403
    for name in ("../x", "sub/x", "..", "a\\b", "a\nb", "x" * 1010):
        assert (await visitor.put(name, b"x")).status == 400
    assert (await visitor.put("c", b"x", headers={"If-Match": "*"})).status >= 400

    found = {re.sub("-[0-9a-f]{10}", "-*", path): data for path, data in (await stored(deployment, bucket)).items()}
    plain = "top/out/b.tar.gz" if kind == "strong" else "top/out/b-*.tar.gz"
    assert found == FILES | {"top/out/a-*.txt": b"mine", plain: LARGE}


async def test_a_crowd_on_all_nodes_stays_within_the_total_and_replaces_nothing(deployment):
    bucket = await deployment.bucket()
    link = await deployment.admin.client.create_link(bucket, "in/", upload_bytes=1050)
    visitors = [Visitor(deployment.cluster.url(node), link.url) for node in deployment.cluster.names] * 6
    bodies = [bytes([number]) * 100 for number in range(len(visitors))]
    replies = await asyncio.gather(*(one.put("same", body) for one, body in zip(visitors, bodies, strict=True)))
    assert sorted(one.status for one in replies) == [204] * 10 + [403] * 8
    found = await stored(deployment, bucket)
    assert sorted(found.values()) == [body for body, one in zip(bodies, replies, strict=True) if one.status == 204]
    assert "in/same" in found
    assert (await visitors[0].put("over", b"x" * 51)).json["error"]["code"] == "link_full"
    assert {(await one.send("POST", "visit")).json["left_bytes"] for one in visitors[:3]} == {50}
    assert (await visitors[1].put("rest", b"x" * 50)).status == 204
    assert [(one.used_bytes, one.used_files) for one in await deployment.admin.client.links(bucket)] == [(1050, 11)]


async def test_empty_files_and_those_of_unknown_size_are_limited_too(deployment, monkeypatch):
    monkeypatch.setattr("dynafs.core.access.links.FILES_MAX", 2)
    visitor = await visit(deployment, deployment.admin.client, await deployment.bucket(), upload_bytes=9)
    assert (await visitor.put("chunked", b"x" * 10, chunked=True)).status == 400
    assert [(await visitor.put(name, b"")).status for name in "abc"] == [204, 204, 403]


class SlowUpload:
    """An upload of `LARGE` whose second half waits for `go_on`."""

    def __init__(self, deployment, visitor, name):
        self._admin, self._bucket, self.go_on = deployment.admin.client, visitor.link.bucket, asyncio.Event()
        self.task = asyncio.create_task(visitor.put(name, self._body(), headers={"Content-Length": str(len(LARGE))}))

    async def _body(self):
        yield LARGE[:1000]
        await self.go_on.wait()
        yield LARGE[1000:]

    async def used_bytes(self):
        return (await self._admin.links(self._bucket))[0].used_bytes


async def test_an_upload_that_breaks_off_gives_its_room_back(deployment):
    bucket = await deployment.bucket()
    visitor = await visit(deployment, deployment.admin.client, bucket, upload_bytes=len(LARGE))
    upload = SlowUpload(deployment, visitor, "a")
    await until(upload.used_bytes)
    assert (await visitor.put("b", b"x")).status == 403
    upload.task.cancel()
    await until_equal(0, upload.used_bytes)
    assert (await visitor.put("a", LARGE)).status == 204
    assert await stored(deployment, bucket) == {"top/out/a": LARGE}


async def test_two_visitors_who_send_one_name_at_once_both_succeed(deployment):
    admin, bucket = deployment.admin.client, await deployment.bucket()
    slow = await visit(deployment, admin, bucket, upload_bytes=2 * len(LARGE))
    upload = SlowUpload(deployment, slow, "a")
    await until(upload.used_bytes)
    assert (await Visitor(deployment.url, slow.link.url).put("a", b"quick")).status == 204
    upload.go_on.set()
    assert (await upload.task).status == 204
    assert list((await stored(deployment, bucket)).values()) == [LARGE, b"quick"]


async def test_a_file_that_appears_during_an_upload_is_not_replaced(deployment, monkeypatch):
    bucket = await deployment.bucket()
    visitor = await visit(deployment, deployment.admin.client, bucket, upload_bytes=len(LARGE))
    gateway, has_chosen = deployment.cluster.nodes["n3"].services.gateway, asyncio.Event()
    put = gateway.put
    monkeypatch.setattr(gateway, "put", lambda *given: has_chosen.set() or put(*given))
    upload = SlowUpload(deployment, visitor, "a")
    await has_chosen.wait()
    await deployment.admin.client.put(bucket, "top/out/a", b"the owner's")
    upload.go_on.set()
    assert (await upload.task).json["error"]["code"] == "overloaded"
    assert (await visitor.put("a", LARGE)).status == 204
    assert list((await stored(deployment, bucket)).values()) == [b"the owner's", LARGE]


@pytest.mark.parametrize("status", ["Enabled", "Suspended"])
async def test_an_upload_replaces_no_version_behind_a_delete_marker(deployment, status):
    admin, bucket = deployment.admin, await filled(deployment)
    for mode, path in (("Enabled", "top/out/a.txt"), (status, "top/outer")):
        await admin.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": mode})
        await admin.client.delete(bucket, path)
    for folder, name in (("top/out/", "a.txt"), ("top/", "outer")):
        visitor = await visit(deployment, admin.client, bucket, folder, upload_bytes=9)
        assert (await visitor.put(name, b"mine")).status == 204
    assert await admin.client.get(bucket, "top/out/a.txt", version_id="null") == b"a"
    added = {
        re.sub("-[0-9a-f]{10}", "-*", at) for at, data in (await stored(deployment, bucket)).items() if data == b"mine"
    }
    assert added == {"top/outer", "top/out/a.txt" if status == "Enabled" else "top/out/a-*.txt"}


async def test_revoking_ends_an_upload_that_is_under_way(deployment, monkeypatch):
    monkeypatch.setattr("dynafs.http.access.permit.RECHECK_S", 0)
    admin, bucket = deployment.admin.client, await deployment.bucket()
    visitor = await visit(deployment, admin, bucket, upload_bytes=len(LARGE))
    upload = SlowUpload(deployment, visitor, "a")
    await until(upload.used_bytes)
    await admin.revoke_link(visitor.link.id)
    upload.go_on.set()
    (ended,) = await asyncio.gather(upload.task, return_exceptions=True)
    assert isinstance(ended, ClientError) or ended.status == 401
    assert (await stored(deployment, bucket), await admin.links(bucket)) == ({}, [])


async def test_a_link_takes_the_permissions_that_it_gives_and_admin_beyond_a_week(deployment):
    bucket = await filled(deployment)
    reader = (await deployment.user({f"{bucket}/top/out/": ["read"]})).client
    writer = (await deployment.user({bucket: ["write"]})).client
    getter = (await deployment.user({bucket: ["get"]})).client
    owner = (await deployment.user({bucket: ["admin"]})).client
    await reader.create_link(bucket, "top/out/sub/", lasts_s=7 * DAY_S)
    await writer.create_link(bucket, "new/", upload_bytes=1)
    await owner.create_link(bucket, lasts_s=400 * DAY_S)
    for call in (
        reader.create_link(bucket, "top/"),
        reader.create_link(bucket, "top/out/", upload_bytes=1),
        reader.create_link(bucket, "top/out/", lasts_s=7 * DAY_S + 1),
        writer.create_link(bucket, "top/out/"),
        getter.create_link(bucket, "top/out/"),
    ):
        assert (await refusal(call)).status == 403
    assert "folder not found" in (await refusal(owner.create_link(bucket, "top/ou/"))).message
    await deployment.admin.s3.put_bucket_acl(Bucket=bucket, ACL="public-read")
    async with client_with(deployment, "") as nobody:
        assert (await refusal(nobody.create_link(bucket, "top/"))).status == 401


@pytest.mark.parametrize(("network", "is_told"), [("127.0.0.0/8", True), ("192.0.2.0/24", False)])
async def test_only_a_maker_who_may_list_from_where_she_is_learns_that_a_folder_is_missing(
    deployment, network, is_told
):
    bucket = await filled(deployment)
    maker = await deployment.user({bucket: ["read"]})
    outside = statement("Deny", "s3:ListBucket", bucket, Condition={"NotIpAddress": {"aws:SourceIp": network}})
    await deployment.admin.client.set_bucket_policy(bucket, document(outside))
    await maker.client.create_link(bucket, "top/")
    (answer,) = await asyncio.gather(maker.client.create_link(bucket, "missing/"), return_exceptions=True)
    assert ("folder not found" in str(answer)) == is_told


@pytest.mark.parametrize("way", ["revoked", "made again", "disabled", "expired", "new secret", "denied"])
async def test_a_link_ends_with_its_makers_key_or_permissions(deployment, way):
    admin, bucket = deployment.admin.client, await filled(deployment)
    maker, other = [await deployment.user({bucket: ["read", "write"]}) for _ in range(2)]
    visitors = [await visit(deployment, one.client, bucket) for one in (maker, other)]
    adder = await visit(deployment, maker.client, bucket, upload_bytes=9)
    assert [(await one.get("a.txt")).status for one in visitors] == [200, 200]
    if way in ("revoked", "made again"):
        await admin.revoke_key(maker.key_id)
    if way == "made again":
        await admin.make_key("again", key_id=maker.key_id, secret=maker.secret, grants={bucket: ["read", "write"]})
        assert await maker.client.links() == []
    elif way == "disabled":
        await admin.set_key_disabled(maker.key_id, is_disabled=True)
    elif way == "expired":
        await admin.expire_key(maker.key_id, 1000)
    elif way == "new secret":
        await admin.set_key_secret(maker.key_id)
    elif way == "denied":
        await admin.deny_key(maker.key_id, KeyGrant(("read", "write"), bucket))
    await until_equal(401, visitors[0].open)
    assert [(await one.get("a.txt")).status for one in visitors] == [401, 200]
    assert (await adder.put("x", b"x")).status == 401
    cause = "permissions" if way == "denied" else "maker"
    assert [one.suspended_by for one in await admin.links(bucket)] == [cause, "", cause]
    if way == "disabled":
        await admin.set_key_disabled(maker.key_id, is_disabled=False)
        await until_equal(200, visitors[0].open)


async def test_links_of_sessions_and_service_accounts_have_their_limits_and_their_end(deployment):
    admin, bucket = deployment.admin.client, await filled(deployment)
    parent = await deployment.user({bucket: ["admin"]})
    narrow = key_document(statement(resource=f"{bucket}/top/out/*"), statement(action="s3:ListBucket", resource=bucket))
    session = await issued(deployment, parent, narrow)
    account = await admin.make_account(NewAccount(parent=parent.key_id, policy=narrow))
    own = await visit(deployment, parent.client, bucket)
    visitors = []
    for token in (session.token, f"{account.key.id}.{account.secret}"):
        async with client_with(deployment, token) as client:
            assert (await refusal(client.create_link(bucket, "top/"))).status == 403
            visitors.append(await visit(deployment, client, bucket))
            assert [one.id for one in await client.links()] == [visitors[-1].link.id]
            assert (await refusal(client.revoke_link(own.link.id))).status == 404
    assert visitors[0].link.expires_unix_ms - visitors[0].link.created_unix_ms <= 900_000
    listed = await parent.client.links()
    assert (len(listed), session.session_token in str(listed)) == (3, False)
    assert [(await one.get("a.txt")).status for one in visitors] == [200, 200]

    await admin.change_account(account.key.id, AccountChange(policy=key_document(statement(resource="other/*"))))
    await until_equal(401, visitors[1].open)
    assert await visitors[0].open() == 200
    await admin.end_sessions(parent.key_id)
    await until_equal(401, visitors[0].open)


async def test_denies_and_conditions_apply_to_each_request_of_a_visitor(deployment):
    admin, bucket = deployment.admin.client, await filled(deployment)
    maker = await deployment.user({bucket: ["read", "write"]})
    reader, adder = [await visit(deployment, maker.client, bucket, upload_bytes=size) for size in (0, 99)]

    async def deny(action, path="*", **condition):
        fields = {"Condition": condition} if condition else {}
        await admin.set_bucket_policy(bucket, document(statement("Deny", action, f"{bucket}/{path}", **fields)))

    await deny("s3:GetObject", "top/out/sub/*")
    assert [(await reader.get(name)).status for name in ("a.txt", "sub/large")] == [200, 403]
    assert (await reader.send("GET", "archive")).status == 403
    for network, status in (("127.0.0.0/8", 403), ("192.0.2.0/24", 200)):
        await deny("s3:GetObject", IpAddress={"aws:SourceIp": network})
        assert (await reader.get("a.txt")).status == status
    for age_ms, status in (("0", 403), ("600000", 200)):
        await deny("s3:GetObject", NumericGreaterThan={"s3:signatureAge": age_ms})
        assert (await reader.get("a.txt")).status == status
    await deny("s3:PutObject", "*.exe")
    assert [(await adder.put(name, b"x")).status for name in ("a.exe", "a.pdf")] == [403, 204]
    # A link stores no metadata, so such a header must not satisfy a condition.
    await deny("s3:PutObject", Null={"s3:x-amz-meta-owner": "true"})
    assert (await adder.put("b", b"x", headers={"X-Meta-Owner": "ann"})).status == 403


@pytest.mark.parametrize(
    "switch", ["BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"]
)
async def test_a_block_on_public_access_refuses_links(deployment, switch):
    admin, bucket = deployment.admin, await filled(deployment)
    visitor = await visit(deployment, admin.client, bucket)
    assert await visitor.open() == 200
    await admin.s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={switch: True})
    assert (await visitor.get("a.txt")).status == 401
    assert switch in (await refusal(admin.client.create_link(bucket, "top/"))).message
    assert [one.suspended_by for one in await admin.client.links(bucket)] == ["public_access_block"]
    await admin.s3.delete_public_access_block(Bucket=bucket)
    assert await visitor.open() == 200


@pytest.mark.parametrize("way", ["made again", "restored"])
async def test_a_link_does_not_outlive_its_bucket(deployment, way):
    admin, bucket = deployment.admin.client, await filled(deployment)
    await admin.set_trash(bucket, DAY_S)
    visitor = await visit(deployment, admin, bucket)
    assert await visitor.open() == 200
    for path in FILES:
        await admin.delete(bucket, path)
    await admin.delete_bucket(bucket)
    if way == "restored":
        (gone,) = [one async for one in admin.deleted_buckets(bucket)]
        await admin.restore(bucket, deleted_only=True, bucket_id=gone.id)
    await filled(deployment, bucket)
    assert (await visitor.get("a.txt")).status == 401
    assert await (await deployment.user({bucket: ["admin"]})).client.links(bucket) == []


async def test_makers_admins_and_operators_list_and_revoke(deployment):
    bucket, elsewhere = await filled(deployment), await filled(deployment)
    ann, bob = [(await deployment.user({bucket: ["read"]})).client for _ in range(2)]
    owner = (await deployment.user({bucket: ["admin"]})).client
    operator = (await deployment.user({}, ("operate",))).client
    async with client_with(deployment, TOKEN) as root:
        of_ann, of_bob, of_root = [await visit(deployment, one, bucket) for one in (ann, bob, root)]
        foreign = await visit(deployment, root, elsewhere)

    async def listed(client, name=None):
        return [one.id for one in await client.links(name)]

    assert await listed(ann) == [of_ann.link.id]
    assert await listed(owner) == await listed(operator, bucket) == [one.link.id for one in (of_ann, of_bob, of_root)]
    assert {one.url for one in await owner.links()} == {""}
    for client, visitor in ((ann, of_bob), (owner, foreign)):
        assert (await refusal(client.revoke_link(visitor.link.id))).status == 404
    for client, visitor in ((ann, of_ann), (operator, of_bob), (owner, of_root)):
        assert await visitor.open() == 200
        await client.revoke_link(visitor.link.id)
        await until_equal(401, visitor.open)
    assert (await listed(owner), await foreign.open()) == ([], 200)


async def test_the_number_of_links_is_limited(deployment, monkeypatch):
    bucket = await filled(deployment)
    ann, bob = [(await deployment.user({bucket: ["read"]})).client for _ in range(2)]
    monkeypatch.setattr("dynafs.objects.catalog.links.MAKER_LINKS_MAX", 2)
    links = [await ann.create_link(bucket) for _ in range(2)]
    assert "has 2 links" in (await refusal(ann.create_link(bucket))).message
    await bob.create_link(bucket)
    await ann.revoke_link(links[0].id)
    await ann.create_link(bucket)
    monkeypatch.setattr("dynafs.objects.catalog.links.LINKS_MAX", 3)
    assert "the cluster has 3" in (await refusal(bob.create_link(bucket))).message


async def test_the_audit_log_names_the_link_and_nothing_keeps_its_secret(deployment):
    admin, bucket = deployment.admin.client, await filled(deployment)
    async with admin.trace() as updates, ClientSession(deployment.url) as http:
        await anext(updates)
        visitor = await visit(deployment, admin, bucket, node="n1", upload_bytes=9)
        name, secret = visitor.link.id, visitor.secret
        await visitor.put("a.txt", b"x")
        await visitor.get("a.txt")
        # As a mail program or a careless script may send it.
        for path in (f"/share/{name}%23{secret}", f"/share/{name}%23{secret}/list", f"/v1/links/{name}%23{secret}"):
            for method in ("GET", "DELETE"):
                await deployment.admin.http.request(method, path)
                await http.request(method, path)
        record = await deployment.cluster.nodes["n1"].services.key_records.latest(f"link:{name}")
        await admin.revoke_link(name)
        traced = []
        await first(
            updates, lambda one: traced.append(one) or f'"/v1/links/{name}"' in msgspec.json.encode(one).decode()
        )
    lines = [one for one in await deployment.audit_lines(bucket) if one.get("link") == name]
    assert [(one["operation"], one["status"]) for one in lines] == [
        ("CreateLink", 201), ("PutObject", 204), ("GetObject", 403), ("RevokeLink", 204),
    ]  # fmt: skip
    assert (lines[1]["key"], lines[1]["file"][:10]) == (deployment.admin.key_id, "top/out/a-")
    assert len((await admin.audit(bucket, key=name)).matches) == 4
    kept = (deployment.cluster.path / "n1/audit.log").read_bytes() + msgspec.json.encode(traced) + record.version.inline
    assert secret.encode() not in kept
    assert bytes.fromhex(secret) not in kept


@pytest_asyncio.fixture(loop_scope="module")
async def own_deployment(tmp_path):
    async with deploy(tmp_path, 1) as running:
        yield running


async def test_time_ends_links_and_a_browser_is_told_so_in_words(own_deployment, monkeypatch):
    deployment = own_deployment
    admin, bucket = deployment.admin.client, await filled(deployment)
    owner, former = [await deployment.user({bucket: ["admin", "read"]}) for _ in range(2)]
    brief = await visit(deployment, owner.client, bucket, lasts_s=DAY_S)
    long, demoted = [await visit(deployment, one.client, bucket, lasts_s=30 * DAY_S) for one in (owner, former)]
    signed = await admin.sign_url(UrlToSign(bucket=bucket, path="private"))
    await admin.deny_key(former.key_id, KeyGrant(("admin",), bucket))
    assert [await one.open() for one in (brief, long, demoted)] == [200, 200, 200]

    let_time_pass(monkeypatch, deployment.cluster, 8 * DAY_S * 1000)
    assert [await one.open() for one in (brief, long, demoted)] == [401, 200, 401]
    assert [one.id for one in (await admin.who(bucket)).accessors if one.kind == "link"] == [long.link.id]
    page = await brief.get("a.txt", headers=BROWSER)
    assert (page.headers["Content-Type"][:9], b"This link has expired" in page.body) == ("text/html", True)
    async with ClientSession(deployment.url) as http:
        page = await http.get(signed.url, headers=BROWSER)
        assert (page.status, "<p>This link has expired" in await page.text()) == (401, True)
        assert (await (await http.get(signed.url)).json())["error"]["code"] == "unauthorized"
