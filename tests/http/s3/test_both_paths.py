"""The fast path and the general one cannot be told apart. Two nodes get the same bytes; the fast parser of one takes
none of them."""

import asyncio
import json
import random
import sys
from base64 import b64encode
from hashlib import md5
from typing import ClassVar

import msgspec
import pytest
from multidict import CIMultiDict, CIMultiDictProxy

from dynafs.http.pipeline.request import ClientRequest
from dynafs.local.observe import metrics
from tests.support.native.fast_path import next_response
from tests.support.s3.both_paths import _VARYING, BANNED, BODY, CLIENT, ETAG, FOR, PAGE, Node, request
from tests.support.s3.raw_requests import SIGNERS, head_of, signed
from tests.support.s3.servers import DOMAIN

pytestmark = pytest.mark.usefixtures("no_refusal_delay")

#: What is added to a request after it was signed.
ON_THE_WAY = {
    "nothing": [],
    "nginx": [("X-Forwarded-Proto", "https"), FOR],
    "caddy": [("Via", "2.0 Caddy"), ("Te", "trailers"), FOR, ("X-Forwarded-Host", DOMAIN)],
    "haproxy": [("x-forwarded-for", BANNED), ("x-forwarded-for", CLIENT)],
    "tracing": [("traceparent", f"00-{'1' * 32}-{'2' * 16}-01"), ("tracestate", ""), ("x_request.id", "7")],
    "browser": [
        ("Connection", "keep-alive"), ("sec-ch-ua", '"Chromium";v="140"'), ("Origin", PAGE), ("Referer", PAGE),
        ("Sec-Fetch-Site", "same-origin"), ("Sec-Fetch-Mode", "cors"), ("Sec-Fetch-Dest", "empty"),
        ("Cookie", "theme=" + "x" * 1200),
    ],
}  # fmt: skip
#: Each changes the outcome of some request.
HEEDED = [
    ("X-Forwarded-For", BANNED), ("X-Forwarded-For", "nobody"), ("X-Forwarded-Proto", "http"), ("Referer", "banned"),
    ("User-Agent", "me"), ("Origin", "http://other.example"), ("Sec-Fetch-Site", "cross-site"), ("Range", "bytes=1-4"),
    ("Range", "bytes=99-"), ("If-Match", ETAG), ("If-Match", '"x"'), ("If-None-Match", ETAG), ("If-None-Match", "*"),
    ("If-Range", '"other"'), ("If-Modified-Since", "Fri, 01 Jan 2100 00:00:00 GMT"), ("Cache-Control", "max-age=5"),
    ("If-Unmodified-Since", "Sat, 01 Jan 2000 00:00:00 GMT"), ("Content-Type", "a/b"), ("Content-Type", ""),
    ("Content-Encoding", "gzip"), ("Content-Range", "bytes 0-1/9"), ("X-Meta-A", "b"), ("X-Amz-Meta-File_Name", "b"),
    ("Content-MD5", b64encode(md5(BODY).digest()).decode()), ("Digest", "md5=x"), ("X-Amz-Acl", "private"),
    ("X-Amz-Tagging", "a=b"), ("X-Amz-Checksum-Mode", "ENABLED"), ("X-Amz-Sdk-Checksum-Algorithm", "CRC32"),
    ("X-Amz-Expected-Bucket-Owner", "other"), ("X-Amz-If-Match-Size", "1"), ("X-Http-Method-Override", "POST"),
    ("X-Amz-Server-Side-Encryption-Customer-Algorithm", "AES256"), ("X-Minio-Extract", "true"), ("Trailer", "Digest"),
    ("X-Dynafs-Session", "x"), ("X-Dynafs-Encryption", "x"), ("Idempotency-Key", "a b"),
]  # fmt: skip
#: All that the fast path serves.
KINDS = [
    *((method, "/v1/files/{bucket}/{key}") for method in ("PUT", "GET", "HEAD")),
    *((method, "/{bucket}/{key}") for method in ("PUT", "GET", "HEAD", "DELETE")),
    ("GET", "/{bucket}?delimiter=%2F&max-keys=2"),
    ("GET", "/{bucket}?encoding-type=url&list-type=2&prefix="),
]


@pytest.fixture
async def nodes(tmp_path, monkeypatch):
    both = Node(tmp_path / "fast"), Node(tmp_path / "general")
    await both[0].start()
    with monkeypatch.context() as patch:
        patch.setattr("dynafs.http.fast_path.header_section.HEAD_SIZE_BYTES_MAX", 0)
        await both[1].start()
    yield both
    for node in both:
        await node.cluster.stop()


def generated(rng):
    """Yield each heeded header in each kind of request that would succeed without it, and mixtures that may not. After
    a write comes a read of what is stored."""
    cases = [(kind, [field], rng.choice(("aaa", "bbb")), "v4") for kind in KINDS for field in HEEDED]
    for _ in range(120):
        bucket, scheme = rng.choice(("aaa", "aaa", "bbb", "none")), rng.choice(("", *SIGNERS))
        cases.append((rng.choice(KINDS), rng.sample(HEEDED, rng.randrange(3)), bucket, scheme))
    for (method, target), fields, bucket, scheme in rng.sample(cases, len(cases)):
        name, added = {"bucket": bucket, "key": rng.choice(("k", "d/a%20b"))}, rng.choice([*ON_THE_WAY.values()])
        yield request(method, target.format(**name), fields, added, scheme, rng.choice((BODY, BODY, b"other", b"")))
        if method in ("PUT", "DELETE"):
            yield request("GET", "/{bucket}/{key}".format(**name), [("X-Amz-Checksum-Mode", "ENABLED")])


