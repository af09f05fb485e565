"""The cache of record digests."""

import random

import pytest

from dynafs.cluster.replica.digests import CACHE_SIZE_BYTES_MAX, RECORD_SIZE_BYTES_MAX, RecordDigests
from dynafs.core.wire.records import record_digest


def test_digest_always_matches_the_current_bytes(rng: random.Random) -> None:
    """Records change, revert, disappear, and evict each other."""
    digests, held = RecordDigests(), dict[bytes, bytes]()
    for _ in range(5000):
        key = b"%d" % rng.randrange(300)
        if rng.random() < 0.3:
            held[key] = rng.choice([b"", rng.randbytes(40), rng.randbytes(RECORD_SIZE_BYTES_MAX - rng.randrange(99))])
        assert digests.of(key, held.get(key, b"")) == record_digest(held.get(key, b""))


@pytest.mark.everyday
def test_cache_size_is_bounded() -> None:
    """With many records, and with records that are too large for the cache."""
    digests = RecordDigests()
    for number in range(300):
        digests.of(b"%d" % number, bytes(RECORD_SIZE_BYTES_MAX - number % 2))
        digests.of(b"large %d" % number, bytes(RECORD_SIZE_BYTES_MAX + 1))
        assert digests.size_bytes <= CACHE_SIZE_BYTES_MAX
    assert digests.size_bytes > CACHE_SIZE_BYTES_MAX // 2
