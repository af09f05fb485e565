"""Calls webhooks with aiohttp's client; see `ports.webhooks`."""

import asyncio
import os
import ssl
from collections.abc import Mapping
from contextlib import suppress
from functools import cached_property

import aiohttp
from aiohttp.http import HttpProcessingError
from yarl import URL

from dynafs.config import OutboundSettings
from dynafs.http.outbound import DIRECT, proxy_failure, proxy_for

TIMEOUT_S = 10.0
#: Only the status matters. A body is read to keep the connection, which is closed beyond these limits.
BODY_SIZE_BYTES_MAX = 64 << 10
BODY_TIMEOUT_S = 0.25

_FAILURES = (aiohttp.ClientError, HttpProcessingError, OSError, ValueError)


class HttpWebhooks:
    """Keeps connections open between calls. Its callers limit them per target, so that none waits for another."""

    def __init__(self, outbound: OutboundSettings = DIRECT) -> None:
        self._outbound = outbound
        self._session: aiohttp.ClientSession | None = None

    async def post(self, url: str, headers: Mapping[str, str], body: bytes) -> str:
        """See `Webhooks.post`."""
        try:
            async with asyncio.timeout(TIMEOUT_S):
                response = await self._send(URL(url, encoded=True), headers, body)  # the query may be signed
        except _FAILURES as error:
            return proxy_failure(error) or _reason(error)
        async with response:
            await _skip_body(response.content)
        if response.status // 100 == 3:
            return f"status {response.status}; redirects are not followed"
        return "" if response.status // 100 == 2 else f"status {response.status}"

    async def _send(self, url: URL, headers: Mapping[str, str], body: bytes) -> aiohttp.ClientResponse:
        session = self._session = self._session or _new_session()
        tls = self._tls if url.scheme == "https" else True
        proxy = proxy_for(self._outbound, url)
        try:
            return await session.post(url, data=body, headers=headers, ssl=tls, allow_redirects=False, proxy=proxy)
        except aiohttp.ClientConnectorError:
            raise
        except aiohttp.ClientConnectionError:
            # The server may just have closed an idle connection, and aiohttp repeats no POST.
            return await session.post(url, data=body, headers=headers, ssl=tls, allow_redirects=False, proxy=proxy)

    @cached_property
    def _tls(self) -> ssl.SSLContext:
        return ssl.create_default_context()

    async def close(self) -> None:
        """Close all connections."""
        session = self._session
        self._session = None
        if session is not None:
            await session.close()


def _new_session() -> aiohttp.ClientSession:
    return aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(limit=0),
        headers={"User-Agent": "dynafs", "Content-Type": "application/json"},
        cookie_jar=aiohttp.DummyCookieJar(),
        timeout=aiohttp.ClientTimeout(),
        auto_decompress=False,
        trust_env=False,
    )


async def _skip_body(body: aiohttp.StreamReader) -> None:
    if not body.is_eof():
        with suppress(EOFError, *_FAILURES):
            async with asyncio.timeout(BODY_TIMEOUT_S):
                await body.readexactly(BODY_SIZE_BYTES_MAX)


def _reason(error: Exception) -> str:
    """Describe an error without its own text, which may repeat the URL or the response."""
    match error:
        case TimeoutError():
            return f"no response within {TIMEOUT_S:g} s"
        case ssl.SSLCertVerificationError():
            return "its certificate is not trusted"
        case ssl.SSLError():
            return "the TLS handshake failed"
        case aiohttp.ClientConnectorError(errno=int(number)) if number > 0:
            return f"cannot connect: {os.strerror(number)}"
        case aiohttp.ClientConnectorError() | ValueError():
            return "cannot connect: the host is unknown or unreachable"
    return "no valid HTTP response"
