"""Joining: contents made of chunks that are stored already, and of some bytes between them."""

from collections import deque
from typing import NamedTuple

import msgspec
from blake3 import blake3

from dynafs.core.files import FileName, Manifest, Version
from dynafs.core.files.layout import RUNS_MAX, Layout, Span, join_layouts
from dynafs.core.files.manifest import CHUNK_ID_SIZE_BYTES, FILE_CHUNKS_MAX, PAGE_CHUNKS
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import RequestInvalid
from dynafs.objects.contents.assembly import Assembly, AssemblyServices

#: Chunks that are referred to at once, at most this many and a page.
REFERRED_AT_ONCE = 8 * PAGE_CHUNKS
_PAGE_SIZE_BYTES = PAGE_CHUNKS * CHUNK_ID_SIZE_BYTES


class Contents(NamedTuple):
    """The joined contents, as a version describes them.

    digest: 32 hexadecimal digits. If `is_even`, this is the ETag that an upload in one request would get.
    is_even: whether the chunks are those that an upload in one request would have.
    """

    size_bytes: int
    digest: str
    is_even: bool
    inline: bytes | None = None
    manifest: Manifest | None = None

    def added_to(self, draft: Version, etag: str) -> Version:
        """Return a draft with these contents."""
        return msgspec.structs.replace(
            draft, size_bytes=self.size_bytes, etag=etag, inline=self.inline, manifest=self.manifest
        )


class _ChunkIds:
    """The ids of all chunks, in pages as soon as they are too many for a manifest."""

    def __init__(self, assembly: Assembly) -> None:
        self._assembly = assembly
        self._hash = blake3()
        self._last = bytearray()
        self._pages = bytearray()
        self.count = 0

    async def add(self, ids: bytes) -> None:
        """Add concatenated ids. Raises RequestInvalid for too many."""
        self._hash.update(ids)
        self._last += ids
        self.count += len(ids) // CHUNK_ID_SIZE_BYTES
        if self.count > FILE_CHUNKS_MAX:
            raise RequestInvalid(
                "parts", f"an object has at most {FILE_CHUNKS_MAX} chunks; use a bucket with larger ones"
            )
        while len(self._last) > _PAGE_SIZE_BYTES:
            await self._store_page()

    async def _store_page(self) -> None:
        page = bytes(self._last[:_PAGE_SIZE_BYTES])
        del self._last[: len(page)]
        self._pages += chunk_id_of(page)
        await self._assembly.store(chunk_id_of(page), page)

    async def manifest(self, layout: Layout) -> Manifest:
        """Return the manifest of all chunks."""
        is_paged = bool(self._pages)
        if is_paged:
            await self._store_page()
        listed = bytes(self._pages or self._last)
        runs = () if layout.is_even else layout.runs
        return Manifest(layout.chunk_size_bytes, listed, is_paged, runs)

    def digest(self) -> str:
        """Return the same as `etag_of` for these chunks."""
        return (bytes(self._last).hex() if self.count == 1 else self._hash.hexdigest())[:32]


class Joiner:
    """Joins chunks and bytes, in order, into the contents of a version that an assembly commits."""

    def __init__(self, services: AssemblyServices, assembly: Assembly, chunk_size_bytes: int) -> None:
        """Start with empty contents. Added bytes are cut into new chunks of `chunk_size_bytes`."""
        self._services = services
        self._assembly = assembly
        self._chunk_size_bytes = chunk_size_bytes
        self._ids = _ChunkIds(assembly)
        self._layouts: list[Layout] = []
        #: bytes that are not stored yet
        self._rest = bytearray()
        #: the size of the row of bytes that they belong to
        self._row_size_bytes = 0
        #: chunks that are not referred to yet
        self._waiting: list[bytes] = []

    async def add_bytes(self, data: bytes | memoryview) -> None:
        """Add bytes. Raises WriteQuorumLost."""
        self._rest += data
        self._row_size_bytes += len(data)
        while len(self._rest) > self._chunk_size_bytes:
            await self._store(bytes(self._rest[: self._chunk_size_bytes]))

    async def _store(self, chunk: bytes) -> None:
        del self._rest[: len(chunk)]
        chunk_id = chunk_id_of(chunk)
        await self._assembly.store(chunk_id, chunk)
        await self._ids.add(chunk_id)

    async def _end_row(self) -> None:
        if self._rest:
            await self._store(bytes(self._rest))
        if self._row_size_bytes:
            self._layouts.append(Layout(self._chunk_size_bytes, ((1, self._row_size_bytes),)))
            self._row_size_bytes = 0

    async def add_chunks(self, name: FileName, version: Version, layout: Layout, first: int = 0) -> None:
        """Add chunks of a stored version, beginning with the number `first`.

        layout: the layout of just the chunks to add.

        Raises QuorumError or ChunkUnavailable.
        """
        self._assembly.pin(version)
        await self._end_row()
        self._layouts.append(layout)
        stop = first + layout.chunk_count
        for start in range(first, stop, PAGE_CHUNKS):
            ids = await self._services.files.chunk_ids(name, version, start, min(start + PAGE_CHUNKS, stop))
            await self._ids.add(b"".join(ids))
            self._waiting += ids
            if len(self._waiting) >= REFERRED_AT_ONCE:
                await self._refer()

    async def add_range(self, name: FileName, version: Version, start: int, stop: int, *, may_add_run: bool) -> None:
        """Add the bytes from `start` to `stop` (exclusive) of a stored version.

        Only the first and the last chunk are read, and only if the range covers them in part.

        may_add_run: whether the rest of a first chunk may become a run of its own. If not, such a range is rewritten
            completely.

        Raises QuorumError, ChunkUnavailable or Overloaded.
        """
        if version.manifest is None:
            await self.add_bytes((version.inline or b"")[start:stop])
            return
        self._assembly.pin(version)
        layout = version.manifest.layout(version.size_bytes)
        spans = deque(layout.spans(start, stop))
        if spans and not spans[0].is_whole:
            await self._add_slice(name, version, spans.popleft())
            while spans and not may_add_run:
                await self._add_slice(name, version, spans.popleft())
        last = spans.pop() if spans and not spans[-1].is_whole else None
        if spans:
            await self.add_chunks(name, version, layout.of_chunks(spans), spans[0].number)
        if last is not None:
            await self._add_slice(name, version, last)

    async def _add_slice(self, name: FileName, version: Version, span: Span) -> None:
        files = self._services.files
        with await files.take(span.size_bytes):
            (chunk_id,) = await files.chunk_ids(name, version, span.number, span.number + 1)
            await self.add_bytes(await files.read_span(name, version, chunk_id, span))

    async def _refer(self) -> None:
        ids = self._waiting
        self._waiting = []
        await self._assembly.add(ids, max(one.chunk_size_bytes for one in self._layouts))

    async def finish(self) -> Contents:
        """Return the contents once all of their chunks are referred to. Raises RequestInvalid, QuorumError,
        ChunkUnavailable."""
        if not self._ids.count and len(self._rest) <= self._services.inline_limit_bytes:
            inline = bytes(self._rest)
            return Contents(len(inline), chunk_id_of(inline).hex()[:32], is_even=True, inline=inline)
        await self._end_row()
        layout = join_layouts(self._layouts)
        if len(layout.runs) > RUNS_MAX:
            raise RequestInvalid("parts", f"their sizes change more than {RUNS_MAX} times; use equal ones")
        if self._waiting:
            await self._refer()
        digest = self._ids.digest()
        manifest = await self._ids.manifest(layout)
        return Contents(layout.size_bytes, digest, layout.is_even, manifest=manifest)
