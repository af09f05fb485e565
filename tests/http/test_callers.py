"""Which key may use which route."""

import time
from base64 import b64decode, b64encode
from functools import partial

import pytest
from aiohttp import ClientSession
from yarl import URL

from dynafs.core.access import Right
from dynafs.core.access.rights import BUCKET_RIGHTS
from dynafs.http.access import audit
from dynafs.http.native.route_table import ROUTES
from dynafs.objects.catalog.access_keys import LIFETIME_S
from tests.support.native.access import TOKEN, bearer, make_key
from tests.support.waiting import until, until_equal

#: {a path parameter: what stands for it}
NAMES = {
    "{bucket}": "photos",
    "{path}": "a/b.jpg",
    "{id}": "0" * 64,
    "{key}": "some-key",
    "{upload}": "0" * 24,
    "{number}": "1",
    "{link}": "0" * 16,
    "{node}": "n1",
    "{name}": "scrub",
}
#: {a key: the rights that it has}
GRANTED = {
    "get": {Right.GET, Right.ANY},
    "list": {Right.LIST, Right.ANY},
    "read": {Right.GET, Right.LIST, Right.READ, Right.ANY},
    "write": {Right.WRITE, Right.ANY},
    "admin": {Right.GET, Right.LIST, Right.READ, Right.WRITE, Right.ADMIN, Right.CREATE, Right.ANY},
    "create": {Right.CREATE, Right.ANY},
    "inspect": {Right.INSPECT, Right.ANY},
    "operate": {Right.INSPECT, Right.OPERATE, Right.ANY},
    "elsewhere": {Right.ANY},
}


@pytest.fixture
async def guarded(make_cluster, monkeypatch: pytest.MonkeyPatch):
    """Return a cluster of one node that needs a key, and refuses many wrong ones without delay."""
    monkeypatch.setattr(audit, "WRONG_KEY_DELAY_S", 0)
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"token": TOKEN})
    await cluster.launch("n1")
    return cluster


async def test_every_route_needs_its_right(guarded, session: ClientSession) -> None:
    """For each route and kind of key: refused, or let through to the check of its parameters."""
    url = guarded.url()
    keys = {right: await make_key(session, url, grants={"photos": [right]}) for right in BUCKET_RIGHTS}
    keys |= {right: await make_key(session, url, rights=[right]) for right in ("inspect", "operate")}
    keys["elsewhere"] = await make_key(session, url, grants={"films": ["admin"], "photo": ["admin"]})
    expired = await make_key(session, url, grants={"*": ["admin"]}, rights=["operate"], expires_unix_ms=1)
    revoked = await make_key(session, url, grants={"*": ["admin"]}, rights=["operate"])
    async with session.delete(f"{url}/v1/keys/{revoked.partition('.')[0]}", headers=bearer(TOKEN)) as response:
        assert response.status == 204

    async with session.put(f"{url}/v1/buckets/photos", headers=bearer(TOKEN)) as response:
        assert response.status == 201

    async def status(method: str, path: str, headers: dict[str, str]) -> int:
        async with session.request(method, f"{url}{path}?nonsense=1", headers=headers) as response:
            return response.status

    for route in ROUTES:
        path = route.path
        for parameter, name in NAMES.items():
            path = path.replace(parameter, name)
        is_open = route.action.right is Right.OPEN
        for headers in ({}, bearer("wrong"), bearer("some-key.wrong"), bearer(expired), bearer(revoked)):
            is_refused = await status(route.method, path, headers) == 401
            is_probe = route.path in ("/healthz", "/readyz")
            assert is_refused == (not is_probe and (bool(headers) or not is_open)), (route.method, path, headers)
        for name, rights in GRANTED.items():
            found = await status(route.method, path, bearer(keys[name]))
            assert found != 401
            # No policy may lock the operator out of removing it, or of closing what it has opened.
            is_on_policy = route.path.removeprefix("/v1/buckets/{bucket}/") in ("policy", "public", "public/close")
            is_exempt = is_open or ((is_on_policy or route.admits_operators) and Right.OPERATE in rights)
            # This read ignores the unknown parameter and reaches its handler, and none of these keys has self-service.
            is_on_account = (route.method, route.path) == ("GET", "/v1/accounts/{key}")
            needed = Right.OPERATE if is_on_account else route.action.right
            assert (found == 403) == (not is_exempt and needed not in rights), (route.method, path, name)


