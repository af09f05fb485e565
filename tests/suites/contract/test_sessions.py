"""Temporary credentials work wherever a key does, and never exceed or outlive their parent."""

import asyncio
import json
import re
import time
from importlib.resources import files

import fsspec
import pytest
import pytest_asyncio
from aiohttp import ClientSession, DummyCookieJar, FormData
from botocore.exceptions import ClientError

from dynafs.api.keys import KeyGrant
from dynafs.client import DynafsClient
from tests.support.cli.in_process import dynafs
from tests.support.contract.deployment import deploy
from tests.support.contract.policies import bucket_policy, document, on_path, statement
from tests.support.contract.sessions import Temporary, assume, boto, issued

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest.fixture(autouse=True)
def unthrottled_refusals(monkeypatch) -> None:
    monkeypatch.setattr("dynafs.http.access.audit.WRONG_KEY_DELAY_S", 0)
    monkeypatch.setattr("dynafs.http.access.audit.REFUSAL_LINES_MAX", 10_000)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def browser():
    async with ClientSession(cookie_jar=DummyCookieJar()) as opened:
        yield opened


@pytest_asyncio.fixture(loop_scope="module")
async def bucket(deployment) -> str:
    name = await deployment.bucket()
    for path in ("in/file", "out/file"):
        await deployment.admin.client.put(name, path, b"contents")
    return name


async def outcome(request) -> str:
    """Return "ok", or the error code of an awaitable of boto3 or aiohttp."""
    try:
        response = await request
    except ClientError as error:
        return error.response["Error"]["Code"]
    if not hasattr(response, "status"):
        return "ok"
    text = await response.text()
    return "ok" if response.ok else re.search(r'(?:<Code>|"code":")(\w+)', text)[1]


async def over_s3(deployment, browser, session, bucket: str, path: str = "in/file") -> set[str]:
    """Return the outcomes of headers, presigned URLs and forms, in both versions of signatures."""
    found, named = set(), {"Bucket": bucket, "Key": path}
    for version in ("s3", "s3v4"):
        s3 = boto("s3", deployment.s3_url, *session, signature_version=version)
        post = s3.generate_presigned_post(**named)
        form = FormData(post["fields"])
        form.add_field("file", b"new", filename="file")
        found.add(await outcome(asyncio.to_thread(s3.put_object, **named, Body=b"new")))
        found.add(await outcome(browser.get(s3.generate_presigned_url("get_object", named))))
        found.add(await outcome(browser.post(post["url"], data=form)))
    return found


async def native_ways(deployment, browser, session, bucket: str):
    """Return a function that gives the outcomes of a bearer token, and of a link and a cookie made with it."""
    wanted = {"bucket": bucket, "path": "in/file", "lasts_s": 86400}
    link = await (await browser.post(f"{deployment.url}/v1/signed-urls", json=wanted, headers=session.bearer)).json()
    key_id, _, secret = session.token.partition(".")
    async with browser.post(f"{deployment.url}/v1/session", json={"id": key_id, "secret": secret}) as login:
        cookie = {"Cookie": login.headers["Set-Cookie"].partition(";")[0]}
        assert link["expires_unix_ms"] == (await login.json())["expires_unix_ms"]

    async def outcomes(path: str = "in/file", url: str = deployment.url) -> set[str]:
        ways = [(f"/v1/files/{bucket}/{path}", one) for one in (session.bearer, cookie)]
        ways += [(link["url"], {})] if path == "in/file" else []
        return {await outcome(browser.get(url + target, headers=headers)) for target, headers in ways}

    return outcomes


async def test_a_session_has_what_both_its_policy_and_its_parent_allow(deployment, browser, bucket) -> None:
    parent, other = await deployment.user({bucket: ["admin"]}), await deployment.bucket()
    session = await assume(deployment, parent, document(statement("Allow", "s3:*", "*/in/*")))
    native = await native_ways(deployment, browser, session, bucket)
    assert await over_s3(deployment, browser, session, bucket) == await native() == {"ok"}
    assert await native(url=deployment.cluster.url("n3")) == {"ok"}
    assert await over_s3(deployment, browser, session, bucket, "out/file") == {"AccessDenied"}
    assert await over_s3(deployment, browser, session, other) == {"AccessDenied"}
    assert await native("out/file") == {"forbidden"}

    await deployment.admin.client.set_key_policy(parent.key_id, document(statement("Deny", "s3:*", "*/in/file")))
    assert await over_s3(deployment, browser, session, bucket) == {"AccessDenied"}
    assert await native() == {"forbidden"}


