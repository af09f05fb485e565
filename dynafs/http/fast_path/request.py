"""A request that the fast parser has read: how it gets its body, sends its response, or falls back.

Rule: nothing is committed before the contents or the delete are handed over to `FileGateway`, the object service. Until
then, a write that meets any obstacle falls back to the general path, where aiohttp starts it over. After the handover
it gets its response here, even if it fails, so it is never carried out twice.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from typing import TYPE_CHECKING

from aiohttp import HttpVersion11, web

from dynafs.errors import BodyIncomplete, DynafsError
from dynafs.http.fast_path.header_section import FastHead
from dynafs.http.fast_path.loaded_body import LoadedBody
from dynafs.http.fast_path.ready import ReadyResponse, rendered
from dynafs.http.fast_path.writes import chunked_body
from dynafs.http.recording.record import Delivery, Subject, is_refusal
from dynafs.http.request import Frontend, GeneralPathNeeded, Request
from dynafs.local.observe import metrics

if TYPE_CHECKING:
    from dynafs.http.fast_path.direct_connection import DirectConnection

#: A body is buffered outside the memory budget for uploads until it is complete. aiohttp buffers more than this.
BODY_SIZE_BYTES_MAX = 64 << 10
#: A write whose body takes longer falls back to the general path, which enforces the limits on slow clients.
BODY_WAIT_S = 0.25


class FastRequest(Request):
    """A request on the fast path."""

    client: "DirectConnection"
    is_fast = True
    version = HttpVersion11
    #: the bytes of the response, once `render` has made them
    output = b""

    def __init__(self, head: FastHead, client: "DirectConnection", frontend: Frontend, request_id: str) -> None:
        self._head = head
        self._is_write = head.method not in ("GET", "HEAD")
        self.method = head.method
        self.raw_path = head.path
        self.headers = head.headers
        self.may_have_conditions = head.has_conditions
        self.received_bytes = len(head.body)
        self.content_length = None if head.missing_bytes is None else len(head.body) + head.missing_bytes
        self.client = client
        self.frontend = frontend
        self.dialect = frontend.dialect
        self.request_id = request_id
        self.subject = Subject()

    def falls_back(self, status: int, error: DynafsError) -> bool:
        """Return whether an error is left to the general path, which also disposes of a body that was not read."""
        if self.is_handed_over or self.client.transport is None:  # after a disconnect it would not even be audited
            return False
        return self._is_write or is_refusal(status, error)

    def hand_over(self, decode: Callable[[bytes], bytes] = bytes) -> AsyncIterator[bytes] | bytes:
        """Return the object's contents: as bytes if they came with the headers, or as a stream that waits for them.

        decode: checks the complete body and returns its contents, or raises DynafsError.
        """
        if self._head.missing_bytes != 0 or "Expect" in self.headers:
            return self._stream_contents(decode)
        contents = decode(self._head.body)
        self.is_handed_over = True
        return contents

    async def _stream_contents(self, decode: Callable[[bytes], bytes]) -> AsyncIterator[bytes]:
        """Send 100 Continue if the client expects it, wait for the body, and yield its contents in one piece.

        A generator runs only when it is read, so a write that is rejected earlier never gets 100 Continue.

        Raises BodyIncomplete after `BODY_WAIT_S`.
        """
        if "Expect" in self.headers:
            self.client.invite_body()
        try:
            async with asyncio.timeout(BODY_WAIT_S):
                whole, end = await self._receive_body()
        except TimeoutError:
            raise BodyIncomplete("the body broke off") from None
        self.client.end_body(end)
        self.received_bytes = len(whole)
        contents = decode(whole)
        self.is_handed_over = True
        if contents:
            yield contents

    async def _receive_body(self) -> tuple[bytes, int]:
        """Wait for the complete body, and remove any chunked transfer encoding.

        Returns the body, and how many of its bytes on the wire arrived later than the data with the headers.

        Raises BodyIncomplete for a chunked body that the fast path cannot handle.
        """
        first = self._head.body
        missing_bytes = self._head.missing_bytes
        if missing_bytes is not None:  # the request has a Content-Length
            rest = await self.client.following(missing_bytes)
            return first + rest[:missing_bytes], missing_bytes
        rest = b""
        while (found := chunked_body(first + rest)) is None:
            if len(first) + len(rest) > 2 * BODY_SIZE_BYTES_MAX:
                raise BodyIncomplete("the body is longer than announced")
            rest = await self.client.following(len(rest) + 1)
        body, end = found
        if end < len(first):
            raise BodyIncomplete("another request came in the same piece")
        return body, end - len(first)

    def render(self, response: web.StreamResponse) -> None:
        """Put the bytes of a response into `output`. Raises GeneralPathNeeded if only aiohttp can send it."""
        data = None
        if isinstance(response, ReadyResponse):
            fields = self.frontend.completed(self, response.fields)
            # Without a handover, part of the body may be unread, and must not be mistaken for the next request.
            if self._is_write and (self.is_last or not self.is_handed_over or self.client.is_ending):
                fields["Connection"] = "close"
                self.client.close()
            data = rendered(response.status, fields, response.body, is_head=self.method == "HEAD")
        if data is None:
            raise GeneralPathNeeded
        self.output = data
        metrics.http.fast_path_count += 1

    async def send_loaded(self, head: ReadyResponse, body: LoadedBody) -> None:
        """Send a body as the client takes it, release its memory, and set `delivery`. Raises like `render`."""
        with body.reservation:
            self.render(head)
            is_sent = False
            try:
                if body.fits:  # one write will leave little in the transport's buffer
                    is_connected = self.client.write(self.output, *body.parts)
                    if is_connected and self.client.writing_paused:
                        is_sent = await body.client.finish(self, body.size_bytes, body.client.flush)
                    else:
                        is_sent = is_connected
                elif self.client.write(self.output):
                    is_sent = await body.feed(self)
            finally:
                sent_bytes, cut = (body.size_bytes, "") if is_sent else body.client.shortfall()
                self.delivery = Delivery(head.status, sent_bytes, cut)
