"""Requests for files, sent to owners of the file; `routing` chooses the addresses.

A request goes to a second address only if the first one received nothing of it, or if it is a read: reads may be sent
twice. When a write breaks off, the caller decides whether to repeat it.
"""

import asyncio
from types import TracebackType
from typing import Self

import aiohttp
import msgspec
from yarl import URL

from dynafs.api import headers
from dynafs.api.operating.nodes import Readiness
from dynafs.api.operating.ring import OwnerNode
from dynafs.client.requests.connection import Connection, Outgoing, Patience, body_of
from dynafs.client.requests.placement import TABLE_SIZE_BYTES_MAX, Placement
from dynafs.client.requests.routing import SUSPECT_S, Address, Routing, base_url
from dynafs.config import is_loopback, joined
from dynafs.errors import AnswerUnexpected, DynafsError, Forbidden, ServerRefused, ServerUnreachable
from dynafs.files import FileName

#: To open a connection to an owner, and to the address that the caller gave, while another address is left to try.
OWNER_CONNECT_TIMEOUT_S, GIVEN_CONNECT_TIMEOUT_S = 2.0, 5.0
#: A read goes to another address when the owner has shown no sign of life for this long. A slow owner keeps it, so
#: that an overloaded cluster does not get its reads twice.
OWNER_READ_TIMEOUT_S = 15.0
#: To fetch the owners, for which the node calls all others; to probe an address.
LEARN_TIMEOUT_S, PROBE_TIMEOUT_S = 10.0, 3.0
SMALL_SIZE_BYTES_MAX = 64 << 10
#: Statuses of a node that does not accept this client's token, or the host name in the request.
REFUSED_ACCESS = (401, 403)

_readiness_decoder = msgspec.json.Decoder(Readiness)


class RoutedConnection(Connection):
    """A session that sends requests for a file to one of its owners."""

    def __init__(self, url: str, token: str = "", *, ca: str = "", is_ring_aware: bool = True) -> None:
        """url, ca: see `Connection`. token: http.token of the node, if it has one; all nodes need the same.

        is_ring_aware: False sends all requests to `url`, for example to a proxy in front of the nodes. Raises
        RequestInvalid.
        """
        super().__init__(url, token, ca=ca)
        self._is_ring_aware = is_ring_aware
        self._routing: Routing | None = None
        #: For keys without `inspect`, owners only stand in for `url`. Programs rely on that: a grant made at that node
        #: reaches the others seconds later, and a proxy there sees all requests.
        self._prefers_url = False

    async def __aenter__(self) -> Self:
        """Open the session."""
        await super().__aenter__()
        if self._is_ring_aware:
            self._routing = Routing(self.url, self)
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Close the session."""
        if self._routing is not None:
            await self._routing.close()
        await super().__aexit__(kind, error, trace)

    async def _discover(self) -> None:
        """Learn the other nodes before a long task, so that it survives the failure of the node at `url`."""
        if self._routing is not None:
            await self._routing.discover()

    async def _deliver(self, request: Outgoing, file: FileName | None) -> aiohttp.ClientResponse:
        if file is None or self._routing is None:
            return await super()._deliver(request, file)
        is_write = request.method not in ("GET", "HEAD")
        addresses = self._routing.addresses(file, is_write=is_write)
        if self._prefers_url:
            addresses = [Address(self.url), *(one for one in addresses if one.base != self.url)]
        *others, last = addresses
        for address in others:
            try:
                response = await self._send_to(address, request, _patience(address, is_write=is_write))
            except (ServerUnreachable, AnswerUnexpected) as error:
                if is_write and _may_be_sent(error):
                    raise
            else:
                is_final = is_write or (address.node is None and response.status in REFUSED_ACCESS)
                if is_final or not _is_unfit(response):
                    return response
                response.release()
        return await self._send_to(last, request)

    async def _send_to(
        self, address: Address, request: Outgoing, limits: Patience | None = None
    ) -> aiohttp.ClientResponse:
        """Send a request to an address, and report the outcome to the routing. Raises as `_send`."""
        routing, node = self._routing, address.node
        if routing is None or node is None:
            return await self._send(address.base, request, limits)
        doubt = asyncio.get_running_loop().call_later(SUSPECT_S, routing.suspect, node)
        try:
            response = await self._send(address.base, request, limits)
        except (ServerUnreachable, AnswerUnexpected):
            routing.note_failed(node)
            raise
        finally:
            doubt.cancel()
        if headers.OWNERS in response.headers:
            routing.note_moved()
        if _is_unfit(response):
            routing.note_failed(node)
        return response

    async def placement(self, base: str) -> Placement:
        """Fetch the owners of all files from the node at an address. Raises DynafsError."""
        request = Outgoing("GET", "/v1/ring/owners", headers=self._authorization)
        body = await self._fetch(base, request, TABLE_SIZE_BYTES_MAX, LEARN_TIMEOUT_S)
        return Placement.decode(body, is_near=_is_near(self.url))

    async def probe(self, node: OwnerNode) -> None:
        """Return if this very node listens at its address and accepts the token. Raises DynafsError."""
        base = base_url(self.url, node)
        body = await self._fetch(base, Outgoing("GET", "/readyz"), SMALL_SIZE_BYTES_MAX, PROBE_TIMEOUT_S)
        try:
            found = _readiness_decoder.decode(body)
        except (msgspec.MsgspecError, ValueError, RecursionError) as error:
            raise AnswerUnexpected(f"unexpected response from {base}: {error}", url=base) from error
        if not node.instance or found.instance != node.instance:
            raise AnswerUnexpected(f"{base} is not {node.node}", url=base)
        request = Outgoing("GET", "/v1/cluster", headers=self._authorization)
        try:
            await self._fetch(base, request, SMALL_SIZE_BYTES_MAX, PROBE_TIMEOUT_S)
        except ServerRefused as error:
            if error.remote_code != Forbidden.code:  # a valid key that may not inspect the cluster
                raise
            self._prefers_url = True

    async def _fetch(self, base: str, request: Outgoing, size_bytes_max: int, timeout_s: float) -> bytes:
        """Return the body of a response with status 200. Raises DynafsError."""
        limits = Patience(OWNER_CONNECT_TIMEOUT_S, total_s=timeout_s)
        async with await self._send(base, request, limits) as response:
            if response.status != 200:
                raise await self._error_of(response)
            return await body_of(response, size_bytes_max)


def _patience(address: Address, *, is_write: bool) -> Patience:
    """Return the limits for an address that is not the last one of its request."""
    if address.node is None:
        return Patience(GIVEN_CONNECT_TIMEOUT_S)
    return Patience(OWNER_CONNECT_TIMEOUT_S, None if is_write else OWNER_READ_TIMEOUT_S)


def _is_unfit(response: aiohttp.ClientResponse) -> bool:
    """Return whether a node has refused a request for a reason that another node need not have."""
    return response.status in REFUSED_ACCESS or (response.status == 503 and headers.MASTER_KEY in response.headers)


def _may_be_sent(error: DynafsError) -> bool:
    """Return whether a node may have received part of the request that failed with this error."""
    return not isinstance(error.__cause__, aiohttp.ClientConnectorError | aiohttp.ConnectionTimeoutError)


def _is_near(url: str) -> bool:
    """Return whether the node at a URL is on this machine."""
    return is_loopback(joined(URL(url).host or "", 1))
