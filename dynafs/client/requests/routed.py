"""Requests for files: reads go to owners of the file, writes to the address that the caller gave.

Reads may be sent twice, so they are hedged. A write depends on the node that receives it, so an owner gets one only in
place of a given node that does not answer, is drained or lacks the master key. It goes to a second address only if the
first one received nothing of it. When a write breaks off, the caller decides whether to repeat it.

A download that is under way goes to another node after 1 s without a byte, and that time doubles with each move. If the
object was replaced meanwhile, `get` begins again, and a stream waits.
"""

import asyncio
from functools import partial
from types import TracebackType
from typing import Self

import aiohttp
import msgspec
from yarl import URL

from dynafs.api import headers
from dynafs.api.operating.nodes import Readiness
from dynafs.api.operating.ring import OwnerNode
from dynafs.client.requests.connection import Connection, Outgoing, Patience, body_of
from dynafs.client.requests.hedging import Hedging
from dynafs.client.requests.placement import TABLE_SIZE_BYTES_MAX, Placement
from dynafs.client.requests.routing import Address, Routing, base_url
from dynafs.config import is_loopback_host
from dynafs.core.files import FileName
from dynafs.errors import AnswerUnexpected, DynafsError, Forbidden, ServerRefused, ServerUnreachable

#: Time to open a connection to an owner, while another address is left to try.
OWNER_CONNECT_TIMEOUT_S = 2.0
#: The same for the address that the caller gave.
GIVEN_CONNECT_TIMEOUT_S = 5.0
#: A read stops waiting for an owner that has shown no sign of life for this long, even if its hedges have failed.
OWNER_READ_TIMEOUT_S = 15.0
#: For this long after a response from the given address, a write goes there without asking whether it still answers.
ANSWER_VALID_S = 1.0
#: For this long after the given node has said that it lacks the master key, owners get the writes.
KEYLESS_S = 60.0
#: Time to fetch the owners, for which the node calls all others.
LEARN_TIMEOUT_S = 10.0
#: Time to probe an address.
PROBE_TIMEOUT_S = 3.0
SMALL_SIZE_BYTES_MAX = 64 << 10
#: Statuses of a node that does not accept this client's token, or the host name in the request.
REFUSED_ACCESS = (401, 403)

_readiness_decoder = msgspec.json.Decoder(Readiness)


