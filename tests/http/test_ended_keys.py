"""Each way in which a key ends, crossed with each way of presenting it or a session of it, cached and uncached.

A second key never ends, so a refusal that has another cause would show.
"""

import asyncio
import hmac
import json
from base64 import b64encode
from datetime import UTC, datetime, timedelta
from email.utils import formatdate
from functools import partial
from hashlib import sha256
from typing import NamedTuple
from urllib.parse import urlencode

import pytest
from aiohttp import FormData
from msgspec.structs import replace
from yarl import URL

from dynafs.core.access.key import ROOT_KEY
from dynafs.core.access.records import UserRecord
from dynafs.core.access.session import Terms
from dynafs.core.access.signature_v4 import ALGORITHM, DATE_FORMAT, sign, signing_key
from dynafs.errors import Unauthorized
from dynafs.http.access.callers import Callers
from dynafs.objects.catalog.access_keys import LIFETIME_S
from dynafs.objects.teams.accounts import AccountTerms
from tests.support.clocks import let_time_pass
from tests.support.ports import free_port
from tests.support.versioned_world import run_with_bucket
from tools.bench.s3_requests import REGION, Signer

TOKEN = "a-token-of-good-length"
LASTS_MS = 60_000
ENDINGS = ("its time comes", "it is expired", "it is revoked", "it is disabled")


class Login(NamedTuple):
    key_id: str
    secret: str
    session_token: str = ""

    @property
    def password(self):
        return ".".join(filter(None, (self.secret, self.session_token)))

    @property
    def bearer(self):
        return {"Authorization": f"Bearer {self.key_id}.{self.password}"}

    @property
    def token_field(self):
        return {"x-amz-security-token": self.session_token} if self.session_token else {}


async def session_of(services, key_id, lasts_ms=900_000):
    terms = Terms(expires_unix_ms=services.clock.wall_ms() + lasts_ms)
    key, secret, _ = services.sessions.issue([await services.access_keys.show(key_id)], terms)
    return Login(key.session.id, secret, key.token)


