"""Fast-path reads: the same responses as by aiohttp's parser, whatever is sent, in whatever pieces."""

import asyncio
import random

import pytest
from aiohttp import HttpVersion11
from hypothesis import example, given
from hypothesis import strategies as st

from dynafs.http.access import audit
from dynafs.http.fast_path.reads import parse_native_read, parse_s3_read
from tests.support.controlled_clocks import skip_ahead
from tests.support.native.fast_path import HOST, KIB, LINES, MIB, TYPICAL, cut_in, next_response, parsed, responses
from tests.support.waiting import WAIT_S_MAX

STARTS = [
    b"GET /v1/files/d/%s HTTP/1.1\r\n", b"HEAD /v1/files/d/%s HTTP/1.1\r\n", b"GET /v1/files/d/%s HTTP/1.0\r\n",
    b"GET /v1/files/d/%s HTTP/1.1\n", b"GET  /v1/files/d/%s HTTP/1.1\r\n", b"get /v1/files/d/%s HTTP/1.1\r\n",
    b"GET /v1/files/d/%s#x HTTP/1.1\r\n", b"GET /v1/files/d/%s?r=1 HTTP/1.1\r\n", b"GET /v1/files/%s HTTP/1.1\r\n",
    b"GET /v1/files/d/../%s HTTP/1.1\r\n", b"\r\nGET /v1/files/d/%s HTTP/1.1\r\n", b"POST /v1/files/d/%s HTTP/1.1\r\n",
]  # fmt: skip
NAMES = [
    b"small",
    b"empty",
    b"large",
    b"chunks",
    b"missing",
    b"sm%61ll",
    b"%ff",
    b"%00",
    b"a%2Fb",
    b"%zz",
    b"",
    b"x" * 1100,
]


requests = st.builds(
    lambda start, name, lines: start % name + b"".join(lines) + b"\r\n",
    st.sampled_from(STARTS)
    | st.binary(max_size=20).map(lambda data: b"GET /v1/files/d/%s HTTP/1.1" + data.replace(b"%", b"")),
    st.sampled_from(NAMES) | st.binary(max_size=5),
    st.lists(st.sampled_from(LINES) | st.binary(max_size=12) | st.binary(max_size=5).map(b"Accept: %s\r\n".__mod__)),
)


@given(requests, st.booleans())
@example(data=STARTS[0] % b"small" + HOST + b"\r\n", is_s3=False)
@example(data=STARTS[0] % b"small" + HOST + b"X-Amz-Date: 20261217T000000Z\r\n\r\n", is_s3=True)
def test_what_is_taken_means_the_same_to_the_general_parser(data: bytes, is_s3: bool) -> None:
    """One request of HTTP/1.1 without a body, on a connection that stays open."""
    read = parse_s3_read(data, KIB) if is_s3 else parse_native_read(data, KIB)
    if read is None:
        return
    ((message, payload),) = parsed(data)
    assert (message.method, message.path, message.version) == (read.method, read.path, HttpVersion11)
    assert list(message.headers.items()) == list(read.headers.items())
    assert (message.should_close, message.upgrade, message.chunked, message.compression) == (False, False, False, None)
    assert payload.is_eof()


@pytest.mark.parametrize("lines", TYPICAL)
def test_requests_of_common_clients_are_taken(lines: bytes) -> None:
    """Unless they are too large for limits that may be set."""
    data = STARTS[0] % b"small" + lines + b"\r\n"
    assert parse_native_read(data, KIB) is not None
    assert parse_native_read(data.replace(b"small", b"x" * KIB), KIB) is None


async def put(port: int, name: str, body: bytes) -> None:
    head = f"PUT /v1/files/d/{name} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n"
    assert b"HTTP/1.1 201 Created" in await responses(port, head.encode() + body)


@pytest.mark.parametrize("token", ["", "s3cret"])
async def test_pieces_do_not_change_the_response(make_cluster, rng: random.Random, token: str, monkeypatch) -> None:
    """Hundreds of requests, plain and hostile: what comes in one piece and what comes in two get the same response."""
    monkeypatch.setattr(audit, "WRONG_KEY_DELAY_S", 0)
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    port = cluster.http_ports["n1"]
    for name, body in (
        ("small", b"contents"),
        ("empty", b""),
        ("large", bytes(100 * KIB)),
        ("chunks", bytes(MIB + 1)),
        ("a%2Fb", b"slash"),
    ):
        await put(port, name, body)
    if token:
        await cluster.stop("n1")
        await cluster.launch("n1", http={"token": token})
    for _ in range(250):
        start = rng.choice((STARTS[0], STARTS[0], rng.choice(STARTS)))
        lines = [rng.choice(TYPICAL), *rng.choices(LINES, k=rng.choice((0, 0, 1, 2)))]
        rng.shuffle(lines)
        data = start % rng.choice(NAMES) + b"".join(lines) + b"\r\n"
        cut = cut_in(data, rng)
        assert await responses(port, data) == await responses(port, data[:cut], data[cut:]), data


