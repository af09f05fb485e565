"""The buffer of a chunk keeps all bytes in order, in about as much memory as they need."""

import tracemalloc

from hypothesis import given
from hypothesis import strategies as st

from dynafs.cluster.admission.chunk_buffer import PIECE_SIZE_BYTES_MIN, ChunkBuffer

SIZES = st.sampled_from([1, 7, PIECE_SIZE_BYTES_MIN - 1, PIECE_SIZE_BYTES_MIN, 3 * PIECE_SIZE_BYTES_MIN])


@given(st.lists(st.lists(SIZES, max_size=12), max_size=3))
def test_pieces_are_joined_in_order(chunks: list[list[int]]) -> None:
    """Whatever their sizes; the buffer is empty afterwards."""
    buffer, number = ChunkBuffer(), 0
    for sizes in chunks:
        expected = b""
        for size_bytes in sizes:
            number = (number + 1) % 256
            piece = bytes([number]) * size_bytes
            buffer.add(memoryview(piece) if number % 2 else piece)
            expected += piece
            assert buffer.size_bytes == len(expected)
        assert buffer.take() == expected
    assert buffer.size_bytes == 0


def test_tiny_pieces_do_not_multiply_memory() -> None:
    """A client that sends single bytes does not cost an object per byte."""
    tracemalloc.start()
    try:
        buffer = ChunkBuffer()
        for number in range(100_000):
            buffer.add(memoryview(bytes([number % 256])))
        kept_bytes, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert kept_bytes < 2 * buffer.size_bytes