class Site:
    """One node with both APIs and the object demo/a."""

    def __init__(self, cluster, session, s3_url):
        self.cluster = cluster
        self.session = session
        self.url = cluster.url()
        self.s3_url = s3_url
        self.services = cluster.nodes["n1"].services

    def drop_caches(self):
        self.services.access_keys.drop_all()
        self.services.effective_keys.drop_all()

    async def order(self, method, path, **body):
        headers = {"Authorization": f"Bearer {TOKEN}"}
        async with self.session.request(method, self.url + path, json=body or None, headers=headers) as response:
            assert response.ok, await response.text()
            return await response.json(content_type=None)

    async def key(self, **fields):
        made = await self.order("POST", "/v1/keys", grants={"demo": ["read", "write"]}, **fields)
        return Login(made["key"]["id"], made["secret"])

    async def status(self, method, url, headers=None, **options):
        options |= {"headers": headers, "skip_auto_headers": [] if method == "POST" else ["Content-Type"]}
        async with self.session.request(method, URL(url, encoded=True), **options) as response:
            await response.read()
            return response.status

    async def ways(self, login):
        """Return {way: function that makes a request and returns its status}. All is signed at once."""
        return await self.native_ways(login) | self.v4_ways(login) | self.v2_ways(login)

    async def native_ways(self, login):
        file_url = f"{self.url}/v1/files/demo/a"
        basic = {"Authorization": "Basic " + b64encode(f"{login.key_id}:{login.password}".encode()).decode()}
        form = {"id": login.key_id, "secret": login.password}
        async with self.session.post(f"{self.url}/v1/session", json=form) as response:
            cookie = {"Cookie": response.headers["Set-Cookie"].partition(";")[0]}
        wanted = {"bucket": "demo", "path": "a", "lasts_s": 600}
        async with self.session.post(f"{self.url}/v1/signed-urls", json=wanted, headers=login.bearer) as response:
            link = (await response.json())["url"]
        return {
            "bearer GET": partial(self.status, "GET", file_url, login.bearer),
            "bearer PUT": partial(self.status, "PUT", file_url, login.bearer, data=b"x"),
            "bearer listing": partial(self.status, "GET", f"{self.url}/v1/files/demo?limit=1", login.bearer),
            "basic": partial(self.status, "GET", file_url, basic),
            "login": partial(self.status, "POST", f"{self.url}/v1/session", json=form),
            "cookie": partial(self.status, "GET", file_url, cookie),
            "signed URL": partial(self.status, "GET", self.url + link),
        }

    def v4_ways(self, login):
        url = f"{self.s3_url}/demo/a"
        signer = Signer(login.key_id, login.secret, session_token=login.session_token)
        return {
            "S3 GET": partial(self.status, "GET", *signer.sign("GET", url)),
            "S3 PUT": partial(self.status, "PUT", *signer.sign("PUT", url, sha256(b"x").hexdigest()), data=b"x"),
            "S3 tags": partial(self.status, "GET", *signer.sign("GET", f"{url}?tagging")),
            "S3 presigned": partial(self.status, "GET", *signer._replace(is_presigned=True).sign("GET", url)),
            "S3 form": partial(self.post_form, login),
        }

    def v2_ways(self, login):
        def signature(time):
            token = "".join(f"{name}:{value}\n" for name, value in login.token_field.items())
            text = f"GET\n\n\n{time}\n{token}/demo/a"
            return b64encode(hmac.digest(login.secret.encode(), text.encode(), "sha1")).decode()

        url = f"{self.s3_url}/demo/a"
        date = formatdate(usegmt=True)
        headers = {"Date": date, "Authorization": f"AWS {login.key_id}:{signature(date)}", **login.token_field}
        expires_s = int(datetime.now(UTC).timestamp()) + 600
        query = {"AWSAccessKeyId": login.key_id, "Expires": expires_s, "Signature": signature(expires_s)}
        return {
            "S3 version 2": partial(self.status, "GET", url, headers),
            "S3 version 2 presigned": partial(self.status, "GET", f"{url}?{urlencode(query | login.token_field)}"),
        }

    async def post_form(self, login):
        now = datetime.now(UTC)
        time = now.strftime(DATE_FORMAT)
        fields = {
            "key": "a",
            "x-amz-algorithm": ALGORITHM,
            "x-amz-credential": f"{login.key_id}/{time[:8]}/{REGION}/s3/aws4_request",
            "x-amz-date": time,
            **login.token_field,
        }
        conditions = [{"bucket": "demo"}, *({name: value} for name, value in fields.items())]
        expiration = f"{now + timedelta(hours=1):%Y-%m-%dT%H:%M:%SZ}"
        policy = b64encode(json.dumps({"expiration": expiration, "conditions": conditions}).encode()).decode()
        fields |= {"policy": policy, "x-amz-signature": sign(signing_key(login.secret, time[:8], REGION), policy)}
        form = FormData(fields)
        form.add_field("file", b"x", filename="a")
        return await self.status("POST", f"{self.s3_url}/demo", data=form)


@pytest.fixture
async def site(make_cluster, session, monkeypatch):
    monkeypatch.setattr("dynafs.http.access.audit.WRONG_KEY_DELAY_S", 0)
    address = f"127.0.0.1:{free_port()}"
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"token": TOKEN}, s3={"listen": address})
    await cluster.launch("n1")
    made = Site(cluster, session, f"http://{address}")
    await made.order("PUT", "/v1/files/demo/a", any="body")
    return made


async def accepted(ways, before=lambda: None):
    """Return the names of the ways that work. The others must be refusals of the credential."""
    statuses = {}
    for name, request in ways.items():
        before()
        statuses[name] = await request()
    assert all(status < 300 or status in (400, 401, 403) for status in statuses.values()), statuses
    return {name for name, status in statuses.items() if status < 300}


async def end(site, monkeypatch, key_id, ending):
    path = f"/v1/keys/{key_id}"
    match ending:
        case "its time comes":
            let_time_pass(monkeypatch, site.cluster, 2 * LASTS_MS)
        case "it is expired":
            await site.order("POST", f"{path}/expire", expires_unix_ms=site.services.clock.wall_ms())
        case "it is revoked":
            await site.order("DELETE", path)
        case "it is disabled":
            await site.services.access_keys.update(key_id, lambda key: replace(key, is_disabled=True))
        case "its secret changes":
            await site.services.access_keys.set_secret(key_id, "another-secret-of-good-length")
        case "its sessions are ended":
            await site.services.access_keys.end_sessions(key_id)


