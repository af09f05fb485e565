"""Usual and odd requests for the fast path, sent in any pieces."""

import asyncio
import random
import re

from aiohttp.http_exceptions import HttpProcessingError
from aiohttp.http_parser import HttpRequestParser

from tests.support.waiting import WAIT_S_MAX

KIB, MIB = 1 << 10, 1 << 20
HOST = b"Host: 127.0.0.1\r\n"
#: What typical clients send.
TYPICAL = [
    HOST,
    HOST + b"User-Agent: curl/7.88.1\r\nAccept: */*\r\n",
    HOST + b"Accept: */*\r\nAccept-Encoding: gzip, deflate\r\nUser-Agent: Python/3.11 aiohttp/3.14.5\r\n",
    b"User-Agent: python-requests/2\r\nAccept-Encoding: gzip\r\nAccept: */*\r\nConnection: keep-alive\r\n" + HOST,
]
#: Pieces that alone or together change what a request means.
LINES = [
    *TYPICAL, b"host: 127.0.0.1\r\n", b"Host: evil.example\r\n", b"Host: 127.0.0.1\n", b"Host:\r\n", b" folded\r\n",
    b"Connection: close\r\n", b"Connection: keep-alive, close\r\n", b"Connection: Upgrade\r\nUpgrade: websocket\r\n",
    b"Content-Length: 3\r\n", b"Content-Length: 0\r\n", b"Transfer-Encoding: chunked\r\n", b"Expect: 100-continue\r\n",
    b"Range: bytes=1-2\r\n", b"If-None-Match: *\r\n", b"Accept : x\r\n", b"Accept: \x00\r\n", b"Accept: \xff\r\n",
    b"Accept: a\rb\r\n", b"Accept:\tx\t\r\n", b"Authorization: Bearer s3cret\r\n", b"Authorization: Bearer wrong\r\n",
    b"Origin: http://evil.example\r\n", b"X-Http-Method: DELETE\r\n", b"\r\n", b"\n", b": x\r\n", b"abc",
    b"Proxy-Connection: close\r\n", b"Sec-WebSocket-Key1: x\r\n", b"Upgrade: h2c\r\n", b"X_a.b: \r\n", b"Host: \r\n",
    b"X-Forwarded-For: 192.0.2.1\r\n", b"Content-Length: \r\n", b"Keep-Alive: timeout=5\r\n", b"TE: trailers\r\n",
]  # fmt: skip
STARTS = [
    b"PUT /v1/files/d/%s HTTP/1.1\r\n", b"PUT /v1/files/d/%s HTTP/1.0\r\n", b"put /v1/files/d/%s HTTP/1.1\r\n",
    b"PUT /v1/files/d/%s?w=1 HTTP/1.1\r\n", b"PUT /v1/files/%s HTTP/1.1\r\n", b"POST /v1/files/d/%s HTTP/1.1\r\n",
    b"PUT  /v1/files/d/%s HTTP/1.1\r\n",
]  # fmt: skip
#: Pieces that change what is stored, or whether it is.
WRITE_LINES = [
    *LINES, b"Content-Type: text/x-own\r\n", b"Content-Type: a\r\nContent-Type: b\r\n", b"X-Meta-A: b\r\n",
    b"If-None-Match: *\r\n", b"If-None-Match: a\r\n", b'If-Match: "a"\r\n', b"Content-Encoding: gzip\r\n",
    b"Content-MD5: x\r\n", b"Idempotency-Key: k\r\n", b"X-Amz-Copy-Source: /d/a\r\n",
    b"Content-Range: bytes 0-1/2\r\n", b"Content-Length: +3\r\n",
]  # fmt: skip
NAMES = [b"a", b"a/b.txt", b"sm%61ll", b"%ff", b"%00", b"a%2Fb", b"%zz", b"", b"x" * 1100]


class _Protocol:
    """What aiohttp's parser needs of a connection."""

    def pause_reading(self) -> None: ...

    def resume_reading(self, resume_parser: bool = True) -> None: ...


def parsed(data: bytes) -> list:
    """Return the messages that aiohttp's parser finds."""
    loop = asyncio.new_event_loop()
    try:
        parser = HttpRequestParser(
            _Protocol(), loop, 1 << 16, max_line_size=KIB, max_field_size=KIB, auto_decompress=False
        )
        return parser.feed_data(data)[0]
    except HttpProcessingError:
        return []
    finally:
        loop.close()


async def responses(port: int, *pieces: bytes, waits: bool = False) -> list[bytes]:
    """Return the sorted lines that a connection sends for these pieces, without those that differ each time.

    waits: half-close only after the response has begun. A proxy that closes earlier has given its request up.
    """
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    for piece in pieces:
        writer.write(piece)
        for _ in range(4):
            # The node runs in this loop, and reads the piece now.
            await asyncio.sleep(0)
    async with asyncio.timeout(WAIT_S_MAX):
        whole = await reader.read(1) if waits else b""
        writer.write_eof()
        whole += await reader.read()
    writer.close()
    return sorted(line for line in whole.split(b"\r\n") if not line.startswith((b"Date: ", b"X-Request-Id: ")))


def cut_in(data: bytes, rng: random.Random) -> int:
    """Return where to cut a request in two. Behind its head only if its body is all that follows, and not behind an
    empty line: what follows a whole request may come too late to spoil its response."""
    head, end, rest = data.partition(b"\r\n\r\n")
    is_body = b"Content-Length: %d" % len(rest) in head.split(b"\r\n")
    cuts = range(1, len(data) if is_body else len(head + end))
    return rng.choice([cut for cut in cuts if not data.endswith(b"\r\n\r\n", 0, cut)])


async def next_response(reader: asyncio.StreamReader, method: str) -> tuple[int, bytes]:
    """Return the status and the body of the next response."""
    async with asyncio.timeout(WAIT_S_MAX):
        head = await reader.readuntil(b"\r\n\r\n")
        size = re.search(rb"\r\nContent-Length: (\d+)\r\n", head)
        return int(head.split()[1]), await reader.readexactly(int(size[1]) if size and method != "HEAD" else 0)


def write(start: bytes, name: bytes, lines: list[bytes], body: bytes, length: int | None = None) -> bytes:
    """Return a request. length: announced, if it is not that of the body."""
    size = b"Content-Length: %d\r\n" % (len(body) if length is None else length)
    return start % name + b"".join(lines) + size + b"\r\n" + body