async def test_schemes_of_the_token(guarded, session: ClientSession) -> None:
    """The scheme has no case and any number of spaces follow it; Basic takes the token as the password."""
    basic = [b64encode(text.encode()).decode() for text in (f"token:{TOKEN}", f":{TOKEN}", f"admin:{TOKEN}")]
    for text, status in {
        f"Bearer {TOKEN}": 200,
        f"bearer {TOKEN}": 200,
        f"BEARER   {TOKEN}": 200,
        f"Basic {basic[0]}": 200,
        f"Basic {basic[1]}": 200,
        f"Basic {basic[2]}": 401,
        TOKEN: 200,
        "Bearer": 401,
        f"Bearer{TOKEN}": 401,
        f"Basic {TOKEN}": 401,
        f"Bearer {TOKEN} x": 401,
        f"Bearer Bearer {TOKEN}": 401,
        f"Bearer {TOKEN.upper()}": 401,
    }.items():
        async with session.get(f"{guarded.url()}/v1/ring", headers={"Authorization": text}) as response:
            assert response.status == status, text


async def test_listing_shows_what_may_be_read(guarded, session: ClientSession) -> None:
    """Buckets of others are not even named; a public bucket is readable without a key, and the cluster never."""
    url = guarded.url()
    for bucket in ("photos", "films"):
        async with session.put(f"{url}/v1/files/{bucket}/a", data=b"x", headers=bearer(TOKEN)) as response:
            assert response.status == 201
    key = await make_key(session, url, grants={"photos": ["read"]})
    async with session.get(f"{url}/v1/files", headers=bearer(key)) as response:
        assert (await response.json())["buckets"] == ["photos"]
    async with session.get(f"{url}/v1/files/films/a") as response:
        assert response.status == 401
    grant = {"bucket": "films", "rights": ["read"]}
    async with session.post(f"{url}/v1/keys/anonymous/allow", json=grant, headers=bearer(TOKEN)) as response:
        assert response.status == 200
    async with session.get(f"{url}/v1/files/films/a") as response:
        assert (response.status, await response.read()) == (200, b"x")
    grant = {"rights": ["inspect"]}
    async with session.post(f"{url}/v1/keys/anonymous/allow", json=grant, headers=bearer(TOKEN)) as response:
        assert (response.status, (await response.json())["error"]["field"]) == (400, "rights")
    async with session.put(f"{url}/v1/files/films/a", data=b"y") as response:
        assert response.status == 401


async def test_pages_of_buckets_name_no_others(guarded, session: ClientSession) -> None:
    """Neither in the list nor in the cursor; buckets of others leave no page short."""
    url = guarded.url()
    for bucket in ("a1", "b1", "a2", "c1", "d1", "a3", "z1"):
        async with session.put(f"{url}/v1/files/{bucket}/x", data=b"x", headers=bearer(TOKEN)) as response:
            assert response.status == 201
    key = await make_key(session, url, grants={"a*": ["read"], "d1": ["read"]})
    pages, cursor = [], ""
    while cursor is not None:
        query = {"limit": "2", "cursor": cursor}
        async with session.get(f"{url}/v1/files", params=query, headers=bearer(key)) as response:
            page = await response.json()
        pages.append(page["buckets"])
        cursor = page["cursor"]
        assert cursor is None or b64decode(cursor).decode() == pages[-1][-1]
    assert pages == [["a1", "a2"], ["a3", "d1"]]


async def test_public_access_ends_at_its_time(guarded, session: ClientSession) -> None:
    """The key of requests without a key expires like any other."""
    url, file_url = f"{guarded.url()}/v1/keys/anonymous", f"{guarded.url()}/v1/files/photos/a"
    async with session.put(file_url, data=b"x", headers=bearer(TOKEN)) as response:
        assert response.status == 201
    grant = {"bucket": "photos", "rights": ["read"]}
    async with session.post(f"{url}/allow", json=grant, headers=bearer(TOKEN)) as response:
        assert response.status == 200
    for expires_unix_ms, status in ((0, 200), (1, 401), (1 << 45, 200)):
        body = {"expires_unix_ms": expires_unix_ms}
        async with session.post(f"{url}/expire", json=body, headers=bearer(TOKEN)) as response:
            assert response.status == 200
        async with session.get(file_url) as response:
            assert response.status == status, expires_unix_ms