async def send(deployment, session, request: str, **options) -> str:
    """Return the outcome of a native request."""
    headers = session.bearer | options.pop("headers", {})
    return await outcome(deployment.admin.http.request(*request.split(), headers=headers, **options))


async def test_only_a_temporary_key_needs_its_token(deployment, browser, bucket) -> None:
    admin, read = deployment.admin, f"GET /v1/files/{bucket}/in/file"
    session, other = await issued(deployment, admin), await issued(deployment, admin)
    assert await send(deployment, session, read) == "ok"
    for wrong, code in (
        (session._replace(session_token=None), "InvalidAccessKeyId"),
        (session._replace(session_token=other.session_token), "InvalidToken"),
        (session._replace(secret=admin.secret), "SignatureDoesNotMatch"),
    ):
        assert await over_s3(deployment, browser, wrong, bucket) == {code}
        assert await send(deployment, wrong, read) == "unauthorized"
    for token in (session.session_token[:-1], f"{session.session_token}!", "A", "é", "A" * 5000):
        assert await send(deployment, session._replace(session_token=token), read) == "unauthorized"
    assert await over_s3(deployment, browser, Temporary(admin.key_id, admin.secret, "stray"), bucket) == {"ok"}
    refusals = [line["method"] for line in await deployment.audit_lines(bucket) if line["status"] == 400]
    assert refusals == ["PUT", "GET", "POST"] * 2


async def test_a_bad_token_is_audited_on_the_fast_path(deployment, bucket) -> None:
    session = (await issued(deployment, deployment.admin))._replace(session_token="wrong")
    s3 = boto("s3", deployment.s3_url, *session, signature_version="s3v4")
    link = s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "in/file"})
    async with ClientSession() as fresh:  # earlier requests can take a connection off the fast path
        assert await outcome(fresh.get(link)) == "InvalidToken"
    assert [line["status"] for line in await deployment.audit_lines(bucket) if line["method"] == "GET"] == [400]


@pytest.mark.parametrize("end", ["revoked", "made again", "new secret", "ended", "parent expired"])
async def test_links_forms_and_cookies_end_with_their_session(deployment, browser, bucket, end) -> None:
    parent, admin = await deployment.user({bucket: ["admin"]}), deployment.admin
    session = await issued(deployment, parent)
    native = await native_ways(deployment, browser, session, bucket)
    assert await native() == {"ok"}
    if end in ("revoked", "made again"):
        await admin.client.revoke_key(parent.key_id)
    if end in ("made again", "new secret"):
        key = {"secret": parent.secret + "2" * (end == "new secret"), "grants": {bucket: ["admin"]}}
        assert await outcome(admin.http.post("/v1/spec", json={"keys": {parent.key_id: key}})) == "ok"
    if end == "ended":
        await admin.client.end_sessions(parent.key_id)
    if end == "parent expired":
        await admin.client.expire_key(parent.key_id, 1)
    assert await native() == {"unauthorized"}
    code = "ExpiredToken" if "expired" in end else "InvalidAccessKeyId"
    assert await over_s3(deployment, browser, session, bucket) == {code}


@pytest.mark.everyday
async def test_a_session_ends_after_its_duration(tmp_path, browser) -> None:
    async with deploy(tmp_path, 1) as own:
        await own.admin.client.put("bucket", "in/file", b"contents")
        session = await assume(own, own.admin, DurationSeconds=900)
        native = await native_ways(own, browser, session, "bucket")
        assert await native() == {"ok"}
        own.cluster.nodes["n1"].services.clock.wall_ms = lambda: int(time.time() + 901) * 1000
        assert await native() == {"unauthorized"}
        assert await over_s3(own, browser, session, "bucket") == {"ExpiredToken"}


