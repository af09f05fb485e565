"""PUTs of up to 1 MiB, which pass by aiohttp: the same responses, files and audit entries as in the general way."""

import asyncio
import re
from base64 import b64encode
from contextlib import suppress
from hashlib import md5
from random import Random
from urllib.parse import urlsplit
from zlib import crc32

import pytest
from aiohttp import HttpVersion11
from hypothesis import example, given
from hypothesis import strategies as st
from urllib3.util import wait_for_read

from dynafs.errors import BodyIncomplete
from dynafs.http.fast_path.writes import CHUNKS_MAX, chunked_body, parse_s3_write
from dynafs.http.pipeline.exchange import Exchange
from tests.support.native.fast_path import (
    HOST,
    KIB,
    NAMES,
    STARTS,
    WRITE_LINES,
    next_response,
    parsed,
    responses,
    write,
)
from tests.support.s3.raw_requests import Raw, head_of, signed
from tests.support.s3.servers import DOMAIN, native
from tests.support.waiting import WAIT_S_MAX, until

BODY = b"some\r\n\r\ncontents"
LARGEST = Random(1).randbytes(1024 * KIB)
EXPECT = {"Expect": "100-continue"}
CRC32 = b64encode(crc32(BODY).to_bytes(4)).decode()
FRAMED = b"%x\r\n%s\r\n0\r\nx-amz-checksum-crc32:%s\r\n\r\n" % (len(BODY), BODY, CRC32.encode())
FRAMING = {
    "Content-Encoding": "aws-chunked",
    "X-Amz-Content-Sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
    "X-Amz-Decoded-Content-Length": str(len(BODY)),
    "X-Amz-Trailer": "x-amz-checksum-crc32",
}
S3_LINES = [b"X-Amz-Meta-A: b\r\n", b"X-Amz-: b\r\n", b"Expect: 100-Continue\r\n", b"Expect: more\r\n"]
_VARYING = re.compile(rb"(X-Amz-Request-Id|X-Amz-Id-2|Last-Modified|Content-Length): .*|<RequestId>.*")


@given(
    st.builds(
        write,
        st.sampled_from(STARTS),
        st.sampled_from(NAMES),
        st.lists(st.sampled_from(S3_LINES) | st.sampled_from(WRITE_LINES) | st.binary(max_size=12), max_size=3).map(
            lambda lines: [HOST, *lines]
        ),
        st.binary(max_size=30),
        st.none() | st.integers(0, 40),
    )
)
@example(data=write(STARTS[3], b"a", [HOST, b"Expect: 100-continue\r\n"], b"", 7))
@example(data=write(STARTS[0], b"a", [HOST, *(b"X-Amz-%d: b\r\n" % number for number in range(200))], b"a"))
def test_what_is_taken_means_the_same_to_the_general_parser(data: bytes) -> None:
    """One request of HTTP/1.1 that ends with the missing bytes, on a connection that stays open."""
    taken = parse_s3_write(data, 4 * KIB if b"X-Amz-199" in data else KIB, KIB)
    if taken is None:
        return
    rest = b"x" * taken.missing_bytes
    ((message, payload),) = parsed(data + rest)
    assert (message.method, message.path, message.version) == ("PUT", taken.path, HttpVersion11)
    assert list(message.headers.items()) == list(taken.headers.items())
    assert (message.should_close, message.upgrade, message.chunked) == (False, False, False)
    assert payload.is_eof()
    assert payload.read_nowait() == taken.body + rest


CHUNKED = b"PUT /a/b HTTP/1.1\r\n" + HOST + b"Transfer-Encoding: chunked\r\nX-Amz-Decoded-Content-Length: 3\r\n\r\n"
CHUNKS = [
    b"0\r\n\r\n",
    b"3\r\nabc\r\n",
    b"5\r\n0\r\n\r\n\r\n",
    b"A\r\n0123456789\r\n",
    b"2\r\nabc\r\n",
    b"3;a=b\r\nabc\r\n",
    b"3\nabc\n",
    b"0\r\n",
    b"A: b\r\n",
    b"\r\n",
    b"03\r\nabc\r\n",
    b"+3\r\nabc\r\n",
]


@given(st.lists(st.sampled_from(CHUNKS[:4]) | st.sampled_from(CHUNKS) | st.binary(max_size=4)).map(b"".join))
@example(data=CHUNKS[2] + CHUNKS[1] + CHUNKS[0] + b"GET")
def test_chunks_that_are_taken_end_where_they_do_for_the_general_parser(data: bytes) -> None:
    assert parse_s3_write(CHUNKED, KIB, KIB).missing_bytes is None
    assert parse_s3_write(CHUNKED[:-2] + b"Content-Length: 3\r\n\r\n", KIB, KIB) is None
    found = None
    with suppress(BodyIncomplete):
        found = chunked_body(data)
    if found is None:
        return
    body, end = found
    ((_, payload),), ((_, shorter),) = parsed(CHUNKED + data[:end]), parsed(CHUNKED + data[: end - 1])
    assert (payload.is_eof(), shorter.is_eof(), payload.read_nowait()) == (True, False, body)


