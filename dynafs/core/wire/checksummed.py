"""Checksums for data that is stored on disk and sent between nodes in the same format.

0        1          5
| format | crc32c   | payload
"""

import struct
from collections.abc import Sequence
from itertools import repeat
from operator import itemgetter

from crc32c import crc32c

from dynafs.errors import RemoteProtocolError

PREFIX_SIZE_BYTES = 5
_PREFIX = struct.Struct(">BI")
_prefix_of = itemgetter(slice(PREFIX_SIZE_BYTES))
#: Does not verify the checksum.
payload_of = itemgetter(slice(PREFIX_SIZE_BYTES, None))


def wrap(number: int, payload: bytes) -> bytes:
    """Return a payload preceded by the number of its format and its checksum."""
    return b"%c%s%s" % (number, crc32c(payload).to_bytes(4, "big"), payload)


def unwrap(data: bytes | bytearray | memoryview, number: int, what: str, size_bytes_max: int) -> memoryview:
    """Return the payload. Raises RemoteProtocolError if it is too long, damaged or of another format."""
    if not PREFIX_SIZE_BYTES <= len(data) <= size_bytes_max:
        raise RemoteProtocolError(f"a {what} of {len(data)} bytes")
    view = memoryview(data)
    if view[0] != number:
        raise RemoteProtocolError(f"{what} format {view[0]}, this node reads {number}")
    payload = view[PREFIX_SIZE_BYTES:]
    if crc32c(payload) != int.from_bytes(view[1:PREFIX_SIZE_BYTES], "big"):
        raise RemoteProtocolError(f"a {what} fails its checksum")
    return payload


def check_all(items: Sequence[bytes], number: int, what: str, size_bytes_max: int) -> None:
    """Raise what `unwrap` would for any of many small items, without a Python call for each."""
    expected = b"".join(map(_PREFIX.pack, repeat(number), map(crc32c, map(payload_of, items))))
    if b"".join(map(_prefix_of, items)) != expected or max(map(len, items), default=0) > size_bytes_max:
        for data in items:
            unwrap(data, number, what, size_bytes_max)