async def test_a_session_works_at_once_where_an_older_parent_is_cached(deployment, browser, bucket) -> None:
    parent, url = await deployment.user({bucket: ["read"]}), f"{deployment.cluster.url('n2')}/v1/files/{bucket}/in/file"
    old = await assume(deployment, parent)
    assert await outcome(browser.get(url, headers=old.bearer)) == "ok"
    async with DynafsClient(deployment.cluster.url("n3"), deployment.admin.token) as elsewhere:
        await elsewhere.end_sessions(parent.key_id)
    new = await assume(deployment, parent)
    assert [await outcome(browser.get(url, headers=one.bearer)) for one in (new, old)] == ["ok", "unauthorized"]


async def test_a_session_expires_no_later_than_its_parent(deployment) -> None:
    parent, end_ms = await deployment.user({}), int(time.time() + 600) * 1000
    await deployment.admin.client.expire_key(parent.key_id, end_ms)
    session = await assume(deployment, parent, DurationSeconds=43200)
    await deployment.admin.client.expire_key(parent.key_id, 0)
    async with DynafsClient(deployment.url, session.token) as client:
        assert (await client.session()).expires_unix_ms == end_ms


async def test_a_session_of_an_operator_makes_no_credentials(deployment) -> None:
    session, key = await issued(deployment, deployment.admin), f"/v1/keys/{deployment.admin.key_id}"
    assert await send(deployment, session, "GET /v1/keys") == "ok"
    changes = ("allow", "expire", "reissue", "secret")
    posts = ("/v1/keys", "/v1/spec", "/v1/join-tokens", *(f"{key}/{one}" for one in changes))
    for request in (*(f"POST {path}" for path in posts), f"PUT {key}/policy", f"DELETE {key}/policy"):
        assert await send(deployment, session, request, json={}) == "forbidden", request
    assert await outcome(assume(deployment, session)) == "AccessDenied"


async def test_a_policy_can_keep_a_key_from_beginning_sessions(deployment) -> None:
    for network, expected in (("127.0.0.0/8", "AccessDenied"), ("10.0.0.0/8", "ok")):
        rule = statement("Deny", "sts:AssumeRole", "", IpAddress={"aws:SourceIp": network}) | {"Resource": "*"}
        assert await outcome(assume(deployment, await deployment.user({}, policy=document(rule)))) == expected


async def test_nothing_widens_a_session_policy(deployment, bucket) -> None:
    """Not an operator as parent, a bucket's policy, public access, or having made the bucket."""
    parent, made = await deployment.user({"made*": ["create"], "auto": ["write"]}, ("operate",)), f"made-{bucket}"
    policy = document(statement("Allow", "s3:CreateBucket", made), statement("Allow", "s3:PutObject", "auto/*"))
    session = await issued(deployment, parent, policy)
    await deployment.admin.client.allow_key("anonymous", KeyGrant(("read",), bucket))
    assert await send(deployment, session, f"PUT /v1/buckets/{made}") == "ok"
    await parent.client.put(made, "file", b"the parent owns the bucket")
    async with bucket_policy(deployment, bucket, statement("Allow", "s3:GetObject", f"{bucket}/*")):
        for path in (f"files/{made}/file", f"files/{bucket}/in/file", f"buckets/{bucket}/policy"):
            assert await send(deployment, session, f"GET /v1/{path}") == "forbidden"
    assert await send(deployment, session, "PUT /v1/files/auto/file", data=b"x") == "not_found"
    async with parent.http.get("/v1/buckets", headers=session.bearer) as listed:
        assert (listed.status, made in await listed.text()) == (200, False)


async def test_bucket_policies_see_a_session_as_its_parent(deployment, bucket) -> None:
    parent = await deployment.user({f"{bucket}/out": ["read"]})
    session = await issued(deployment, parent, document(statement("Allow", "s3:GetObject", "*")))
    rules = on_path("Allow", "s3:GetObject", bucket, "in/*"), on_path("Deny", "s3:GetObject", bucket, "out/*")
    async with bucket_policy(deployment, bucket, *rules, principal={"AWS": parent.key_id}):
        found = [await send(deployment, session, f"GET /v1/files/{bucket}/{one}/file") for one in ("in", "out")]
    assert found == ["ok", "forbidden"]


