"""Parses the checksum that MinIO keeps of a client's upload: flags, the checksum, and perhaps those of the parts."""

from dynafs.from_minio.volume.model import Checksum, Unreadable
from dynafs.from_minio.volume.packed import Cursor

#: {flag: (algorithm, size in bytes)}
_ALGORITHMS = {2: ("sha256", 32), 4: ("sha1", 20), 8: ("crc32", 4), 16: ("crc32c", 4), 256: ("crc64nvme", 8)}
_HAS_COUNT = 64
_HAS_PARTS = 128
_IS_FULL_OBJECT = 512


def checksum_in(data: bytes) -> Checksum | None:
    """Return the checksum in the internal field `crc`, None if it has none of a known algorithm."""
    cursor = Cursor(data)
    try:
        flags = cursor.varint()
        known = [one for flag, one in _ALGORITHMS.items() if flags & flag]
        if len(known) != 1:
            return None
        algorithm, size_bytes = known[0]
        digest = bytes(cursor.take(size_bytes))
        count = cursor.varint() if flags & _HAS_COUNT else 0
        parts = [bytes(cursor.take(size_bytes)) for _ in range(count if flags & _HAS_PARTS else 0)]
    except Unreadable:
        return None
    is_full_object = flags & _IS_FULL_OBJECT or algorithm == "crc64nvme"
    return Checksum(algorithm, digest, 0 if is_full_object else count, parts)