@pytest.fixture
def answered(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Return a live list of the keys whose writes passed by aiohttp. A busy machine does not make their bodies late."""
    found, respond = list[str](), Exchange.run

    async def watched(self, request, answer):
        response = await respond(self, request, answer)
        if response is not None and request.is_fast and request.method == "PUT":
            found.append(request.subject.file)
        return response

    monkeypatch.setattr(Exchange, "run", watched)
    monkeypatch.setattr("dynafs.http.fast_path.request.BODY_WAIT_S", 30)
    return found


def put(fields=None, body=BODY, scheme="v4", target="/aaa/new", bucket="") -> Raw:
    return signed(scheme, "PUT", target, fields, body, bucket)


async def outcome(server, *pieces: bytes) -> tuple:
    """Return the response to a write, its audit entry, and the file aaa/new, which is then deleted."""
    port = urlsplit(server.url).port
    response = await responses(port, *pieces)
    async with native(server) as session, session.get("/v1/audit") as latest:
        entry = (await latest.json())["entries"][0]
    read = await responses(port, head_of(signed("v4", "GET", "/aaa/new", {"X-Amz-Checksum-Mode": "ENABLED"})))
    await signed("v4", "DELETE", "/aaa/new").send(server.url)
    shown = {name: value for name, value in entry.items() if name not in ("time", "request")}
    return [_VARYING.sub(b"", line) for line in response], shown, [_VARYING.sub(b"", line) for line in read]


@pytest.mark.usefixtures("no_refusal_delay")
async def test_both_ways_agree(two_buckets, answered: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    """Whether the body comes with the head or after it."""
    server, _ = two_buckets
    answered.clear()
    digest = b64encode(md5(BODY).digest()).decode()
    for raw, status, is_answered in (
        (put(), 200, True),
        (put(body=b""), 200, True),
        (put(body=bytes(40 * KIB)), 200, True),
        (put(body=bytes(65 * KIB)), 200, True),
        (put(EXPECT, LARGEST), 200, True),
        (put(body=LARGEST + b"x"), 200, False),
        (put({"Content-MD5": digest}, LARGEST), 400, True),
        (put({"X-Amz-Checksum-Crc32": CRC32}, LARGEST), 400, False),
        *((put(scheme=scheme), 200, True) for scheme in ("v4-query", "v2", "v2-query")),
        (put(target="/new?x-id=PutObject", bucket="aaa"), 200, True),
        (
            put({"Content-MD5": digest, "X-Amz-Meta-A": "b", "Cache-Control": "no-store", "X-Amz-Acl": "private"}),
            200,
            True,
        ),
        (put({"X-Amz-Checksum-Crc32": CRC32, "X-Amz-Tagging": "a=b", "Content-Type": "a/b", **EXPECT}), 200, True),
        (put(FRAMING, FRAMED, "v4-query"), 200, True),
        (put({"If-None-Match": "*"}), 200, True),
        (put({"If-None-Match": "*"}, target="/aaa/k"), 412, True),
        (put({"If-Match": '"a"'}), 404, True),
        (put({"Content-MD5": digest}, b"other"), 400, True),
        (put()._replace(body=b"other"), 400, True),
        (put({"X-Amz-Checksum-Crc32": CRC32}, b"other"), 400, False),
        (put(FRAMING, FRAMED[:20], "v4-query"), 400, False),
        (put({"X-Amz-Meta-A": "b" * 2100}), 400, False),
        (put(target="/aaa/new?x-id=UploadPart"), 400, False),
        (put({"X-Amz-Copy-Source": "/aaa/none"}, b""), 404, False),
        (put({"Origin": "http://page.example"}), 200, True),
        (put().with_header("X-Amz-Meta-Added", "b"), 403, False),
        (put()._replace(path="/bbb/new"), 403, False),
        (Raw.of("PUT", f"http://{DOMAIN}/aaa/new", body=BODY), 403, False),
    ):
        head, body = head_of(raw), raw.body
        with monkeypatch.context() as patch:
            patch.setattr("dynafs.http.s3.fast_path.parse_s3_write", lambda *_: None)
            general = await outcome(server, head + body)
        assert general[1]["status"] == status, head
        for pieces in ([head + body], [head, body[:3], body[3:]]) if status != 403 else ([head + body],):
            found = await outcome(server, *pieces)
            if len(pieces) > 1 and not is_answered:
                found[1]["size_bytes"] = general[1]["size_bytes"]  # a refusal does not wait for the body
            assert found == general, head
            assert bool(answered) == is_answered, head
            answered.clear()


async def test_boto3_passes_by_aiohttp(start_s3, answered: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    """With TLS, it sends chunks, and the checksum in a trailer. Each write makes one version. A read that went
    the general way, as minio's client sends one first, does not matter."""
    # However long 100 Continue takes on a busy machine, the body comes after it.
    monkeypatch.setattr("urllib3.util.wait_for_read", lambda sock, _: wait_for_read(sock, WAIT_S_MAX))
    for has_tls in (False, True):
        client = await (await start_s3(has_tls=has_tls)).client(rights={"own": ("admin",)})
        bucket = {"Bucket": "own"}
        await client.create_bucket(**bucket)
        await client.put_bucket_versioning(**bucket, VersioningConfiguration={"Status": "Enabled"})
        await client.get_bucket_location(**bucket)
        stored = await client.put_object(**bucket, Key=f"{has_tls}", Body=BODY, Metadata={"a": "b"})
        (version,) = (await client.list_object_versions(**bucket))["Versions"]
        assert (stored["VersionId"], stored["ChecksumCRC32"]) == (version["VersionId"], CRC32)
        await client.put_object(**bucket, Key="largest", Body=LARGEST)
        assert (await client.get_object(**bucket, Key="largest"))["Body"] == LARGEST
    assert answered == ["False", "largest", "True", "largest"]


@pytest.mark.parametrize(("contents", "is_answered"), [(LARGEST, True), (LARGEST + b"x", False)], ids=["fits", "over"])
async def test_framing_does_not_count_towards_the_limit(two_buckets, answered, contents, is_answered) -> None:
    """minio-go frames every body that it sends without TLS."""
    server, client = two_buckets
    answered.clear()
    checksum = b64encode(crc32(contents).to_bytes(4))
    body = b"%x\r\n%s\r\n0\r\nx-amz-checksum-crc32:%s\r\n\r\n" % (len(contents), contents, checksum)
    raw = put(FRAMING | {"X-Amz-Decoded-Content-Length": str(len(contents))}, body, "v4-query")
    assert b"HTTP/1.1 200 OK" in await responses(urlsplit(server.url).port, head_of(raw), raw.body)
    assert bool(answered) == is_answered
    assert (await client.get_object(Bucket="aaa", Key="new"))["Body"] == contents


async def test_chunks_may_come_with_the_head(two_buckets, answered: list[str]) -> None:
    """As from a proxy. A request behind them is not lost."""
    server, _ = two_buckets
    head = re.sub(rb"\nContent-Length: \d+", b"\nTransfer-Encoding: chunked", head_of(put(FRAMING, FRAMED, "v4-query")))
    chunks = b"%x\r\n%s\r\n0\r\n\r\n" % (len(FRAMED), FRAMED)
    rest = chunks + head_of(signed("v4", "GET", "/aaa/new"))
    reader, writer = await asyncio.open_connection("127.0.0.1", urlsplit(server.url).port)
    writer.write(rest.removeprefix(chunks))
    assert (await next_response(reader, "GET"))[0] == 404
    for cut in (1, 20, len(chunks) - 1, len(chunks), len(chunks) + 9):
        answered.clear()
        writer.write(head + rest[:cut])
        await asyncio.sleep(0.02)
        writer.write(rest[cut:])
        assert [await next_response(reader, "GET") for _ in range(2)] == [(200, b""), (200, BODY)]
        assert bool(answered) == (cut <= len(chunks))
    writer.close()


async def test_late_and_missing_bodies(two_buckets, answered: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    """A client is invited once, and only if its write can succeed. What follows a body is the next request."""
    server, client = two_buckets
    answered.clear()
    port, invited = urlsplit(server.url).port, head_of(put(EXPECT))
    read = head_of(signed("v4", "GET", "/aaa/new"))
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    for wait_s, is_answered in ((30, True), (30, True), (0, False), (0, False)):
        monkeypatch.setattr("dynafs.http.fast_path.request.BODY_WAIT_S", wait_s)
        writer.write(invited)
        assert await next_response(reader, "PUT") == (100, b"")
        await asyncio.sleep(0.02)
        writer.write(BODY + read)
        assert [await next_response(reader, "GET") for _ in range(2)] == [(200, b""), (200, BODY)]
        assert bool(answered) == is_answered
        answered.clear()
    writer.write(head_of(put(EXPECT, target="/none/new")))
    assert (await next_response(reader, "PUT"))[0] == 404
    writer.close()

    monkeypatch.setattr("dynafs.http.fast_path.request.BODY_WAIT_S", 0.05)
    assert b"HTTP/1.1 404 Not Found" in (lines := await responses(port, head_of(put(EXPECT, target="/none/new"))))
    assert b"HTTP/1.1 100 Continue" not in lines
    assert b"HTTP/1.1 400 Bad Request" in await responses(port, head_of(put(target="/aaa/k")), BODY[:3])
    assert (await client.get_object(Bucket="aaa", Key="k"))["Body"] == b"aaa"


async def test_large_body_has_its_memory_reserved_until_it_is_late(two_buckets, answered, monkeypatch) -> None:
    """The general path then counts only the bytes that have arrived, and stores the whole body."""
    server, client = two_buckets
    answered.clear()
    monkeypatch.setattr("dynafs.http.fast_path.request.BODY_WAIT_S", 1)
    buffers = server.cluster.nodes["n1"].services.upload_buffers
    reader, writer = await asyncio.open_connection("127.0.0.1", urlsplit(server.url).port)
    writer.write(head_of(put(body=LARGEST)) + LARGEST[:KIB])
    await until(lambda: buffers.held_bytes == len(LARGEST))
    await until(lambda: buffers.held_bytes == KIB)
    writer.write(LARGEST[KIB:])
    assert await next_response(reader, "PUT") == (200, b"")
    writer.close()
    assert (await client.get_object(Bucket="aaa", Key="new"))["Body"] == LARGEST
    assert (answered, buffers.held_bytes) == ([], 0)


@pytest.mark.parametrize("is_chunked", [False, True])
async def test_large_body_whose_end_is_late_falls_back_whole(two_buckets, monkeypatch, is_chunked) -> None:
    """That is more than aiohttp's parser takes at once. A request behind it is not lost."""
    server, _ = two_buckets
    monkeypatch.setattr("dynafs.http.fast_path.request.BODY_WAIT_S", 0.2)
    head, body = head_of(put({"X-Amz-Decoded-Content-Length": str(len(LARGEST))}, LARGEST, "v4-query")), LARGEST
    if is_chunked:
        head = re.sub(rb"\nContent-Length: \d+", b"\nTransfer-Encoding: chunked", head)
        chunks = [LARGEST[at : at + 16 * KIB] for at in range(0, len(LARGEST) + 1, 16 * KIB)]
        body = b"".join(b"%x\r\n%s\r\n" % (len(chunk), chunk) for chunk in chunks)
    reader, writer = await asyncio.open_connection("127.0.0.1", urlsplit(server.url).port)
    writer.write(head + body[: -100 * KIB])
    await asyncio.sleep(0.3)
    writer.write(body[-100 * KIB :] + head_of(signed("v4", "GET", "/aaa/new")))
    assert [await next_response(reader, "GET") for _ in range(2)] == [(200, b""), (200, LARGEST)]
    writer.close()


@pytest.mark.parametrize("size_bytes", [65 * KIB, len(LARGEST)])
async def test_large_body_takes_the_fast_path_only_while_memory_is_mostly_free(two_buckets, answered, size_bytes):
    server, _ = two_buckets
    buffers = server.cluster.nodes["n1"].services.upload_buffers
    raw = put(body=LARGEST[:size_bytes])
    for used_percent, is_answered in ((35, True), (40, False)):
        answered.clear()
        with await buffers.take(buffers.size_bytes * used_percent // 100):
            assert b"HTTP/1.1 200 OK" in await responses(urlsplit(server.url).port, head_of(raw) + raw.body)
        assert bool(answered) == is_answered


async def test_delayed_write_gets_heartbeats(two_buckets, answered: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    """It waits for the memory of uploads, like any other. The connection ends with its response."""
    server, _ = two_buckets
    monkeypatch.setattr("dynafs.cluster.admission.budget.DELAY_S", 0)
    monkeypatch.setattr("dynafs.cluster.admission.budget.CHECK_INTERVAL_S", 0.01)
    monkeypatch.setattr("dynafs.http.pipeline.heartbeat.SILENCE_S_MAX", 0.01)
    buffers = server.cluster.nodes["n1"].services.upload_buffers
    reader, writer = await asyncio.open_connection("127.0.0.1", urlsplit(server.url).port)
    with await buffers.take(buffers.size_bytes):
        writer.write(head_of(put()) + BODY)
        assert [await next_response(reader, "PUT") for _ in range(2)] == [(100, b"")] * 2
    async with asyncio.timeout(WAIT_S_MAX):
        rest = await reader.read()
    writer.close()
    assert re.search(rb"HTTP/1.1 200 OK\r\n.*Connection: close\r\n", rest, re.DOTALL)
    assert answered[-1] == "new"


@pytest.mark.parametrize("data", [b"1\r\na\r\n" * CHUNKS_MAX, b"01\r\n", b"1;x\r\n", b"0\r\nName: value\r\n"])
def test_chunks_that_can_never_be_plain_are_not_waited_for(data):
    with pytest.raises(BodyIncomplete):
        chunked_body(data)
