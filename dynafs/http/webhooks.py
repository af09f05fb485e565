"""Calls webhooks over HTTP/1.1; see `ports.webhooks`.

Each event is one request, for which aiohttp's client takes three times as much processor time. Only the
status of the response matters here. Its body is skipped to keep the connection, which is closed in any doubt.
"""

import asyncio
import os
import re
import ssl
from collections.abc import Mapping
from contextlib import suppress
from functools import cached_property, lru_cache
from typing import NamedTuple
from urllib.parse import urlsplit

from dynafs.access.targets import TARGETS_MAX

TIMEOUT_S = 10.0
#: Unused connections are closed at this interval.
IDLE_S = 30.0
BODY_SIZE_BYTES_MAX = 64 << 10

_STATUS = re.compile(rb"http/1\.[01] ([1-5][0-9][0-9])[ \r]")
_LENGTH = re.compile(rb"\r\ncontent-length: ?([0-9]{1,9})\r\n")
_MALFORMED = (EOFError, ValueError, asyncio.LimitOverrunError)
_Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class _Endpoint(NamedTuple):
    """head: the lines that all its requests begin with."""

    host: str
    port: int
    is_secure: bool
    head: str


class HttpWebhooks:
    """Keeps connections open between calls. Its callers limit them per target, so that none waits for another. URLs and
    headers are printable ASCII (`access.targets`)."""

    def __init__(self) -> None:
        self._idle: dict[str, list[_Connection]] = {}
        self._timer: asyncio.TimerHandle | None = None

    async def post(self, url: str, headers: Mapping[str, str], body: bytes) -> str:
        """See `Webhooks.post`."""
        fields = "".join([f"{name}: {value}\r\n" for name, value in headers.items()])
        request = f"{_endpoint(url).head}{fields}Content-Length: {len(body)}\r\n\r\n".encode() + body
        try:
            async with asyncio.timeout(TIMEOUT_S):
                status = await self._send(url, request)
        except TimeoutError:
            return f"no response within {TIMEOUT_S:g} s"
        except ssl.SSLCertVerificationError:
            return "its certificate is not trusted"
        except ssl.SSLError:
            return "the TLS handshake failed"
        except OSError as error:
            number = error.errno or 0
            return f"cannot connect: {os.strerror(number) if number > 0 else 'the host is unknown or unreachable'}"
        except _MALFORMED:
            return "no valid HTTP response"
        if status // 100 == 3:
            return f"status {status}; redirects are not followed"
        return "" if status // 100 == 2 else f"status {status}"

    async def _send(self, url: str, request: bytes) -> int:
        if idle := self._idle.get(url):
            with suppress(OSError, *_MALFORMED):  # the server may have closed it meanwhile
                return await self._exchange(url, idle.pop(), request)
        host, port, is_secure, _ = _endpoint(url)
        connection = await asyncio.open_connection(host, port, ssl=self._tls if is_secure else None)
        return await self._exchange(url, connection, request)

    async def _exchange(self, url: str, connection: _Connection, request: bytes) -> int:
        (reader, writer), is_reusable = connection, False
        try:
            if writer.is_closing():
                raise EOFError
            writer.write(request)
            status, head = await _read_head(reader)
            with suppress(OSError, *_MALFORMED):
                is_reusable = await _skip_body(reader, status, head)
            return status
        finally:
            if is_reusable:
                self._idle.setdefault(url, []).append(connection)
                self._timer = self._timer or asyncio.get_running_loop().call_later(IDLE_S, self._close_idle)
            else:
                writer.transport.abort()

    @cached_property
    def _tls(self) -> ssl.SSLContext:
        return ssl.create_default_context()

    def _close_idle(self) -> None:
        idle, self._idle, self._timer = self._idle, {}, None
        for connections in idle.values():
            for _, writer in connections:
                writer.transport.abort()

    async def close(self) -> None:
        """Close the unused connections."""
        if self._timer is not None:
            self._timer.cancel()
        self._close_idle()


@lru_cache(maxsize=TARGETS_MAX)
def _endpoint(url: str) -> _Endpoint:
    parts = urlsplit(url)
    path, is_secure = (parts.path or "/") + (parts.query and f"?{parts.query}"), parts.scheme == "https"
    head = f"POST {path} HTTP/1.1\r\nHost: {parts.netloc}\r\nUser-Agent: dynafs\r\nContent-Type: application/json\r\n"
    return _Endpoint(parts.hostname or "", parts.port or (443 if is_secure else 80), is_secure, head)


async def _read_head(reader: asyncio.StreamReader) -> tuple[int, bytes]:
    """Return the status of the final response, and its head in lower case."""
    while found := _STATUS.match(head := (await reader.readuntil(b"\r\n\r\n")).lower()):
        if (status := int(found[1])) >= 200:
            return status, head
    raise ValueError("no status line")


async def _skip_body(reader: asyncio.StreamReader, status: int, head: bytes) -> bool:
    """Return whether the connection is ready for another request."""
    if head.startswith(b"http/1.0") or b"\r\nconnection: close" in head:
        return False
    if status in (204, 304):
        return True
    if b"\r\ntransfer-encoding:" in head:
        left_bytes = BODY_SIZE_BYTES_MAX
        while 0 < (size_bytes := int(await reader.readline(), 16)) <= left_bytes:
            left_bytes -= len(await reader.readexactly(size_bytes + 2))
        return size_bytes == 0 and await reader.readline() == b"\r\n"
    length = _LENGTH.search(head)
    if length is None or int(length[1]) > BODY_SIZE_BYTES_MAX:
        return False
    await reader.readexactly(int(length[1]))
    return True
