"""Downloads: byte ranges of one version as a stream of verified pieces.

This is the last step of a GET on the entry node, after the quorum read has chosen a version. Its contents are inline in
the record, or in the chunks that its manifest lists. A span is a byte range within one chunk. Each read needs a
reservation, a share of the node's memory budget. A run is a series of chunks that a thread sends straight from this
node's page cache; a cold run must be loaded there first. A pin tells garbage collection not to free the chunks early.
"""

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator, Sequence
from functools import partial
from typing import NamedTuple, Protocol

from dynafs.admission.reservation import Client, Reservation
from dynafs.contents.cached_runs import CachedRuns, load_in_time
from dynafs.contents.lookahead import Lookahead
from dynafs.contents.pins import Pin
from dynafs.coordinator.prefetch import Prefetcher
from dynafs.files import FileName, Version
from dynafs.files.layout import SLICE_SIZE_BYTES, Span, read_size_bytes
from dynafs.files.manifest import PAGE_CHUNKS
from dynafs.ports.rows import CachedRange, ColdRange

#: Sends the first bytes of some ranges to the client, and returns how many; 0 if it cannot.
SendCached = Callable[[Sequence[CachedRange]], Awaitable[int]]


class ChunkSource(Protocol):
    """The source of chunks and of memory for them; see `FileReader`."""

    @property
    def chunks_ahead(self) -> int:
        """Chunks a download may fetch ahead of its client."""
        ...

    @property
    def prefers_whole_reads(self) -> bool:
        """Whether a new download should read whole chunks instead of slices, to avoid a slow link.

        With erasure coding, a whole chunk can be decoded from the nearest fragments. It takes more memory than a slice.
        """
        ...

    @property
    def is_memory_scarce(self) -> bool:
        """Whether a request waits for memory."""
        ...

    async def chunk_ids(self, name: FileName, version: Version, first: int, stop: int) -> tuple[bytes, ...]:
        """Return the ids of the chunks from number `first` to `stop` (exclusive)."""
        ...

    async def read_span(self, name: FileName, version: Version, chunk_id: bytes, span: Span) -> memoryview:
        """Return verified bytes of one chunk."""
        ...

    def cached_range(self, chunk_id: bytes, start: int, stop: int) -> CachedRange | None:
        """Return a handle by which a thread can read a range of a local chunk, or None if it takes `read_span`.

        The handle is a ColdRange if the bytes are not in the page cache yet.
        """
        ...

    async def take(self, size_bytes: int, client: Client | None = None, *, has_begun: bool = False) -> Reservation:
        """Wait for memory for a chunk, and reserve it.

        has_begun: the download is under way, so it may wait longer.
        Raises Overloaded if the wait times out.
        """
        ...

    def try_take(self, size_bytes: int, client: Client | None = None) -> Reservation | None:
        """Reserve memory for a chunk if it is free, else return None."""
        ...


class Piece(NamedTuple):
    """Verified bytes of one requested range.

    number: the index of that range in the request.
    """

    number: int
    data: memoryview


class _Fetch(NamedTuple):
    """A read of one chunk that has started, and the memory reserved for it."""

    #: (range number, span) of all parts of one chunk to send
    spans: list[tuple[int, Span]]
    #: the bytes of the chunk that cover all spans, and where they begin in it
    body: "asyncio.Future[memoryview]"
    start: int
    reservation: Reservation

    def drop(self) -> None:
        """Cancel the read or discard its outcome, and release its memory."""
        if not self.body.done():
            self.body.cancel()
        elif not self.body.cancelled():
            self.body.exception()  # keeps asyncio from logging it as never retrieved
        self.reservation.release()