@pytest.mark.parametrize("ending", [*ENDINGS, "its secret changes", "its sessions are ended"])
async def test_key_that_has_ended_opens_nothing(site, monkeypatch, ending):
    now_ms = site.services.clock.wall_ms()
    key = await site.key(expires_unix_ms=now_ms + 2 * LASTS_MS)
    other = await site.key()
    key_ways = await site.ways(key)
    session_ways = await site.ways(await session_of(site.services, key.key_id))
    other_ways = await site.ways(other)
    assert await accepted(key_ways) == await accepted(session_ways) == set(key_ways)

    await end(site, monkeypatch, key.key_id, ending)

    # In the first round, each request leaves the key in the cache for the next one.
    for before in (lambda: None, site.drop_caches):
        assert await accepted(session_ways, before) == set()
        assert await accepted(key_ways, before) == (set(key_ways) if ending == "its sessions are ended" else set())
    assert await accepted(other_ways) == set(other_ways)


@pytest.mark.parametrize("ending", ENDINGS)
async def test_service_account_opens_nothing_once_it_or_its_parent_has_ended(site, monkeypatch, ending):
    expiry_ms = site.services.clock.wall_ms() + 2 * LASTS_MS
    parent, other = await site.key(expires_unix_ms=expiry_ms), await site.key()
    ways = {}
    for name, of, own_expiry_ms in (("orphan", parent, 0), ("ending", other, expiry_ms), ("lasting", other, 0)):
        terms = AccountTerms(expires_unix_ms=own_expiry_ms)
        ways[name] = await site.ways(
            Login(name, (await site.services.accounts.create(ROOT_KEY, of.key_id, terms, name))[1])
        )
        assert await accepted(ways[name]) == set(ways[name])
    for key_id in (parent.key_id, "ending"):
        await end(site, monkeypatch, key_id, ending)
    for survived in ("its secret changes", "its sessions are ended"):
        await end(site, monkeypatch, other.key_id, survived)
    for before in (lambda: None, site.drop_caches):
        assert [await accepted(one, before) for one in ways.values()] == [set(), set(), set(ways["lasting"])]


async def test_session_ends_at_its_own_time_and_a_longer_one_goes_on(site, monkeypatch):
    key = await site.key()
    short = await site.ways(await session_of(site.services, key.key_id, LASTS_MS))
    long = await site.ways(await session_of(site.services, key.key_id))
    assert await accepted(short) == set(short)
    let_time_pass(monkeypatch, site.cluster, LASTS_MS)
    for before in (lambda: None, site.drop_caches):
        assert await accepted(short, before) == set()
    assert await accepted(long) == set(long)


async def test_secret_of_another_key_opens_nothing(site):
    key = await site.key()
    other = await site.key()
    for login in (key, await session_of(site.services, key.key_id)):
        wrong = login._replace(secret=other.secret)
        ways = await site.ways(login)
        wrong_ways = site.v4_ways(wrong) | site.v2_ways(wrong)
        wrong_ways["bearer"] = partial(site.status, "GET", f"{site.url}/v1/files/demo/a", wrong.bearer)
        assert await accepted(ways) == set(ways)
        for before in (lambda: None, site.drop_caches):
            assert await accepted(wrong_ways, before) == set()


@pytest.mark.parametrize("ending", ["revoke", "set_secret"])
def test_node_that_has_cached_a_key_follows_its_end_at_another_node(ending):
    async def is_accepted(callers, login):
        try:
            await callers.find("GET", "/", "", login.bearer)
        except Unauthorized:
            return False
        return True

    async def check(bucket):
        keys = bucket.services.access_keys
        callers = Callers.of(bucket.world.nodes["n2"].services)
        logins = []
        for key_id in ("ending", "lasting"):
            await keys.store(UserRecord(id=key_id, name=key_id), f"secret-of-{key_id}")
            logins += [await session_of(bucket.services, key_id), Login(key_id, f"secret-of-{key_id}")]
        assert [await is_accepted(callers, login) for login in logins] == [True] * 4
        under_way = [await callers.find("GET", "/", "", login.bearer) for login in logins]
        await (keys.revoke("ending") if ending == "revoke" else keys.set_secret("ending", "another-secret"))
        await asyncio.sleep(LIFETIME_S)
        for _ in ("outdated in the cache", "just read"):
            assert [await is_accepted(callers, login) for login in logins] == [False, False, True, True]
        for caller in under_way[:2]:
            with pytest.raises(Unauthorized):
                await callers.again(caller)
        for caller in under_way[2:]:
            assert (await callers.again(caller)).key.id == "lasting"

    run_with_bucket(check)
