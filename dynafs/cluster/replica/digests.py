"""A cache of record digests, so that repeated reads of a record do not hash it again.

In a quorum read, owners reply with a hash of their record, by which the coordinator sees whether they agree.
"""

from collections import OrderedDict

from dynafs.core.wire.records import record_digest

#: Size limit of the cache, which includes the records' bytes.
CACHE_SIZE_BYTES_MAX = 8 << 20
#: The overhead of one entry.
ENTRY_SIZE_BYTES = 300
#: Larger records are not cached.
RECORD_SIZE_BYTES_MAX = 128 << 10


class RecordDigests:
    """An LRU cache of {key: (encoded record, digest)}.

    It needs no invalidation: each lookup compares the bytes, at a fiftieth of the cost of hashing them.
    """

    def __init__(self) -> None:
        self._known: OrderedDict[bytes, tuple[bytes, bytes]] = OrderedDict()
        #: approximate size of the cache
        self.size_bytes = 0

    def of(self, key: bytes, data: bytes) -> bytes:
        """Return the digest of `data`, the encoded record that is stored under a key."""
        known = self._known.get(key)
        if known is not None and known[0] == data:
            self._known.move_to_end(key)
            return known[1]
        digest = record_digest(data)
        if len(data) <= RECORD_SIZE_BYTES_MAX:
            self._cache(key, data, digest)
        return digest

    def _cache(self, key: bytes, data: bytes, digest: bytes) -> None:
        """Add or replace an entry, and evict the least recently used ones beyond the size limit."""
        replaced = self._known.pop(key, None)
        if replaced is not None:
            self.size_bytes -= _entry_size_bytes(key, replaced[0])
        self._known[key] = (data, digest)
        self.size_bytes += _entry_size_bytes(key, data)
        while self.size_bytes > CACHE_SIZE_BYTES_MAX:
            oldest, (dropped, _) = self._known.popitem(last=False)
            self.size_bytes -= _entry_size_bytes(oldest, dropped)


def _entry_size_bytes(key: bytes, data: bytes) -> int:
    return len(key) + len(data) + ENTRY_SIZE_BYTES