async def test_a_session_policy_tests_tags_and_hides_what_is_missing(deployment, bucket) -> None:
    await deployment.admin.s3.put_object(Bucket=bucket, Key="out/tagged", Tagging="class=open")
    by_tag = statement("Allow", "s3:GetObject", "*", StringEquals={"s3:ExistingObjectTag/class": "open"})
    policy = document(by_tag, on_path("Allow", "s3:GetObject", bucket, "in/*"))
    session = await issued(deployment, deployment.admin, policy)
    # The fast path takes only sessions that the node has seen.
    assert await send(deployment, session, f"GET /v1/files/{bucket}/in/missing") == "forbidden"
    async with ClientSession(deployment.url, headers=session.bearer) as http:
        for path, status in (("out/tagged", 200), ("in/file", 200), ("in/missing", 403), ("out/file", 403)):
            async with http.get(f"/v1/files/{bucket}/{path}") as response:
                assert response.status == status, path


async def test_the_policies_of_iceberg_catalogs_confine_a_session_to_one_table(deployment, bucket) -> None:
    table = f"arn:aws:s3:::{bucket}/in/"
    policy = document(
        {"Effect": "Allow", "Action": ["s3:GetObject", "s3:PutObject"], "Resource": [table, f"{table}*"]},
        on_path("Allow", "s3:ListBucket", bucket, "in/*"),
        {"Effect": "Allow", "Action": ["kms:Decrypt", "kms:GenerateDataKey"], "Resource": "arn:aws:kms:eu:1:key/*"},
        {"Effect": "Allow", "Action": "s3:ListBucket"},
    )
    session = await assume(deployment, deployment.admin, policy, ExternalId="any", Tags=[{"Key": "a", "Value": "b"}])
    s3 = boto("s3", deployment.s3_url, *session)
    for call, fields, expected in (
        (s3.head_object, {"Key": "in/file"}, "ok"),
        (s3.head_object, {"Key": "in/missing"}, "404"),
        (s3.head_object, {"Key": "out/file"}, "403"),
        (s3.copy_object, {"Key": "in/copy", "CopySource": f"{bucket}/out/file"}, "AccessDenied"),
        (s3.list_objects_v2, {"Prefix": "in/"}, "ok"),
        (s3.list_objects_v2, {}, "AccessDenied"),
    ):
        assert await outcome(asyncio.to_thread(call, Bucket=bucket, **fields)) == expected, fields
    assert await outcome(asyncio.to_thread(s3.list_buckets)) == "AccessDenied"
    async with deployment.admin.http.get(f"/v1/session/access?bucket={bucket}", headers=session.bearer) as shown:
        assert (await shown.json())["folders"] == ["in/"]
    nothing = await assume(deployment, deployment.admin, document({"Effect": "Allow", "Action": "s3:GetObject"}))
    assert await send(deployment, nothing, f"GET /v1/files/{bucket}/in/file") == "forbidden"


async def test_only_sessions_with_the_same_policy_share_receipts(deployment, bucket) -> None:
    policies = [document(on_path("Allow", "s3:PutObject", bucket, path)) for path in ("in/*", "in/*", "out/*")]
    first, *others = [await issued(deployment, deployment.admin, one) for one in policies]
    assert await send(deployment, first, f"PUT /v1/files/{bucket}/in/a", headers={"Idempotency-Key": "k"}) == "ok"
    shown = [await (await deployment.admin.http.get("/v1/outcomes/k", headers=one.bearer)).text() for one in others]
    assert ["in/a" in text for text in shown] == [True, False]


async def test_boto3_reads_the_errors_of_sts(deployment, browser) -> None:
    admin, policy = deployment.admin, document(statement("Allow", "s3:*", "*"))
    dense = policy.replace(":::*", ":::" + "".join(chr(0x20000 + pow(7, at, 40009)) for at in range(1800)))
    for fields, code in (
        ({"DurationSeconds": 899}, "ValidationError"),
        ({"DurationSeconds": 43201}, "ValidationError"),
        ({"Policy": ""}, "ValidationError"),
        ({"Policy": policy.ljust(2048)}, "ok"),
        ({"Policy": policy.ljust(2049)}, "ValidationError"),
        ({"Policy": policy[:-1]}, "MalformedPolicyDocument"),
        ({"Policy": document({"Effect": "Deny", "Action": "s3:*"})}, "MalformedPolicyDocument"),
        ({"Policy": dense}, "PackedPolicyTooLarge"),
        ({"PolicyArns": [{"arn": "arn:aws:iam::aws:policy/ReadOnly"}]}, "ValidationError"),
        ({"RoleSessionName": "two\nlines"}, "ValidationError"),
        ({"ExternalId": "x" * 40_000}, "ValidationError"),
    ):
        assert await outcome(assume(deployment, admin, **fields)) == code, fields
    assert await outcome(assume(deployment, admin._replace(secret="wrong"))) == "SignatureDoesNotMatch"
    assert await outcome(assume(deployment, admin._replace(key_id="unknown"))) == "InvalidClientTokenId"
    sts = boto("sts", deployment.s3_url, admin.key_id, admin.secret)
    assert (await asyncio.to_thread(sts.get_caller_identity))["UserId"] == admin.key_id
    assert await outcome(asyncio.to_thread(sts.get_session_token)) == "InvalidAction"
    assert await outcome(browser.post(deployment.s3_url, data="Action=AssumeRole")) == "MissingAuthenticationToken"
    link = sts.generate_presigned_url("assume_role", {"Policy": policy})
    assert await outcome(browser.post(link)) == "ok"
    assert await outcome(browser.post(link, data="DurationSeconds=43200")) == "SignatureDoesNotMatch"


