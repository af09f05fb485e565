"""Property: a signed request that was changed either fails without an effect, or does what the original does.

Each request gets every single change below, and seeded combinations of them. What a scheme leaves to the sender by
design is not changed: the body of a presigned upload, and standard headers that were not signed.
"""

import random
import re
import time
from urllib.parse import quote, unquote

import pytest

from dynafs.core.access.signed_url import sign_url
from tests.support.s3.raw_requests import SIGNERS, Raw, signed
from tests.support.s3.servers import DOMAIN, SECRET, TOKEN

pytestmark = pytest.mark.usefixtures("no_refusal_delay")

COMBINATIONS = 40
FILES = ("aaa/k", "aaa/k,2", "bbb/k", "bbb/aaa/k")
HOSTS = (DOMAIN, f"aaa.{DOMAIN}", f"bbb.{DOMAIN}", "bbb.localhost")
AMZ_HEADERS = {"x-amz-copy-source": "bbb/k", "x-amz-meta-role": "admin", "x-amz-tagging": "b=2"}
FIELDS = (
    "acl", "tagging", "uploads", "attributes", "ownershipControls", "partNumber=1", "versionId=null", "w=1", "",
    "content-type=text%2Fhtml", "Content-Type=text%2Fhtml", "response-content-type=text%2Fhtml", "x-id=GetObject",
)  # fmt: skip


def other(value):
    return value.replace("aaa", "bbb") if "aaa" in value else value + "0"


def changed_targets(request):
    path, host = request.path, dict(request.headers).get("Host", "")
    for method in ("GET", "PUT", "POST", "DELETE"):
        yield request._replace(method=method)
    for new in (
        other(path),
        f"{path}/",
        f"/{path}",
        f"{path}%20",
        f"{path}/../../bbb/k",
        path.upper(),
        path.replace("k", "%6B"),
        path.replace("k", "%256B"),
        "%2F".join(path.rsplit("/", 1)),
        path.removesuffix("k"),
    ):
        yield request._replace(path=new)
    for new in HOSTS:
        yield request.with_header("Host", new)
        yield request.with_header("Host", new, host)
        yield request.with_header("X-Forwarded-Host", new)
        yield request.with_header("Host", new).with_header("X-Forwarded-Host", host)
        yield request.with_header("Host", "proxy").with_header("X-Forwarded-Host", new, host)
        yield request._replace(path=f"http://{new}{path}")


def changed_queries(request):
    query = request.query
    yield request._replace(query=query[::-1])
    for field in FIELDS:
        yield request.with_fields(field)
    for at, field in enumerate(query):
        name, _, value = field.partition("=")
        rest, wrong = request._replace(query=query[:at] + query[at + 1 :]), f"{name}={other(value)}"
        for new in ((), (wrong,), (field, wrong), (wrong, field), (f"{name.title()}={value}",), (field + "%20",)):
            yield rest.with_fields(*new)
        if name.startswith(("x-amz-", "content-")) and unquote(value).isprintable():
            yield rest.with_header(name, unquote(value))
            yield rest.with_header(name, unquote(value)).with_fields(wrong)
            yield request.with_header(name, other(unquote(value)))
        if at:
            for swallowed in (f"%26{name}%3D{value}", f"%0A{name}%3A{value}"):
                yield request._replace(query=(*query[: at - 1], query[at - 1] + swallowed, *query[at + 1 :]))


def changed_headers(request):
    yield request.with_header("Authorization", "")
    for name, value in request.headers:
        for lines in ((), (other(value),), (other(value), value), value.split(","), (value + "\xa0",), (value + " ",)):
            yield request.with_header(name, *lines)
        yield request.with_header(name.upper(), value)
        yield request.with_header(name).with_fields(f"{name}={quote(value)}")
        yield request.with_fields(f"{name.lower()}={quote(other(value))}")


def native_changes(request):
    return [*changed_targets(request), *changed_queries(request), request.with_header("x-amz-copy-source", "bbb/k")]


def s3_changes(request):
    found = [*changed_targets(request), *changed_queries(request), *changed_headers(request)]
    for name, value in AMZ_HEADERS.items():
        found.append(request.with_header(name, value))
        for spelling in (name, name.title(), name[:6] + name[6:].title(), "%78" + name[1:]):
            found.append(request.with_fields(f"{spelling}={quote(value, safe='')}"))
    if "X-Amz-Content-SHA256" in dict(request.headers):
        found.append(request._replace(body=b"other"))
    return found


def form_body(fields):
    parts = [f'--cut\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n' for name, value in fields]
    return f"{''.join(parts)}--cut--\r\n".encode()


