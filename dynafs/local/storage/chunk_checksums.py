"""Keeps checksums of the blocks of chunks, so that a read neither hashes a chunk again nor needs all of it.

A chunk's id is its hash, but verifying by hash is costly. It takes a third of the time in which a node reads a cached
chunk and sends it, and it needs the whole chunk, however little a client asks for.

So a verified chunk is divided into blocks, and the running CRC-32C at the end of each block is kept ("sums"). To verify
the third to fifth block, a read continues the CRC from the sum after the second, and expects the sum after the fifth.
If there are no sums, or they do not match, the chunk is hashed. A scrub always hashes.

A chunk that is larger than a slice (SLICE_SIZE_BYTES) gets its sums when it is stored, and they are kept in the index.
A smaller chunk gets them when it is read, and only in memory.

In the index, sums have keys of their own, so that the formats of segments and chunk locations stay readable for earlier
releases. Such a release ignores the sums. It cannot make them wrong, because an id always stands for the same bytes.
"""

import struct
from collections import OrderedDict
from collections.abc import Callable
from typing import NamedTuple, Self

from crc32c import crc32c

from dynafs.core.files.layout import SLICE_SIZE_BYTES
from dynafs.local.ports import Body
from dynafs.local.storage.disk import Batch, ChunkPlace, Index, NotCached

#: Chunks with checksums in memory, about 450 bytes each; the least recently used one is dropped.
KNOWN_MAX = 16_384
#: Sums in the index have this many blocks per slice. Sums in memory have up to this many per chunk, so that a large
#: chunk takes no more memory than a small one.
BLOCK_COUNT = 32
#: Prefix of the index rows with checksums; the chunk's id follows.
BLOCKS = b"blocks:"
_SIZES = struct.Struct(">II")
_SUM = struct.Struct(">I")

#: Returns the plain bytes of a chunk from start to stop (exclusive), unverified; None if they are not at hand.
ReadBlocks = Callable[[int, int], bytearray | None]


class BlockSums(NamedTuple):
    """The checksums of one chunk.

    sums: the packed CRC-32C values of its first 0, 1, 2, ... blocks.
    """

    size_bytes: int
    block_bytes: int
    sums: bytes

    @classmethod
    def of(cls, body: Body, block_bytes: int) -> Self:
        """Return the checksums of a body."""
        view = memoryview(body)
        sums = [0]
        for start in range(0, len(body), block_bytes):
            # Getting the interpreter lock back can take longer than a block.
            sums.append(crc32c(view[start : start + block_bytes], sums[-1], gil_release_mode=0))
        return cls(len(body), block_bytes, struct.pack(f">{len(sums)}I", *sums))

    @property
    def crc(self) -> int:
        """The CRC-32C of the whole chunk."""
        return int.from_bytes(self.sums[-_SUM.size :])

    def matches(self, body: Body) -> bool:
        """Return whether a body is the chunk."""
        return len(body) == self.size_bytes and crc32c(body) == self.crc

    def read_range(self, start: int, stop: int, read: ReadBlocks) -> memoryview | None:
        """Return the chunk's bytes from start to stop (exclusive), after reading the blocks that have them. None unless
        these match."""
        size_bytes, block_bytes, sums = self
        if not 0 <= start < stop <= size_bytes:
            return None
        first = start // block_bytes
        after = -(-stop // block_bytes)
        begin = first * block_bytes
        end = min(after * block_bytes, size_bytes)
        (before,) = _SUM.unpack_from(sums, first * _SUM.size)
        (expected,) = _SUM.unpack_from(sums, after * _SUM.size)
        blocks = read(begin, end)
        if blocks is None or len(blocks) != end - begin or crc32c(blocks, before, gil_release_mode=0) != expected:
            return None
        return memoryview(blocks)[start - begin : stop - begin]


def is_large(place: ChunkPlace) -> bool:
    """Return whether a chunk is of the size that has its checksums in the index."""
    return place.chunk_size_bytes > SLICE_SIZE_BYTES


def sums_to_store(body: Body) -> BlockSums | None:
    """Return the checksums of a plain chunk for the index, None if it is too small for that."""
    return BlockSums.of(body, SLICE_SIZE_BYTES // BLOCK_COUNT) if len(body) > SLICE_SIZE_BYTES else None


def sums_to_keep(body: Body) -> BlockSums:
    """Return the checksums of a plain chunk for `ChunkChecksums`."""
    return BlockSums.of(body, max(-(-len(body) // BLOCK_COUNT), 1))


def store_sums(batch: Batch, chunk_id: bytes, sums: BlockSums) -> None:
    """Add the checksums of a chunk to the index."""
    batch.put("node", BLOCKS + chunk_id, _SIZES.pack(sums.size_bytes, sums.block_bytes) + sums.sums)


def remove_sums(batch: Batch, chunk_id: bytes, place: ChunkPlace) -> None:
    """Remove the checksums of a chunk from the index."""
    if is_large(place):
        batch.delete("node", BLOCKS + chunk_id)


def stored_sums(index: Index, chunk_id: bytes, *, cached_only: bool = False) -> BlockSums | None:
    """Return the checksums in the index; None without a well-formed row. Raises StoreError."""
    try:
        get = index.get_cached if cached_only else index.get
        row = get("node", BLOCKS + chunk_id)
    except NotCached:
        return None
    if row is None or len(row) < _SIZES.size:
        return None
    size_bytes, block_bytes = _SIZES.unpack_from(row)
    sums = row[_SIZES.size :]
    is_whole = block_bytes and len(sums) == _SUM.size * (1 + -(-size_bytes // block_bytes))
    return BlockSums(size_bytes, block_bytes, sums) if is_whole else None


class ChunkChecksums:
    """Checksums of chunks that were read lately and matched their ids."""

    def __init__(self) -> None:
        #: least recently used first
        self._known: OrderedDict[bytes, BlockSums] = OrderedDict()

    def find(self, chunk_id: bytes) -> BlockSums | None:
        """Return the checksums of a chunk, None if it has to be hashed."""
        if (known := self._known.get(chunk_id)) is not None:
            self._known.move_to_end(chunk_id)
        return known

    def add(self, chunk_id: bytes, body: bytearray) -> None:
        """Keep the checksums of a body that matches the id."""
        self.keep(chunk_id, sums_to_keep(body))

    def keep(self, chunk_id: bytes, sums: BlockSums) -> None:
        """Like `add`, with the result of `sums_to_keep`."""
        self._known[chunk_id] = sums
        if len(self._known) > KNOWN_MAX:
            self._known.popitem(last=False)