class Download:
    """Streams byte ranges: fetches chunks ahead while the budget has room, and yields verified pieces in order.

    A chunk that several consecutive ranges touch is read once. Invariant: at most 1 + chunks_ahead fetches are open,
    and each has the bytes of its whole chunk reserved, which it may have to read to verify a part. Each slice of a
    large chunk counts as a chunk here; see `read_size_bytes`. Paced reads reserve less; see `resume`.
    """

    def __init__(
        self,
        source: ChunkSource,
        name: FileName,
        version: Version,
        ranges: Sequence[tuple[int, int]],
        client: Client | None = None,
        prefetcher: Prefetcher | None = None,
    ) -> None:
        """Plan the download without reading anything.

        ranges: (start, stop) offsets in the object; stop is exclusive.
        client: whom the memory is reserved for.
        prefetcher: asks disks to load chunks before they are read.
        """
        self._source = source
        self._name = name
        self._version = version
        self._ranges = ranges
        self._client = client
        self._prefetcher = prefetcher
        manifest = version.manifest
        self._ahead: Iterator[list[tuple[int, Span]]] = iter(())
        self._lookahead: Lookahead | None = None
        self._runs: CachedRuns | None = None
        if manifest:
            keeps_whole = len(ranges) == 1 and source.prefers_whole_reads
            layout = manifest.layout(version.size_bytes)
            self._spans_of = partial(layout.shared_spans, keeps_whole=keeps_whole)
            self._ahead = self._spans_of(ranges)
            if len(ranges) == 1 and ranges[0][1] - ranges[0][0] > SLICE_SIZE_BYTES:
                self._runs = CachedRuns(source.cached_range, layout, ranges[0][1])
                if prefetcher is not None:
                    self._lookahead = Lookahead(prefetcher, layout.spans(*ranges[0]), is_whole=keeps_whole)
        self._next_spans = next(self._ahead, None)
        #: where `_next_spans` begin in the object, if there is one range
        self._next_start = ranges[0][0] if ranges else 0
        self._fetches: deque[_Fetch] = deque()
        #: chunk ids of the current manifest page, and the number of its first chunk
        self._ids: Sequence[bytes] = ()
        self._ids_first = 0
        self._is_paced = False
        #: whether any read so far had to wait for a disk or a peer
        self._has_waited = False
        self._pin: Pin | None = None

    async def begin(self, pin: Pin | None = None) -> None:
        """Read the first chunk, so that a failure can still become an error response.

        pin: the pin of the version, which `close` releases.
        Raises ChunkUnavailable, Overloaded.
        """
        self._pin = pin
        await self._read_first(has_begun=False)

    def detach_pin(self) -> Pin | None:
        """Return the pin for the caller to release, so that the chunks stay pinned between `close` and `resume`."""
        pin = self._pin
        self._pin = None
        return pin

    async def resume(self, ranges: Sequence[tuple[int, int]], *, is_paced: bool) -> "Download":
        """Return a new download of further ranges for the same response, with its first chunk read.

        The caller closes a download to free its memory while a slow client catches up, and then continues with this.

        is_paced: the client is slow, so the ranges are small parts of chunks, and reserve only their own size.
        Raises ChunkUnavailable, Overloaded.
        """
        download = self._of_ranges(ranges)
        await download._follow(self._ids, self._ids_first, is_paced=is_paced)  # noqa: SLF001  of this class
        return download

    def _of_ranges(self, ranges: Sequence[tuple[int, int]]) -> "Download":
        """Return an unstarted download of other ranges of this version. `DecryptingDownload` overrides this."""
        return Download(self._source, self._name, self._version, ranges, self._client, self._prefetcher)

    async def _follow(self, ids: Sequence[bytes], ids_first: int, *, is_paced: bool) -> None:
        """Begin with the page of chunk ids that the previous download has loaded."""
        self._ids = ids
        self._ids_first = ids_first
        self._is_paced = is_paced
        await self._read_first(has_begun=True)

    @property
    def is_memory_scarce(self) -> bool:
        """Whether another request waits for memory. If so, the sender frees a slow client's memory sooner."""
        return self._source.is_memory_scarce

    async def _read_first(self, *, has_begun: bool) -> None:
        """Reserve memory for the first chunk and wait for its bytes. A failure closes the download."""
        if self._next_spans is not None:
            try:
                size_bytes = self._size_bytes(self._next_spans)
                reservation = await self._source.take(size_bytes, self._client, has_begun=has_begun)
                await self._fetch_next(reservation)
                await self._note_wait()
                await asyncio.shield(self._fetches[0].body)
            except BaseException:
                self.close()
                raise

    async def pieces(self, send_cached: SendCached | None = None) -> AsyncGenerator[Piece, None]:
        """Yield the bytes in order, and close the download at the end.

        send_cached: sends runs straight from the page cache; the bytes that it sends are not yielded.
        Raises ChunkUnavailable; the caller must then abort the response.
        """
        if send_cached is None:
            self._runs = None
        try:
            if (inline := self._version.inline) is not None:
                for index, (start, stop) in enumerate(self._ranges):
                    yield Piece(index, memoryview(inline)[start:stop])
                return
            while self._fetches:
                await self._note_wait()
                # Bytes from the page cache are best sent at once, while they are still in the processor's cache.
                if self._has_waited and not self._next_run():
                    await self._fetch_ahead()
                fetch = self._fetches[0]
                body = await asyncio.shield(fetch.body)
                for index, span in fetch.spans:
                    yield Piece(index, body[span.start - fetch.start : span.stop - fetch.start])
                reservation = self._fetches.popleft().reservation
                del body, fetch
                if send_cached is not None and not self._fetches:
                    await self._send_runs(send_cached, reservation)
                await self._keep_one(reservation)
        finally:
            self.close()

    def _next_run(self) -> Sequence[CachedRange]:
        """Return the run that begins at the first byte not fetched yet, empty if there is none."""
        return () if self._runs is None else self._runs.at(self._next_start, self._ids, self._ids_first)

    async def _send_runs(self, send: SendCached, reservation: Reservation) -> None:
        """Send runs until there are no more, one cannot be sent, or another request should get the memory.

        reservation: that of the previous fetch, kept for the bytes that the thread has read but a slow client has not
            taken yet. It is released here only on an error.
        """
        try:
            while self._next_spans is not None and not reservation.should_yield and (run := self._next_run()):
                self._has_waited |= isinstance(run[0], ColdRange)
                self._look_ahead(self._next_spans[0][1].number)
                is_ready = True
                if isinstance(run[0], ColdRange):
                    is_ready = await load_in_time(run[0])
                reservation.restart()
                sent_bytes = 0
                if is_ready:
                    sent_bytes = await send(run)
                if not sent_bytes:
                    assert self._runs is not None
                    self._runs.give_up(self._next_start)
                    return
                self._next_start += sent_bytes
                self._ahead = self._spans_of([(self._next_start, self._ranges[0][1])])
                self._next_spans = next(self._ahead, None)
        except BaseException:
            reservation.release()
            raise

    async def _note_wait(self) -> None:
        """Note whether the oldest fetch waits for a disk or a peer. Once any has, ask disks to load the next chunks."""
        if not self._has_waited:
            await asyncio.sleep(0)  # a read from the page cache ends in its first step
            self._has_waited = not self._fetches[0].body.done()
        self._look_ahead(self._fetches[0].spans[0][1].number)

    def _look_ahead(self, number: int) -> None:
        """Ask disks to load the chunks that follow chunk `number`, if any read has had to wait."""
        if self._has_waited and self._lookahead is not None:
            self._lookahead.advance(number, self._ids, self._ids_first)

    async def _fetch_ahead(self) -> None:
        """Start up to `chunks_ahead` further fetches, as long as memory is free without waiting."""
        while self._next_spans is not None and len(self._fetches) <= self._source.chunks_ahead:
            reservation = self._source.try_take(self._size_bytes(self._next_spans), self._client)
            if reservation is None:
                return
            await self._fetch_next(reservation)

    def _size_bytes(self, spans: list[tuple[int, Span]]) -> int:
        """Return how much memory to reserve for reading these spans of one chunk.

        A paced read, or one of the entire chunk, reserves its own length. Any other reserves the chunk's size, or that
        of a slice if the chunk is large.
        """
        span = _cover(spans)
        return span.stop - span.start if spans[0][1].is_whole or self._is_paced else read_size_bytes(span.size_bytes)

    async def _keep_one(self, reservation: Reservation) -> None:
        """Keep at least one fetch open, so that a download that has started continues.

        reservation: that of the chunk just sent, which the next fetch reuses. It is exchanged for a new one if it is
            too small or a waiting request has priority, and released if no fetch has to start.
        """
        if self._next_spans is None or self._fetches:
            reservation.release()
            return
        size_bytes = self._size_bytes(self._next_spans)
        if reservation.lacks(size_bytes) or reservation.should_yield:
            reservation.release()
            reservation = await self._source.take(size_bytes, self._client, has_begun=True)
        reservation.restart()
        await self._fetch_next(reservation)

    async def _fetch_next(self, reservation: Reservation) -> None:
        """Start reading the next chunk in a task. The fetch takes over the reservation."""
        spans = self._next_spans
        assert spans is not None
        try:
            chunk_id = await self._id_of(spans[0][1].number)
        except BaseException:
            reservation.release()
            raise
        self._next_spans = next(self._ahead, None)
        cover = _cover(spans)
        self._next_start += cover.stop - cover.start
        task = asyncio.ensure_future(self._source.read_span(self._name, self._version, chunk_id, cover))
        self._fetches.append(_Fetch(spans, task, cover.start, reservation))

    async def _id_of(self, index: int) -> bytes:
        """Return the id of a chunk by its number, loading its page of the manifest if necessary."""
        if not self._ids_first <= index < self._ids_first + len(self._ids):
            self._ids_first = index - index % PAGE_CHUNKS
            stop = self._ids_first + PAGE_CHUNKS
            self._ids = await self._source.chunk_ids(self._name, self._version, self._ids_first, stop)
        return self._ids[index - self._ids_first]

    def close(self) -> None:
        """Cancel all fetches and prefetching, and release the memory and the pin."""
        for fetch in self._fetches:
            fetch.drop()
        self._fetches.clear()
        if self._lookahead is not None:
            self._lookahead.close()
        if self._pin is not None:
            self._pin.release()


def _cover(spans: list[tuple[int, Span]]) -> Span:
    """Return the smallest span that contains these spans of one chunk."""
    first = spans[0][1]
    if len(spans) == 1:
        return first
    return first._replace(start=min(span.start for _, span in spans), stop=max(span.stop for _, span in spans))