def form_changes(request):
    fields = re.findall('name="(.+?)"\r\n\r\n(.*?)\r\n', request.body.decode())
    forms = [[one, *fields] for one in (*AMZ_HEADERS.items(), ("bucket", "bbb"), ("Content-Type", "text/html"))]
    for at, (name, value) in enumerate(fields[:-1]):
        for new in ([], [other(value)], [f" {value}"], [value, other(value)]):
            forms.append([*fields[:at], *((name.upper(), one) for one in new), *fields[at + 1 :]])
    return [*s3_changes(request), *(request._replace(body=form_body(one)) for one in forms)]


class Store:
    """The files of a test node, which are restored after each request."""

    def __init__(self, server):
        self.url, self.services = server.cluster.url(), server.cluster.nodes["n1"].services
        self.initial = {}

    async def fill(self):
        await self._restore(FILES)
        self.initial = await self._state()

    async def _state(self):
        found = {}
        for bucket in ("", "aaa", "bbb"):  # the first one lists the buckets
            page = await self.services.lister.page(bucket, "", "", b"", 100, self.services.own_quorum)
            found |= {f"{bucket}/{path}": (one.etag, one.content_type, one.metadata) for path, one in page.files}
        return found

    async def _restore(self, names):
        for name in names:
            method, body = ("PUT", name.encode()) if name in FILES else ("DELETE", b"")
            request = Raw.of(method, f"{self.url}/v1/files/{quote(name)}", [("Authorization", f"Bearer {TOKEN}")], body)
            assert (await request.send(self.url)).status < 300, name

    async def outcome(self, request, url):
        """Return what the client got, None for a refusal, and the files that changed."""
        answer, state = await request.send(url), await self._state()
        assert answer.status != 500, request
        effect = {name: state.get(name) for name in state | self.initial if state.get(name) != self.initial.get(name)}
        await self._restore(effect)
        read = (answer.body, answer.value("Content-Type")) if request.method == "GET" else ()
        return (None if answer.status >= 400 else (answer.status, read)), effect


async def check(server, url, requests, changes):
    store, rng = Store(server), random.Random(1)
    await store.fill()
    for request in requests:
        expected = await store.outcome(request, url)
        assert expected[0] is not None, request
        assert bool(expected[1]) == (request.method != "GET"), request
        accepted, single = [request], [*dict.fromkeys(changes(request))]
        for turn in range(len(single) + COMBINATIONS):
            # Combinations build on changes that were accepted; the others would nearly always fail again.
            changed = single[turn] if turn < len(single) else rng.choice(changes(rng.choice(accepted)))
            found = await store.outcome(changed, url)
            assert found in (expected, (None, {})), changed
            if found == expected:
                accepted.append(changed)


@pytest.mark.parametrize("scheme", SIGNERS)
async def test_s3_requests(two_buckets, scheme):
    server, _ = two_buckets
    headers = {
        "Content-Type": "image/png",
        "x-amz-meta-a": "1,2",
        "x-amz-storage-class": "STANDARD",
        "x-amz-tagging": "a=1",
    }
    requests = [
        signed(scheme, "GET", "/k?response-content-language=en&response-content-type=a%2Fb", bucket="aaa"),
        signed(scheme, "PUT", "/aaa/k", headers, b"new"),
        signed(scheme, "PUT", "/k", {"x-amz-copy-source": "aaa/k,2"}, bucket="bbb"),
        signed(scheme, "DELETE", "/aaa/k"),
    ]
    if scheme == "v4-query":
        requests.append(signed(scheme, "PUT", "/aaa/k?content-type=a%2Fb&x-amz-meta-a=1", body=b"new"))
    await check(server, server.url, requests, s3_changes)


@pytest.mark.parametrize("version", ["s3", "s3v4"])
async def test_forms(two_buckets, version):
    server, _ = two_buckets
    s3, extra = server.connect("tester", SECRET, signature_version=version), {"x-amz-meta-a": "1"}
    form = await s3.generate_presigned_post("aaa", "k", Fields=dict(extra), Conditions=[extra])
    body = form_body([*form["fields"].items(), ("file", "new")])
    request = Raw.of("POST", f"http://aaa.{DOMAIN}/", [("Content-Type", "multipart/form-data; boundary=cut")], body)
    await check(server, server.url, [request], form_changes)


async def test_native_signed_urls(two_buckets):
    server, _ = two_buckets
    url, expires_s = server.cluster.url(), int(time.time()) + 600
    requests = [
        Raw.of(method, url + sign_url("tester", SECRET, method, f"/v1/files/{path}", expires_s, query), body=body)
        for method, path, query, body in (
            ("GET", "aaa/k", {}, b""),
            ("PUT", "aaa/k", {}, b"new"),
            ("GET", "bbb", {"prefix": "aaa"}, b""),
        )
    ]
    await check(server, url, requests, native_changes)
