"""A light S3 client that times each request and never repeats one."""

import ssl
import time
from collections.abc import Mapping
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import NamedTuple

import aiohttp

from dynafs.core.access.signature_v4 import UNSIGNED
from tools.bench.failures.results import Request
from tools.bench.peers.results import CaseFailed
from tools.bench.s3_requests import Signer

#: The read timeout of the AWS command line and of boto3.
REQUEST_S_MAX = 60


class Response(NamedTuple):
    """Of a request that succeeded."""

    body: bytes
    etag: str


def new_session(authority: Path | None) -> aiohttp.ClientSession:
    """Return a session that opens a connection whenever all others are in use."""
    connector = aiohttp.TCPConnector(limit=0, ssl=ssl.create_default_context(cafile=authority))
    timeout = aiohttp.ClientTimeout(total=REQUEST_S_MAX)
    return aiohttp.ClientSession(connector=connector, timeout=timeout, middlewares=[_without_retry])


async def _without_retry(request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
    """Hide a broken connection from aiohttp, which would send the request again."""
    try:
        return await send(request)
    except aiohttp.ClientError as error:
        raise CaseFailed(f"{type(error).__name__}: {error}") from error


@dataclass
class Client:
    """Sends requests one after the other, and adds each to `requests`."""

    session: aiohttp.ClientSession
    url: str
    signer: Signer
    requests: list[Request]
    kind: str = ""
    #: when the fault begins, by the monotonic clock
    fault_at_s: float = 0
    #: when the next request should start. Its time counts from then, so a late start hides no wait.
    due_s: float = 0

    async def send(
        self,
        method: str,
        target: str,
        body: bytes | None = None,
        *,
        headers: Mapping[str, str] | None = None,
        expected: bytes = b"",
    ) -> Response:
        """Return the response. Raises CaseFailed.

        target: the bucket, the key and the query.
        expected: bytes that the body of the response must contain.
        """
        url, signature = self.signer.sign(method, f"{self.url}/{target}", UNSIGNED, headers)
        try:
            async with self.session.request(method, url, data=body, headers={**signature, **(headers or {})}) as answer:
                response = Response(await answer.read(), answer.headers.get("ETag", ""))
            error = _error_in(answer.status, response.body, expected)
        except TimeoutError:
            error = f"no response within {REQUEST_S_MAX} s"
        except (CaseFailed, aiohttp.ClientError) as failure:
            error = str(failure) or type(failure).__name__
        self._note(f"{method} /{target.partition('?')[0]}", error)
        if error:
            raise CaseFailed(f"{method} /{target}: {error}")
        return response

    def _note(self, line: str, error: str) -> None:
        now_s = time.monotonic()
        start_s = round(self.due_s - self.fault_at_s, 3)
        self.requests.append(Request(self.kind, line, start_s, round(1000 * (now_s - self.due_s), 1), error))
        self.due_s = now_s


def _error_in(status: int, body: bytes, expected: bytes) -> str:
    # A copy or a completion can fail after it has sent the status 200.
    if status >= HTTPStatus.MULTIPLE_CHOICES or b"</Error>" in body[-20:]:
        return f"{status} {' '.join(body.decode(errors='replace').split())[:500]}"
    return "" if body == expected or expected in body else "the response has the wrong contents"
