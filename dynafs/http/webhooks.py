"""Calls webhooks over HTTP; see `ports.webhooks`."""

import asyncio
import os
from collections.abc import Mapping

import aiohttp
from yarl import URL

TIMEOUT_S = 10.0
#: A response is read only to keep its connection.
RESPONSE_SIZE_BYTES_MAX = 64 << 10


class HttpWebhooks:
    """Keeps connections open between calls. Its callers limit them per target, so that none waits for another."""

    def __init__(self) -> None:
        self._session: aiohttp.ClientSession | None = None

    async def post(self, url: str, headers: Mapping[str, str], body: bytes) -> str:
        """See `Webhooks.post`. The messages of aiohttp's errors contain the URL, so none is passed on."""
        try:
            async with asyncio.timeout(TIMEOUT_S):
                status = await self._post(url, headers, body)
        except TimeoutError:
            return f"no response within {TIMEOUT_S:g} s"
        except aiohttp.ClientSSLError as error:
            is_untrusted = isinstance(error, aiohttp.ClientConnectorCertificateError)
            return "its certificate is not trusted" if is_untrusted else "the TLS handshake failed"
        except aiohttp.ClientConnectorError as error:
            number = error.errno or 0
            return f"cannot connect: {os.strerror(number) if number > 0 else 'the host is unknown or unreachable'}"
        except (aiohttp.ClientError, OSError, ValueError) as error:
            return f"no valid HTTP response ({type(error).__name__})"
        if status // 100 == 3:
            return f"status {status}; redirects are not followed"
        return "" if status // 100 == 2 else f"status {status}"

    async def _post(self, url: str, headers: Mapping[str, str], body: bytes) -> int:
        if self._session is None:
            self._session = aiohttp.ClientSession(
                connector=aiohttp.TCPConnector(limit=0),
                headers={"Content-Type": "application/json", "User-Agent": "dynafs"},
                cookie_jar=aiohttp.DummyCookieJar(),
                timeout=aiohttp.ClientTimeout(),
                auto_decompress=False,
            )
        request = self._session.post(URL(url, encoded=True), data=body, headers=headers, allow_redirects=False)
        async with request as response:
            left_bytes = RESPONSE_SIZE_BYTES_MAX
            while left_bytes > 0 and (piece := await response.content.readany()):
                left_bytes -= len(piece)
            return response.status

    async def close(self) -> None:
        """Close all connections."""
        if self._session is not None:
            await self._session.close()
