"""Bugs in reading ranges of chunks."""

from dynafs.storage.chunk_checksums import ChunkChecksums, ReadBlocks


def _trust_known_chunks(
    self: ChunkChecksums, chunk_id: bytes, start: int, stop: int, read: ReadBlocks
) -> memoryview | None:
    """Return a range of a chunk that was once verified, without comparing its checksum."""
    found = read(start, stop) if chunk_id in self._known else None
    return None if found is None else memoryview(found)


RANGE_PLANTS = {"range-not-verified": [(ChunkChecksums, "read_range", _trust_known_chunks)]}