def comparable(entry):
    """Return a trace or an audit line without what varies. An S3 error has the id of its request."""
    fields = msgspec.to_builtins(entry) | {"duration_ms": 0, "queued_ms": 0, "time": ""}
    return _VARYING.sub("", json.dumps(fields if fields["status"] < 400 else fields | {"sent_bytes": 0}))


async def test_generated_requests_have_the_same_effects(nodes, rng: random.Random, monkeypatch) -> None:
    """The same responses, stored objects, events, traces and audit lines."""
    monkeypatch.setattr("dynafs.http.access.audit.REFUSAL_LINES_MAX", 10_000)
    (fast, general), requests, before = nodes, [*generated(rng)], metrics.http.fast_path_count
    traced_count = len(fast.traced)
    async with fast.events() as fast_events, general.events() as general_events:
        for raw in requests:
            assert await fast.send(raw) == await general.send(raw), raw
            assert comparable(fast.traced[-1]) == comparable(general.traced[-1]), raw
        assert len(fast.traced) == len(general.traced) == traced_count + len(requests)
    assert len(requests) / 2 < metrics.http.fast_path_count - before < len(requests)
    assert fast_events == general_events
    assert CLIENT in "".join(fast_events)
    for node in nodes:
        await node.cluster.stop()
    for log in ("", ".reads"):
        fast_lines, general_lines = ([*map(comparable, node.lines(log))] for node in nodes)
        assert fast_lines == general_lines
        assert len(fast_lines) > 3 * len(HEEDED)


async def test_what_other_signers_and_hosts_change_is_the_same(nodes) -> None:
    fast, general = nodes
    for raw in (
        request("PUT", "/aaa/k?content-type=Some.Class", added=[("Content-Type", "a/b")], scheme="v4-query"),
        request("GET", "/aaa/k", [("Content-Length", "0")]).with_header("Content-Length"),
        request("DELETE", "/aaa/k", [("Content-Length", "0")]).with_header("Content-Length"),
        signed("v4", "GET", "/aaa/k", host="s3.minio.localhost"),
    ):
        assert await fast.send(raw) == await general.send(raw), raw
        assert await fast.is_fast(raw), raw


async def test_proxies_browsers_and_tracers_get_the_fast_path(nodes) -> None:
    fast, general = nodes
    for added in ON_THE_WAY.values():
        for method, target in KINDS:
            raw = request(method, target.format(bucket="aaa", key="k"), added=added)
            assert (await fast.is_fast(raw), await general.is_fast(raw)) == (True, False), raw


async def test_requests_on_the_general_path_do_not_slow_the_reads_that_follow(nodes) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", nodes[0].port)
    before = metrics.http.fast_path_count
    for target in ("/aaa?location", "/aaa/k", "/aaa/k?tagging", "/aaa/k?_=1", "/aaa/refused", "/aaa/k"):
        writer.write(head_of(request("GET", target, scheme="" if "refused" in target else "v4")))
        await next_response(reader, "GET")
    writer.close()
    assert metrics.http.fast_path_count == before + 3


class Watched(CIMultiDictProxy):
    """Headers that note the functions which look up each name, and those that go through all of them."""

    names: ClassVar[dict[str, set]] = {}
    scans: ClassVar[set[str]] = set()


def _watch(method, *, is_scan):
    def watched(self, *arguments):
        if is_scan:
            Watched.scans.add(sys._getframe(1).f_code.co_name)
        else:
            Watched.names.setdefault(arguments[0].lower(), set()).add(sys._getframe(1).f_code)
        return getattr(CIMultiDictProxy, method)(self, *arguments)

    setattr(Watched, method, watched)


for _method in ("get", "getall", "getone", "__getitem__", "__contains__"):
    _watch(_method, is_scan=False)
for _method in ("__iter__", "keys", "items", "values", "copy"):
    _watch(_method, is_scan=True)
#: They find only the names in tables from which the fast path makes its lists.
SCANS_BY_TABLE = {"check_fields", "header_fields_of", "user_metadata_of"}


async def test_fast_path_ignores_no_header_that_the_general_one_reads(nodes, monkeypatch) -> None:
    """If this fails, read the header in code that both share, or give its name to the request's `SectionParser`."""
    (fast, general), make = nodes, ClientRequest.__init__

    def watching(self, message, *others):
        make(self, message._replace(headers=Watched(CIMultiDict(message.headers))), *others)

    async def reads(node, raw):
        await node.send(request("PUT", "/aaa/k"))
        Watched.names, Watched.scans = {}, set()
        await node.send(raw)
        return {name: set(readers) for name, readers in Watched.names.items()}, Watched.scans.copy()

    monkeypatch.setattr(ClientRequest, "__init__", watching)
    monkeypatch.setattr("dynafs.http.fast_path.header_section.CIMultiDictProxy", Watched)
    added = ON_THE_WAY["browser"] + ON_THE_WAY["nginx"]  # too long for the cache of sections
    for method, template in KINDS:
        target = template.format(bucket="aaa", key="k")
        raw = request(method, target, added=added)
        (names, scans), (fast_names, fast_scans) = await reads(general, raw), await reads(fast, raw)
        assert "x-forwarded-for" in names
        assert scans - fast_scans <= SCANS_BY_TABLE, (method, target)
        for name in names.keys() - fast_names.keys():
            with_it = request(
                method,
                target,
                [(name, "bytes=0-1" if name == "range" else "1")],
                [one for one in added if one[0].lower() != name],
            )
            # By the same functions: a signature reads whatever it covers.
            is_read = names[name] <= (await reads(fast, with_it))[0].get(name, set())
            assert is_read or not await fast.is_fast(with_it), f"the fast path ignores {name} in {method} {target}"
