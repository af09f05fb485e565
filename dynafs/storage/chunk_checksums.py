"""Checksums of chunks that are read often, so that a read neither hashes a chunk again nor needs all of it.

Problem: hashing a chunk takes a third of the time in which a node reads it from the page cache and sends it, and the
hash can only verify the whole chunk, however little of it a client asks for.

Rule: a chunk is first compared with its id, which is its BLAKE3 hash. The running CRC-32C of the bytes that matched is
kept in memory for the end of each block, so that one computation verifies any run of blocks. Later reads from the page
cache are compared with that. Whatever comes from the disk is hashed, so a scrub never relies on a checksum.

Alternatives: checksums in the segments would help the first read too, but change the format, and leave existing data
out.
"""

from array import array
from collections import OrderedDict
from collections.abc import Callable

from crc32c import crc32c

#: Chunks with checksums in memory, about 450 bytes each; the least recently used one is dropped.
KNOWN_MAX = 16_384
#: Blocks of a chunk, whatever its size: a fixed block size would let large chunks take more memory.
BLOCK_COUNT = 32

#: Returns the stored bytes of a chunk from start to stop (exclusive), unverified; None if they are not at hand.
ReadBlocks = Callable[[int, int], bytearray | None]


class ChunkChecksums:
    """Checksums of chunks that matched their ids."""

    def __init__(self) -> None:
        #: {chunk id: (size of the chunk, CRC-32C of its first 0, 1, 2, ... blocks)}, least recently used first
        self._known: OrderedDict[bytes, tuple[int, array[int]]] = OrderedDict()

    def has(self, chunk_id: bytes, body: bytearray) -> bool:
        """Return whether the body is known to match the id. If not, it has to be hashed."""
        known = self._known.get(chunk_id)
        if known is None or len(body) != known[0] or crc32c(body) != known[1][-1]:
            return False
        self._known.move_to_end(chunk_id)
        return True

    def read_range(self, chunk_id: bytes, start: int, stop: int, read: ReadBlocks) -> memoryview | None:
        """Return a chunk's bytes from start to stop (exclusive), after reading and verifying the blocks that have them.
        None unless they are known to match the id: then the whole chunk has to be read."""
        known = self._known.get(chunk_id)
        if known is None or not 0 <= start < stop <= known[0]:
            return None
        size_bytes, sums = known
        block_bytes = _block_size_bytes(size_bytes)
        first, after = start // block_bytes, -(-stop // block_bytes)
        begin, end = first * block_bytes, min(after * block_bytes, size_bytes)
        blocks = read(begin, end)
        if blocks is None or len(blocks) != end - begin or _checksum(blocks, sums[first]) != sums[after]:
            return None
        self._known.move_to_end(chunk_id)
        return memoryview(blocks)[start - begin : stop - begin]

    def add(self, chunk_id: bytes, body: bytearray) -> None:
        """Keep the checksums of a body that matches the id."""
        view, block_bytes, sums = memoryview(body), _block_size_bytes(len(body)), array("I", [0])
        for start in range(0, len(body), block_bytes):
            sums.append(_checksum(view[start : start + block_bytes], sums[-1]))
        self._known[chunk_id] = len(body), sums
        if len(self._known) > KNOWN_MAX:
            self._known.popitem(last=False)


def _block_size_bytes(chunk_size_bytes: int) -> int:
    return max(-(-chunk_size_bytes // BLOCK_COUNT), 1)


def _checksum(blocks: bytearray | memoryview, before: int) -> int:
    """Continue a checksum. It keeps the interpreter lock, since getting that back can take longer than a block."""
    return int(crc32c(blocks, before, gil_release_mode=0))
