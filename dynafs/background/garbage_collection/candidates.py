"""A compact set of the chunks that the collector wants to remove, in 17 bytes each.

A scan of all manifests then flags those that a version still lists. There may be a million candidates, so their ids are
cut to eight bytes, and kept in parallel arrays for binary search.
"""

from array import array
from bisect import bisect_left, bisect_right

from dynafs.core.files.manifest import CHUNK_ID_SIZE_BYTES
from dynafs.core.ring.keyspace import partition_of
from dynafs.local.ports import Reference

_PREFIX_SIZE_BYTES = 8


class Candidates:
    """Expired references that only a scan can decide about, and whether a version lists the chunk.

    Chunks and uploads are known by the beginning of their ids. If two chunks share that, a use of either keeps both.
    """

    def __init__(self) -> None:
        self._chunks = array("Q")
        self._uploads = array("Q")
        self._is_used = bytearray()
        #: the first two bytes of the chunk ids
        self._heads: set[tuple[int, int]] = set()

    def __len__(self) -> int:
        """Return the number of references."""
        return len(self._chunks)

    def add(self, reference: Reference) -> None:
        """Add a reference. They must come in the order of their chunk ids."""
        chunk = _prefix(reference.chunk_id)
        assert not self._chunks or self._chunks[-1] <= chunk
        self._chunks.append(chunk)
        self._uploads.append(_prefix(reference.upload_id))
        self._is_used.append(False)
        self._heads.add((reference.chunk_id[0], reference.chunk_id[1]))

    def partitions(self, partition_count: int) -> set[int]:
        """Return the partitions of the chunks. Two bytes decide that, since there are at most 65,536."""
        return {partition_of(bytes((*head, 0, 0)), partition_count) for head in self._heads}

    def may_be_among(self, ids: bytes) -> bool:
        """Return False if these concatenated ids certainly include no candidate.

        With few candidates, this rules out nearly every manifest without a loop in Python.
        """
        first_bytes = ids[::CHUNK_ID_SIZE_BYTES]
        second_bytes = ids[1::CHUNK_ID_SIZE_BYTES]
        return not self._heads.isdisjoint(zip(first_bytes, second_bytes, strict=False))

    def note_use(self, chunk_id: bytes) -> bool:
        """Note that a version lists a chunk; return whether that is a candidate."""
        places = self._places(chunk_id)
        for place in places:
            self._is_used[place] = True
        return bool(places)

    def __contains__(self, reference: Reference) -> bool:
        """Return whether a reference was added."""
        return any(self._uploads[place] == _prefix(reference.upload_id) for place in self._places(reference.chunk_id))

    def is_used(self, chunk_id: bytes) -> bool:
        """Return whether a use of a candidate's chunk was noted."""
        places = self._places(chunk_id)
        assert places, "the scan was not asked about this chunk"
        return any(self._is_used[place] for place in places)

    def _places(self, chunk_id: bytes) -> range:
        """Return the array indexes of the references to a chunk."""
        chunks = self._chunks
        chunk = _prefix(chunk_id)
        first = bisect_left(chunks, chunk)
        is_here = first < len(chunks) and chunks[first] == chunk
        return range(first, bisect_right(chunks, chunk, first) if is_here else first)


def _prefix(some_id: bytes) -> int:
    return int.from_bytes(some_id[:_PREFIX_SIZE_BYTES])
