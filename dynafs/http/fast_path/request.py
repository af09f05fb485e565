"""A request that the fast parser has read: how it gets its body, sends its response, or falls back.

Rule: nothing is committed before the contents or the delete are handed over to `FileGateway`, the object service. Until
then, a write that meets any obstacle falls back to the general path, where aiohttp parses it again. After the handover
it gets its response here, even if it fails, so it is never carried out twice.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from typing import NamedTuple

from aiohttp import HttpVersion11, web

from dynafs.cluster.admission.budget import ByteBudget
from dynafs.cluster.admission.reservation import Client, Reservation
from dynafs.core.files.layout import SLICE_SIZE_BYTES
from dynafs.errors import BodyIncomplete, DynafsError
from dynafs.http.connections.progress import Progress
from dynafs.http.fast_path.buffering import BufferingConnection
from dynafs.http.fast_path.header_section import FastHead
from dynafs.http.fast_path.loaded_body import LoadedBody
from dynafs.http.fast_path.writes import FRAMING_SIZE_BYTES_MAX, chunked_body
from dynafs.http.pipeline.ready import ReadyResponse, rendered
from dynafs.http.pipeline.request import CONTINUE, Frontend, GeneralPathNeeded, Request
from dynafs.http.recording.record import Delivery, Subject, is_refusal
from dynafs.local.observe import metrics
from dynafs.local.threads.pool import HANDED_SIZE_BYTES_MIN, compute

#: Of the contents of a write.
BODY_SIZE_BYTES_MAX = SLICE_SIZE_BYTES
#: Bodies up to this size are buffered outside the memory budget for uploads. aiohttp buffers more than this.
UNBUDGETED_SIZE_BYTES_MAX = 64 << 10
#: Larger ones reserve their memory before they arrive. So that slow clients cannot use that to fill the budget, they
#: stay on the fast path only while no more than this share of it is in use.
BUDGET_SHARE_MAX = 2 / 5
#: A write whose body takes longer falls back to the general path, which enforces the limits on slow clients.
BODY_WAIT_S = 0.25


class Incoming(NamedTuple):
    """What a handler knows of the body of a write.

    decode: checks the complete body and returns its contents, or raises DynafsError. It may run in a thread.
    size_bytes: the announced size of the body with its framing, or of the contents if that is larger.
    memory, client: the budget for uploads, and whom its bytes are reserved for.
    """

    decode: Callable[[bytes], bytes] = bytes
    size_bytes: int = 0
    memory: ByteBudget | None = None
    client: Client | None = None

    def check_room(self) -> None:
        """Raise GeneralPathNeeded unless the budget is mostly free."""
        memory = self.memory
        if memory is None or memory.held_bytes + self.size_bytes > BUDGET_SHARE_MAX * memory.size_bytes:
            raise GeneralPathNeeded

    def reserve(self) -> Reservation:
        """Reserve the memory of the body without waiting. Raises GeneralPathNeeded."""
        self.check_room()
        reservation = None if self.memory is None else self.memory.try_take(self.size_bytes, self.client)
        if reservation is None:
            raise GeneralPathNeeded
        return reservation


_PLAIN = Incoming()


class FastRequest(Request):
    """A request on the fast path."""

    client: BufferingConnection
    is_fast = True
    version = HttpVersion11
    #: the bytes of the response, once `render` has made them
    output = b""

    def __init__(self, head: FastHead, client: BufferingConnection, frontend: Frontend, progress: Progress) -> None:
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
        self.progress = progress
        self.request_id = progress.request_id
        self.subject = Subject()

    def count_unread_body(self) -> None:
        """Count what has arrived of a body that was not handed over."""
        arrived_bytes = len(self._head.body) + self.client.following_bytes
        self.received_bytes = arrived_bytes if self.content_length is None else min(arrived_bytes, self.content_length)

    def falls_back(self, status: int, error: DynafsError) -> bool:
        """Return whether an error is left to the general path, which also disposes of a body that was not read."""
        if self.is_handed_over or not self.client.can_fall_back:
            return False
        return self._is_write or is_refusal(status, error)

    def hand_over(self, incoming: Incoming = _PLAIN) -> AsyncIterator[bytes] | bytes:
        """Return the object's contents: as bytes if they came with the headers, or as a stream that waits for them.

        Raises GeneralPathNeeded if memory is scarce, and what `incoming.decode` raises.
        """
        if self._head.missing_bytes != 0 or "Expect" in self.headers or incoming.size_bytes >= HANDED_SIZE_BYTES_MIN:
            return self._stream_contents(incoming)
        if incoming.size_bytes > UNBUDGETED_SIZE_BYTES_MAX:
            incoming.check_room()
        contents = incoming.decode(self._head.body)
        self.is_handed_over = True
        return contents

    async def _stream_contents(self, incoming: Incoming) -> AsyncIterator[bytes]:
        """Wait for the body, and yield its contents in one piece.

        A generator runs only when it is read, so a write that is rejected earlier never gets 100 Continue.
        """
        if incoming.size_bytes <= UNBUDGETED_SIZE_BYTES_MAX:
            contents = await self._receive_contents(incoming)
        else:
            self.progress.memory = incoming.reserve()
            contents = await self._receive_contents(incoming)
            self.progress.release_memory()
        if contents:
            yield contents

    async def _receive_contents(self, incoming: Incoming) -> bytes:
        """Send 100 Continue if the client expects it, and return the contents once the body is complete.

        Raises BodyIncomplete after `BODY_WAIT_S`.
        """
        if "Expect" in self.headers:
            self.progress.is_invited = self.client.write(CONTINUE)
        try:
            async with asyncio.timeout(BODY_WAIT_S):
                whole, end = await self._receive_body(incoming.size_bytes)
        except TimeoutError:
            raise BodyIncomplete("the body broke off") from None
        self.received_bytes = len(whole)
        contents = await compute(len(whole), incoming.decode, whole)
        self.client.end_body(end)
        self.is_handed_over = True
        return contents

    async def _receive_body(self, contents_bytes: int) -> tuple[bytes, int]:
        """Wait for the complete body, and remove any chunked transfer encoding.

        contents_bytes: the announced size of the contents, which the body has at least.
        Returns the body, and how many of its bytes on the wire arrived later than the data with the headers.

        Raises BodyIncomplete for a chunked body that the fast path cannot handle.
        """
        first = self._head.body
        missing_bytes = self._head.missing_bytes
        if missing_bytes is not None:  # the request has a Content-Length
            data = b"".join([first, *await self.client.following(missing_bytes)])
            return data[: len(first) + missing_bytes], missing_bytes
        wanted_bytes = max(contents_bytes - len(first), 0)
        while True:
            data = b"".join([first, *await self.client.following(wanted_bytes)])
            if (found := chunked_body(data)) is not None:
                break
            if len(data) > contents_bytes + FRAMING_SIZE_BYTES_MAX:
                raise BodyIncomplete("the body is longer than announced")
            wanted_bytes = len(data) - len(first) + 1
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
            if self._is_write and (self.progress.is_last or not self.is_handed_over or self.client.is_ending):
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
