"""A chunk that moves to another segment reads the same, whether it was plain or compressed."""

import pytest

from dynafs.core.wire.segments import chunk_id_of
from tests.support.compression import text

pytestmark = pytest.mark.everyday

SIZE_BYTES = 100_000


async def test_chunks_stay_readable_through_the_move_that_compresses_them_and_the_next(box, rng):
    store = box.open()
    bodies = {chunk_id_of(body): body for body in (text(SIZE_BYTES, rng), rng.randbytes(SIZE_BYTES))}
    for chunk_id, body in bodies.items():
        await store.put_chunk(chunk_id, b"u" * 16, b"demo\0file", body)
    for _ in range(2):
        segments = list(store.segment_sizes())
        for segment in segments:
            await store.close_segment(segment)
        for segment in segments:
            await store.move_chunks(list(bodies), segment)
        assert {chunk_id: await store.read_chunk(chunk_id) for chunk_id in bodies} == bodies
        assert {store.chunk_size_bytes(chunk_id) for chunk_id in bodies} == {SIZE_BYTES}
        moved = [size for segment, size in store.segment_sizes().items() if segment not in segments]
        assert SIZE_BYTES < sum(moved) < 1.5 * SIZE_BYTES