async def test_logs_name_session_and_parent_but_no_token(deployment, browser, bucket, events) -> None:
    session = await assume(deployment, deployment.admin)
    await over_s3(deployment, browser, session, bucket)
    await (await native_ways(deployment, browser, session, bucket))()
    line = [one for one in await deployment.audit_lines(bucket) if one.get("operation") == "PostObject"][-1]
    assert (line["key"], line["session"], line["session_name"]) == (deployment.admin.key_id, session.key_id, "job-7")
    audit = (deployment.cluster.path / "n1/audit.log").read_text()
    issue = [one for one in map(json.loads, audit.splitlines()) if one.get("operation") == "AssumeRole"][-1]
    assert (issue["key"], issue["details"]["session"]) == (deployment.admin.key_id, session.key_id)
    for log in (audit, str(events)):
        assert [part[:30] in log for part in session] == [True, False, False]


async def test_sessions_share_the_rate_limit_of_their_parent(tmp_path) -> None:
    async with deploy(tmp_path, 1, requests_per_s_per_key_max=1) as own:
        found = {await send(own, await issued(own, own.admin), "GET /v1/session") for _ in range(60)}
        assert found == {"ok", "rate_limited"}


async def test_a_node_without_a_quorum_trusts_a_key_but_not_its_sessions(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("dynafs.objects.catalog.access_keys.LIFETIME_S", 0)
    async with deploy(tmp_path, 2) as own:
        session = await issued(own, own.admin)
        await own.cluster.stop("n2")
        assert await outcome(own.admin.http.get("/v1/session")) == "ok"
        assert await send(own, session, "GET /v1/session") == "read_quorum_lost"


async def test_the_session_of_the_manual_works_with_every_client(deployment, monkeypatch) -> None:
    parent, names = await deployment.user({"photos": ["admin"]}), {}
    await parent.s3.create_bucket(Bucket="photos")
    settings = {"ENDPOINT_URL": deployment.s3_url, "ACCESS_KEY_ID": parent.key_id, "SECRET_ACCESS_KEY": parent.secret}
    for name, value in {**settings, "DEFAULT_REGION": "us-east-1"}.items():
        monkeypatch.setenv(f"AWS_{name}", value)
    monkeypatch.setattr("boto3.DEFAULT_SESSION", None)
    page = files("dynafs").joinpath("docs/temporary-credentials.md").read_text()
    await asyncio.to_thread(exec, re.search(r"```python\n(.+?)```", page, re.DOTALL)[1], names)
    for client in ("sts", "s3"):
        names[client].close()
    token, url = "{key_id}.{secret}.{token}".format(**names), deployment.url
    async with DynafsClient(url, token) as client:
        assert await client.get("photos", "alice/cat.jpg") == b"a picture"
    mounted = fsspec.filesystem("dynafs", url=url, token=token, skip_instance_cache=True)
    assert await asyncio.to_thread(mounted.cat_file, "photos/alice/cat.jpg") == b"a picture"
    stat = ("stat", "photos/alice/cat.jpg", "--url", url, "--token", token)
    assert (await dynafs(*stat))[0] == 0
    await dynafs("key", "end-sessions", parent.key_id, "--url", url, "--token", deployment.admin.token)
    assert "the session was ended" in (await dynafs(*stat))[2]
