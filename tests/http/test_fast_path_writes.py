"""Fast-path writes: the same responses as by aiohttp's parser, whatever is sent, in whatever pieces."""

import asyncio
import random
import re
from collections import Counter

import pytest
from aiohttp import ClientSession, HttpVersion11
from hypothesis import example, given
from hypothesis import strategies as st

from dynafs.http.access import audit
from dynafs.http.fast_path.writes import parse_native_write
from tests.support.native.fast_path import (
    HOST,
    KIB,
    NAMES,
    STARTS,
    TYPICAL,
    WRITE_LINES,
    cut_in,
    next_response,
    parsed,
    responses,
    write,
)

#: Stamps and times, which are never the same twice.
_STAMP = re.compile(rb"[0-9a-f]{16}-n1|Last-Modified: .*")


requests = st.builds(
    write,
    st.sampled_from(STARTS),
    st.sampled_from(NAMES) | st.binary(max_size=5),
    st.lists(st.sampled_from(WRITE_LINES) | st.binary(max_size=12)),
    st.binary(max_size=30) | st.just(b"GET /v1/files/d/a HTTP/1.1\r\nHost: x\r\n\r\n"),
    st.none() | st.integers(0, 40),
)


@given(requests)
@example(data=write(STARTS[0], b"a", [HOST], b"contents"))
@example(data=write(STARTS[0], b"a", [HOST, b"Content-Type: text/x-own\r\n"], b""))
@example(data=write(STARTS[0], b"a", [HOST, b'If-Match: "a", "b"\r\n'], b"contents"))
def test_what_is_taken_means_the_same_to_the_general_parser(data: bytes) -> None:
    """One request of HTTP/1.1 with a whole body, on a connection that stays open."""
    taken = parse_native_write(data, KIB)
    if taken is None:
        return
    ((message, payload),) = parsed(data)
    assert (message.method, message.path, message.version) == ("PUT", taken.path, HttpVersion11)
    assert list(message.headers.items()) == list(taken.headers.items())
    assert (message.should_close, message.upgrade, message.chunked, message.compression) == (False, False, False, None)
    assert payload.is_eof()
    assert payload.read_nowait() == taken.body


@pytest.mark.parametrize("lines", TYPICAL)
def test_writes_of_common_clients_are_taken(lines: bytes) -> None:
    """Unless a part is missing, more follows, or the header is too large for limits that may be set."""
    data = write(STARTS[0], b"a", [lines], b"contents")
    assert parse_native_write(data, KIB) is not None
    assert parse_native_write(write(STARTS[0], b"a", [lines, b"If-None-Match: *\r\n"], b"contents"), KIB) is not None
    for other in (data[:-1], data + b"P", data[:20], write(STARTS[0], b"a" * KIB, [lines], b"contents")):
        assert parse_native_write(other, KIB) is None


async def stored(port: int, *pieces: bytes) -> list[bytes]:
    """Return the lines of the response to a write, without its stamps."""
    return [_STAMP.sub(b"STAMP", line) for line in await responses(port, *pieces)]


@pytest.mark.parametrize("token", ["", "s3cret"])
async def test_pieces_do_not_change_what_is_stored(make_cluster, rng: random.Random, token: str, monkeypatch) -> None:
    """Hundreds of requests, plain and hostile: what comes in one piece and what comes in two get the same response, and
    the file is the same afterwards."""
    monkeypatch.setattr(audit, "WRONG_KEY_DELAY_S", 0)
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"token": token})
    await cluster.launch("n1")
    port, key = cluster.http_ports["n1"], b"Authorization: Bearer s3cret\r\n"
    for number in range(250):
        start = rng.choice((STARTS[0], STARTS[0], rng.choice(STARTS)))
        lines = [rng.choice(TYPICAL), *rng.choices(WRITE_LINES, k=rng.choice((0, 0, 1, 2))), *([key] if token else [])]
        rng.shuffle(lines)
        body = b"%d" % number + rng.choice((b"", b"x", b"\r\n\r\n", bytes(10 * KIB), bytes(70 * KIB)))
        name = rng.choice(NAMES)
        data = write(start, name, lines, body)
        cut = cut_in(data, rng)
        read = b"GET /v1/files/d/%s HTTP/1.1\r\n" % name + HOST + (key if token else b"") + b"\r\n"
        # The first request may create the file, which changes the response to those with a condition.
        await stored(port, data)
        found = [
            (await stored(port, *pieces), await stored(port, read)) for pieces in ([data], [data[:cut], data[cut:]])
        ]
        assert found[0] == found[1], data[:KIB]


async def test_bodies_are_no_requests_however_they_are_cut(make_cluster, session: ClientSession) -> None:
    """What follows an empty line in a body, and looks like a request together with the next bytes, stays a part of the
    body or of the head that began with it."""
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    port, begun = cluster.http_ports["n1"], b"PUT /v1/files/d/outer HTTP/1.1\r\nX-Meta-Note: "
    body = b"x" * (len(begun) - 4) + b"\r\n\r\n"
    first = b"DELETE /v1/files/d/other HTTP/1.1\r\n" + HOST + b"Content-Length: %d\r\n\r\n" % len(body)
    inner = write(b"PUT /v1/files/d/%s HTTP/1.1\r\n", b"inner", [HOST], b"abc")
    for cut in range(len(first) - 5, len(first) + 1):
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(first[:cut])
        for _ in range(4):
            await asyncio.sleep(0)
        for piece in (first[cut:] + body + begun, inner):
            writer.write(piece)
            await next_response(reader, "PUT")
        writer.close()
        async with session.get(f"{cluster.url()}/v1/files/d") as response:
            assert [one["path"] for one in (await response.json())["files"]] == ["outer"], cut


async def responses_to_puts(session: ClientSession, url: str) -> Counter[str]:
    """Return how many PUTs had each status, in this process."""
    async with session.get(f"{url}/metrics") as response:
        found = re.findall(r'dynafs_http_requests_total{method="PUT",status="(\d+)"} (\d+)', await response.text())
    return Counter({status: int(count) for status, count in found})


async def test_fast_path_writes_are_audited_counted_and_limited(make_cluster, session: ClientSession) -> None:
    """As all others are: a line each in the audit log, a count in the metrics, an error over the quota."""
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    port, before = cluster.http_ports["n1"], await responses_to_puts(session, cluster.url())
    assert b"HTTP/1.1 201 Created" in await responses(port, write(STARTS[0], b"a", [HOST], b"1234"))
    async with session.put(f"{cluster.url()}/v1/buckets/d/quota", json={"files_max": 1}) as response:
        assert response.status == 200
    assert b"HTTP/1.1 403 Forbidden" in await responses(port, write(STARTS[0], b"b", [HOST], b"1234"))
    async with session.get(f"{cluster.url()}/v1/audit") as response:
        entries = [one for one in (await response.json())["entries"] if one["path"].startswith("/v1/files/")]
    assert [(one["path"], one["status"], one["size_bytes"], one.get("error", "")) for one in entries] == [
        ("/v1/files/d/b", 403, 4, "quota_exceeded"),
        ("/v1/files/d/a", 201, 4, ""),
    ]
    assert await responses_to_puts(session, cluster.url()) - before == {"200": 1, "201": 1, "403": 1}
