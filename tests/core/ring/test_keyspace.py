"""Keys and partitions."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dynafs.core.ring import BRANCH_LEAVES, chunk_partition, file_hash, leaf_of, leaves_per_partition, partition_of

pytestmark = pytest.mark.everyday


@given(st.binary(min_size=32, max_size=32), st.integers(0, 16))
def test_partition_of_takes_the_first_bits(hash_bytes: bytes, bits: int) -> None:
    """The partition number consists of the first bits of the hash."""
    expected = int.from_bytes(hash_bytes, "big") >> (256 - bits)
    assert partition_of(hash_bytes, 1 << bits) == expected


def test_file_hash_is_frozen() -> None:
    """The partition of a file must never change between versions of dynafs."""
    assert file_hash(b"demo\0cat.jpg").hex()[:16] == "b0ade3c842215aca"


def test_each_partition_consists_of_whole_leaves():
    for hash_bytes, leaf in ((bytes(32), 0), (b"\x12\x34" + b"\xff" * 30, 0x1234), (b"\xff" * 32, 0xFFFF)):
        assert leaf_of(hash_bytes) == leaf
        for count in (1 << bits for bits in range(17)):
            leaves = leaves_per_partition(count)
            first = chunk_partition(hash_bytes, count) * leaves
            assert leaves * count == 65_536
            assert leaf in range(first, first + leaves), count


def test_default_partition_is_one_branch():
    assert leaves_per_partition(1024) == BRANCH_LEAVES