async def test_fast_path_reads_need_a_key(guarded, session: ClientSession) -> None:
    """A GET without a query, in one piece, is judged like any other."""
    url = f"{guarded.url()}/v1/files/photos/a"
    async with session.put(url, data=b"x", headers=bearer(TOKEN)) as response:
        assert response.status == 201
    reader = await make_key(session, guarded.url(), grants={"photos": ["read"]})
    writer = await make_key(session, guarded.url(), grants={"photos": ["write"]})
    for _ in range(2):  # the second time the keys were read a moment ago
        for headers, status in (
            ({}, 401),
            (bearer("wrong"), 401),
            (bearer(f"{reader}x"), 401),
            (bearer(writer), 403),
            (bearer(reader), 200),
            (bearer(TOKEN), 200),
        ):
            async with session.get(url, headers=headers) as response:
                assert response.status == status


async def test_uploads_and_copies_need_rights_in_their_buckets(guarded, session: ClientSession) -> None:
    """Which the body names, or the upload that the path names."""
    url = guarded.url()
    async with session.put(f"{url}/v1/files/photos/a", data=b"x", headers=bearer(TOKEN)) as response:
        assert response.status == 201
    reader = await make_key(session, url, grants={"photos": ["read"], "films": ["read"]})
    writer = await make_key(session, url, grants={"photos": ["write"]})
    editor = await make_key(session, url, grants={"photos": ["read"], "films": ["write"]})
    new = {"bucket": "photos", "path": "b"}
    async with session.post(f"{url}/v1/uploads", json=new, headers=bearer(writer)) as response:
        assert response.status == 201
        upload = f"{url}/v1/uploads/{(await response.json())['id']}"
    copy = {"from_bucket": "photos", "from_path": "a", "to_bucket": "films", "to_path": "a"}
    for method, path, body, key, status in (
        ("POST", f"{url}/v1/uploads", new, reader, 403),
        ("PUT", f"{upload}/parts/1", None, reader, 403),
        ("GET", upload, None, reader, 403),
        ("POST", f"{upload}/complete", None, editor, 403),
        ("DELETE", upload, None, editor, 403),
        ("DELETE", upload, None, writer, 204),
        ("POST", f"{url}/v1/copies", copy, reader, 403),
        ("POST", f"{url}/v1/copies", copy, writer, 403),
        ("POST", f"{url}/v1/copies", {**copy, "is_move": True}, editor, 403),
        ("POST", f"{url}/v1/copies", copy, editor, 201),
    ):
        async with session.request(method, path, json=body, headers=bearer(key)) as response:
            assert response.status == status, (method, path, key)


async def test_signed_url_gives_one_file_for_a_while(guarded, session: ClientSession, monkeypatch) -> None:
    """It ends at its time and with its key, and neither changes the file nor opens another."""
    url = guarded.url()
    async with session.put(f"{url}/v1/files/photos/a%20b.txt", data=b"x", headers=bearer(TOKEN)) as response:
        assert response.status == 201
    key = await make_key(session, url, grants={"photos": ["read"]})
    wanted = {"bucket": "photos", "path": "a b.txt", "lasts_s": 60}
    async with session.post(f"{url}/v1/signed-urls", json=wanted, headers=bearer(key)) as response:
        assert response.status == 201
        signed = (await response.json())["url"]
    async with session.post(f"{url}/v1/signed-urls", json=wanted | {"method": "PUT"}, headers=bearer(key)) as response:
        assert response.status == 403
    async with session.get(f"{url}{signed}") as response:
        assert (response.status, await response.read()) == (200, b"x")
    async with session.head(f"{url}{signed}") as response:
        assert response.status == 200
    async with session.put(f"{url}{signed}", data=b"y") as response:
        assert response.status == 401
    async with session.get(f"{url}{signed.replace('a%20b', 'ab')}") as response:
        assert response.status == 401
    clock = guarded.nodes["n1"].services.clock
    later_ms = clock.wall_ms() + 61_000
    with monkeypatch.context() as patched:
        patched.setattr(type(clock), "wall_ms", lambda _: later_ms)
        async with session.get(f"{url}{signed}") as response:
            assert response.status == 401
    async with session.delete(f"{url}/v1/keys/{key.partition('.')[0]}", headers=bearer(TOKEN)) as response:
        assert response.status == 204
    async with session.get(f"{url}{signed}") as response:
        assert response.status == 401


