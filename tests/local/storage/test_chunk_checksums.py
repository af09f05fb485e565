"""Checksums of blocks: which bytes a range needs, and that none of them goes unverified."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dynafs.local.storage import chunk_checksums
from dynafs.local.storage.chunk_checksums import BLOCK_COUNT, ChunkChecksums

pytestmark = pytest.mark.everyday


@given(st.binary(min_size=1, max_size=300), st.data())
def test_range_is_returned_unless_a_block_of_it_is_damaged(body: bytes, data: st.DataObject) -> None:
    """Less than a block is read on either side."""
    start = data.draw(st.integers(0, len(body) - 1))
    stop, flipped = data.draw(st.integers(start + 1, len(body))), data.draw(st.integers(0, len(body) - 1))
    known, stored, was_read = ChunkChecksums(), bytearray(body), set[int]()

    def read(begin: int, end: int) -> bytearray:
        was_read.update(range(begin, end))
        return stored[begin:end]

    assert known.find(b"id") is None
    known.add(b"id", stored)
    sums = known.find(b"id")
    assert sums.read_range(start, stop, read) == body[start:stop]
    assert max(start - min(was_read), max(was_read) + 1 - stop) < len(body) / BLOCK_COUNT
    assert sums.read_range(start, len(body) + 1, read) is None
    assert sums.read_range(start, stop, lambda begin, end: stored[begin : end - 1]) is None
    stored[flipped] ^= 1
    assert sums.read_range(start, stop, read) == (None if flipped in was_read else body[start:stop])
    assert not sums.matches(stored)


def test_least_recently_used_chunk_is_forgotten(monkeypatch) -> None:
    monkeypatch.setattr(chunk_checksums, "KNOWN_MAX", 2)
    sums, body = ChunkChecksums(), bytearray(b"contents")
    sums.add(b"a", body)
    sums.add(b"b", body)
    assert sums.find(b"a").read_range(1, 3, lambda begin, end: body[begin:end]) == b"on"
    sums.add(b"c", body)
    assert [sums.find(one) is not None for one in (b"a", b"b", b"c")] == [True, False, True]
