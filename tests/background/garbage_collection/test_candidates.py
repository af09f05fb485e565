"""The compact set of chunks that a manifest scan is asked about."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dynafs.background.garbage_collection.candidates import Candidates
from dynafs.core.ring.keyspace import PARTITION_COUNT_MAX, partition_of
from dynafs.local.ports import Reference

pytestmark = pytest.mark.everyday

#: Few different bytes, so that ids often share their beginning.
IDS = st.tuples(*[st.sampled_from([b"\0" * 4, b"\0\xff\0\0", b"\xff" * 4])] * 3).map(
    lambda one: b"".join(one).ljust(32)
)


@given(st.sets(IDS), st.lists(IDS))
def test_no_listed_chunk_counts_as_unused(dead: set[bytes], listed: list[bytes]) -> None:
    candidates = Candidates()
    for chunk_id in sorted(dead):
        candidates.add(Reference(chunk_id, b"1" * 16, b"key", 0))
    for count in (1, 1024, PARTITION_COUNT_MAX):
        assert candidates.partitions(count) == {partition_of(one, count) for one in dead}
    if candidates.may_be_among(b"".join(listed)):
        for chunk_id in listed:
            candidates.note_use(chunk_id)
    for chunk_id in dead:
        assert candidates.is_used(chunk_id) == any(one[:8] == chunk_id[:8] for one in listed)
        assert Reference(chunk_id, b"1" * 16, b"key", 0) in candidates
        assert Reference(chunk_id, b"2" * 16, b"key", 0) not in candidates