async def test_ranges_are_sent_as_in_the_general_way(cluster, rng: random.Random) -> None:
    """Of contents in a record, within a chunk, across the end of one, and beyond the end of the file."""
    port = cluster.http_ports["n1"]
    for name, size in ((b"small", 100), (b"chunks", 2 * MIB + 100)):
        body = rng.randbytes(size // 2).hex().encode()
        await put(port, name.decode(), body)
        for first, last in ((0, 0), (3, 50), (90, 200), (MIB - 5, MIB + 5), (5, MIB + 4), (2 * MIB, 3 * MIB)):
            data = STARTS[0] % name + HOST + b"Range: bytes=%d-%d\r\n\r\n" % (first, last)
            assert parse_native_read(data, KIB) is not None
            lines = await responses(port, data)
            assert lines == await responses(port, data[:20], data[20:])
            assert body[first : last + 1] in lines


async def test_fast_path_reads_need_a_key(make_cluster) -> None:
    """Small files are as closed as large ones."""
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    port = cluster.http_ports["n1"]
    await put(port, "small", b"contents")
    await cluster.stop("n1")
    await cluster.launch("n1", http={"token": "s3cret"})
    for authorization, status in (
        (b"", 401),
        (b"Authorization: Bearer wrong\r\n", 401),
        (b"Authorization: Bearer s3cret\r\n", 200),
    ):
        lines = await responses(port, STARTS[0] % b"small" + HOST + authorization + b"\r\n")
        assert any(line.startswith(b"HTTP/1.1 %d " % status) for line in lines), authorization
        assert (b"contents" in lines) == (status == 200)


def framed(method: str, name: str, body: bytes, rng: random.Random) -> bytes:
    """Return a request; a PUT announces the length of its body, or comes in chunks."""
    head = f"{method} /v1/files/d/{name} HTTP/1.1\r\nHost: 127.0.0.1\r\n".encode()
    if method != "PUT":
        return head + b"\r\n"
    if rng.random() < 0.7:
        return head + b"Content-Length: %d\r\n\r\n" % len(body) + body
    return (
        head
        + b"Transfer-Encoding: chunked\r\n\r\n"
        + (b"%x\r\n%s\r\n" % (len(body), body) if body else b"")
        + b"0\r\n\r\n"
    )


async def test_responses_keep_the_order_of_requests(cluster, rng: random.Random) -> None:
    """Reads and writes on one connection, in any pieces, with and without waiting for responses."""
    reader, writer = await asyncio.open_connection("127.0.0.1", cluster.http_ports["n1"])
    files: dict[str, bytes] = {}
    bodies = [b"", b"small", b"GET /v1/files/d/a HTTP/1.1\r\nHost: x\r\n\r\n", b"\r\n\r\n", bytes(70 * KIB)]
    for _ in range(80):
        data, expected = b"", []
        for _ in range(rng.choice((1, 1, 2, 5))):
            method, name, body = rng.choice(("GET", "GET", "HEAD", "PUT")), rng.choice("abc"), rng.choice(bodies)
            data += framed(method, name, body, rng)
            if method == "PUT":
                files[name] = body
            status = 201 if method == "PUT" else 200 if name in files else 404
            expected.append((method, status, files[name] if (method, status) == ("GET", 200) else None))
        cuts = sorted(rng.randrange(len(data) + 1) for _ in range(rng.choice((0, 0, 1, 4))))
        for begin, end in zip([0, *cuts], [*cuts, len(data)], strict=True):
            writer.write(data[begin:end])
            for _ in range(rng.randrange(12)):
                await asyncio.sleep(0)
        for method, status, body in expected:
            found = await next_response(reader, method)
            assert found == (status, found[1] if body is None else body)
    writer.close()


async def test_connection_with_fast_path_reads_ends_when_it_is_idle(make_cluster) -> None:
    """Not while it is used, whatever the requests are."""
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"idle_timeout_s": 600.0})
    await cluster.start()
    reader, writer = await asyncio.open_connection("127.0.0.1", cluster.http_ports["n1"])
    writer.write(b"PUT /v1/files/d/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\n\r\nabc")
    assert (await next_response(reader, "PUT"))[0] == 201
    for path in (b"a", b"a", b"a", b"a?r=1", b"a?r=1", b"a?r=1", b"a", b"a", b"a"):
        await skip_ahead(250)
        writer.write(b"GET /v1/files/d/%s HTTP/1.1\r\nHost: localhost\r\n\r\n" % path)
        assert await next_response(reader, "GET") == (200, b"abc")
    await skip_ahead(400)
    assert not reader.at_eof()
    await skip_ahead(201)
    async with asyncio.timeout(WAIT_S_MAX):
        assert await reader.read() == b""
    writer.close()


async def test_read_under_way_is_finished_when_the_node_stops(make_cluster) -> None:
    """The response comes whole, of small files and of others, and then the connection ends."""
    cluster = make_cluster(timeouts={"shutdown_s": WAIT_S_MAX})
    await cluster.start()
    port, http = cluster.http_ports["n1"], cluster.nodes["n1"].http
    for name, body in (("small", b"abc"), ("large", bytes(MIB))):
        await put(port, name, body)
        for turns in range(4, 9):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            writer.write(framed("GET", name, b"", random.Random(0)))
            for _ in range(turns):
                await asyncio.sleep(0)
            closing = asyncio.create_task(http.close())
            assert await next_response(reader, "GET") == (200, body)
            assert await reader.read() == b""
            writer.close()
            await closing
            await http.start()