class RoutedConnection(Connection):
    """A session that reads a file from its owners, and lets them stand in for the node at `url`."""

    def __init__(self, url: str, token: str = "", *, ca: str = "", is_ring_aware: bool = True) -> None:
        """Set up a client, without connecting yet.

        url: the address of any node, as http://HOST:PORT or https://HOST:PORT.
        token: an access key as ID.SECRET, or the node's http.token, which must then be the same on all nodes.
        ca: the PEM file of the authority that signed the nodes' certificates. By default, the authorities that this
            machine trusts are used.
        is_ring_aware: if False, all requests go to `url`, for example to a proxy in front of the nodes.

        Raises RequestInvalid if an argument is unusable.
        """
        super().__init__(url, token, ca=ca)
        self._is_ring_aware = is_ring_aware
        self._routing: Routing | None = None
        #: For keys without `inspect`, owners only stand in for `url`. Programs rely on that: a grant made at that node
        #: reaches the others seconds later, and a proxy there sees all requests.
        self._prefers_url = False
        self._hedging = Hedging()
        self._url_answers_until_s = 0.0
        self._url_keyless_until_s = 0.0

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
        addresses = self._routing.addresses(file)
        if request.method in ("GET", "HEAD"):
            return await self._read(self._url_first(addresses) if self._prefers_url else addresses, request)
        return await self._write(self._url_first(addresses), request)

    def _url_first(self, addresses: list[Address]) -> list[Address]:
        return [Address(self.url), *(one for one in addresses if one.base != self.url)]

    async def _read(self, addresses: list[Address], request: Outgoing) -> aiohttp.ClientResponse:
        """Return the first good response to a read. Raises as `_send`."""
        *others, last = addresses
        if not others:
            return await self._send_to(last, request)

        def is_unfit(index: int, response: aiohttp.ClientResponse) -> bool:
            is_denied_at_url = addresses[index].node is None and response.status in REFUSED_ACCESS
            return _is_unfit(response) and not is_denied_at_url

        attempts = [partial(self._send_to, one, request, _patience(one, is_write=False)) for one in others]
        index, response = await self._hedging.first([*attempts, partial(self._send_to, last, request)], is_unfit)
        self._suspect(addresses[:index])
        return response

    async def _repeat_elsewhere(
        self, file: FileName, stalled: aiohttp.ClientResponse, fields: dict[str, str]
    ) -> aiohttp.ClientResponse | None:
        """Repeat the GET of a stalled response at other addresses; return None if there are none. Raises as `_send`.

        fields: header fields to add to the request.
        """
        if self._routing is None:
            return None
        base = self.base_of(stalled)
        self._routing.suspect(base)
        others = [one for one in self._routing.addresses(file) if one.base != base]
        target = stalled.url.raw_path_qs.removeprefix(URL(base).raw_path.rstrip("/"))
        fields = {**self._authorization, **self._own_writes.fields("GET", file), **fields}
        return await self._read(others, Outgoing("GET", target, headers=fields)) if others else None

    async def _write(self, addresses: list[Address], request: Outgoing) -> aiohttp.ClientResponse:
        """Send a write to the first address that answers; they begin with the given one. Raises as `_send`."""
        now_s = asyncio.get_running_loop().time()
        has_answered = now_s < self._url_answers_until_s
        is_declining = self._routing is not None and not (self._routing.is_given_serving or self._prefers_url)
        if is_declining or now_s < self._url_keyless_until_s:
            addresses = [*addresses[1:], addresses[0]]
            has_answered = False
        while len(addresses) > 1:
            address = addresses.pop(0 if has_answered else await self._first_to_answer(addresses))
            try:
                return await self._send_to(address, request, _patience(address, is_write=True))
            except (ServerUnreachable, AnswerUnexpected) as error:
                if _may_be_sent(error):
                    raise
            has_answered = False
        return await self._send_to(addresses[0], request)

    async def _first_to_answer(self, addresses: list[Address]) -> int:
        """Return the index of the first address whose node shows a sign of life; 0 if none does."""
        limits = Patience(OWNER_CONNECT_TIMEOUT_S, total_s=PROBE_TIMEOUT_S)
        attempts = [partial(self._send_to, one, Outgoing("GET", "/healthz"), limits) for one in addresses]
        try:
            index, response = await self._hedging.first(attempts, lambda _, found: found.status >= 500)
        except DynafsError:
            return 0
        response.release()
        self._suspect(addresses[:index])
        return index if response.status < 500 else 0

    def _suspect(self, overtaken: list[Address]) -> None:
        if self._routing is not None:
            for address in overtaken:
                self._routing.suspect(address.base)

    async def _send(self, base: str, request: Outgoing, limits: Patience | None = None) -> aiohttp.ClientResponse:
        response = await super()._send(base, request, limits)
        if base == self.url and response.status < 500:
            self._url_answers_until_s = asyncio.get_running_loop().time() + ANSWER_VALID_S
        elif base == self.url and _is_unfit(response):
            self._url_keyless_until_s = asyncio.get_running_loop().time() + KEYLESS_S
        return response

    async def _send_to(
        self, address: Address, request: Outgoing, limits: Patience | None = None
    ) -> aiohttp.ClientResponse:
        """Send a request to an address, and report the outcome to the routing. Raises as `_send`."""
        routing = self._routing
        node = address.node
        if routing is None or node is None:
            return await self._send(address.base, request, limits)
        try:
            response = await self._send(address.base, request, limits)
        except ServerUnreachable, AnswerUnexpected:
            routing.note_failed(node)
            raise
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
        """Check that this very node listens at its address and accepts the token. Raises DynafsError otherwise."""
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
    return is_loopback_host(URL(url).host or "")