async def test_signed_url_with_other_fields(guarded, session: ClientSession, events) -> None:
    """A key beside it counts alone, every time. No signature causes an internal error or is logged."""
    url = guarded.url()
    async with session.put(f"{url}/v1/files/photos/a", data=b"x", headers=bearer(TOKEN)) as response:
        assert response.status == 201
    wanted = {"bucket": "photos", "path": "a"}
    async with session.post(f"{url}/v1/signed-urls", json=wanted, headers=bearer(TOKEN)) as response:
        signed = (await response.json())["url"]
    reader = await make_key(session, url, grants={"photos": ["read"]})
    for headers, more, status in (
        (bearer(reader), "", 200),
        (bearer(reader), "", 200),
        (bearer(TOKEN), "", 200),
        (bearer("wrong"), "", 401),
        ({}, "&r=1", 401),
        ({}, "&x=1" * 40, 400),
        ({}, "&x=%ff", 400),
    ):
        async with session.get(URL(f"{url}{signed}{more}", encoded=True), headers=headers) as response:
            assert response.status == status, (headers, more)
    assert "signature" in str(events)
    assert URL(signed).query["signature"] not in str(events)


async def test_session_of_the_console(guarded, session: ClientSession) -> None:
    """The cookie reads like its key; it changes nothing without the console's own header."""
    url = guarded.url()
    key = await make_key(session, url, grants={"photos": ["admin"]})
    key_id, _, secret = key.partition(".")
    async with session.post(f"{url}/v1/session", json={"id": key_id, "secret": "wrong"}) as response:
        assert response.status == 401
    async with session.post(f"{url}/v1/session", json={"id": key_id, "secret": secret}) as response:
        assert response.status == 201
        cookie = response.headers["Set-Cookie"]
    assert "HttpOnly" in cookie
    assert "SameSite=Strict" in cookie
    headers = {"Cookie": cookie.partition(";")[0]}
    async with session.get(f"{url}/v1/session", headers=headers) as response:
        assert (await response.json())["id"] == key_id
    async with session.put(f"{url}/v1/files/photos/a", data=b"x", headers=headers) as response:
        assert response.status == 401
    headers["X-Dynafs-Console"] = "1"
    async with session.put(f"{url}/v1/files/photos/a", data=b"x", headers=headers) as response:
        assert response.status == 201
    tampered = {**headers, "Cookie": headers["Cookie"].replace(f".{secret}", "") + "0"}
    async with session.get(f"{url}/v1/files/photos/a", headers=tampered) as response:
        assert response.status == 401


async def test_forged_session_takes_no_quorum(make_cluster, session: ClientSession) -> None:
    """Each one would cost the cluster a read otherwise, and on a node without its peers it would be an error."""
    # A node without its peers waits this long for them before it finds that it has no quorum.
    cluster = make_cluster(http={"token": TOKEN}, timeouts={"request_s": 0.5})
    await cluster.launch("n1")
    url = cluster.url("n1")
    async with session.post(f"{url}/v1/session", json={"id": "token", "secret": TOKEN}) as response:
        issued = response.headers["Set-Cookie"].partition(";")[0]
    forged = issued.replace("=token.", "=another.")
    for cookie, key_id in ((issued, "token"), (forged, "anonymous"), ("dynafs-session=a.b", "anonymous")):
        async with session.get(f"{url}/v1/session", headers={"Cookie": cookie}) as response:
            assert response.status == 200, cookie
            assert (await response.json())["id"] == key_id


async def test_revoked_key_ends_everywhere_within_ten_seconds(make_cluster, session: ClientSession) -> None:
    """On nodes that used it a moment ago, too."""
    cluster = make_cluster(http={"token": TOKEN})
    await cluster.launch(*cluster.names)

    async def status(name: str, path: str, headers: dict[str, str]) -> int:
        async with session.get(cluster.url(name) + path, headers=headers) as response:
            return response.status

    for name in cluster.names:
        await until_equal(200, partial(status, name, "/readyz", {}))
    key = await make_key(session, cluster.url("n1"), rights=["inspect"])
    for name in cluster.names:
        async with session.get(f"{cluster.url(name)}/v1/ring", headers=bearer(key)) as response:
            assert response.status == 200
    async with session.delete(
        f"{cluster.url('n1')}/v1/keys/{key.partition('.')[0]}", headers=bearer(TOKEN)
    ) as response:
        assert response.status == 204
    revoked_s = time.monotonic()

    async def refusal(name: str) -> int | None:
        # A busy machine can delay the refusal, but must not let a request pass that began too late.
        is_due = time.monotonic() - revoked_s >= 2 * LIFETIME_S
        found = await status(name, "/v1/ring", bearer(key))
        return found if is_due or found != 200 else None

    for name in cluster.names:
        assert await until(partial(refusal, name)) == 401
