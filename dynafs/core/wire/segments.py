"""Entries of segment files. They are self-describing, so that the index can be rebuilt from the segments alone.

    0       4        6          8            12          44        60
    | magic | format | key size | body bytes | chunk id  | upload  | crc32c | key … | body …

In format 1 the body is the chunk itself, in format 2 its zstd frames (`compression`). The crc covers the preceding 60
bytes and the key. The chunk id is the BLAKE3 hash of the plain chunk. Key and upload id are those of the first
reference to the chunk.
"""

import re
import struct
from contextlib import suppress
from typing import NamedTuple

from blake3 import blake3
from crc32c import crc32c

from dynafs.core.wire.hashing import feed
from dynafs.errors import RemoteProtocolError

MAGIC = b"DFSc"
PLAIN_FORMAT = 1
COMPRESSED_FORMAT = 2
#: The highest format that this version reads.
SEGMENT_FORMAT = COMPRESSED_FORMAT
_HEADER = struct.Struct(">4sHHI32s16s")
_CRC = struct.Struct(">I")
ENTRY_HEADER_SIZE_BYTES = _HEADER.size + _CRC.size
KEY_SIZE_BYTES_MAX = 2048


class EntryHeader(NamedTuple):
    """The fixed part of an entry's header. The key follows it, then the body."""

    chunk_id: bytes
    upload_id: bytes
    key_size_bytes: int
    body_size_bytes: int
    crc: int
    fixed: bytes
    is_compressed: bool

    @property
    def body_offset(self) -> int:
        """Offset of the body from the start of the entry."""
        return ENTRY_HEADER_SIZE_BYTES + self.key_size_bytes

    @property
    def size_bytes(self) -> int:
        """Size of the whole entry."""
        return self.body_offset + self.body_size_bytes


def encode_entry_header(
    chunk_id: bytes, upload_id: bytes, key: bytes, body_size_bytes: int, *, is_compressed: bool = False
) -> bytes:
    """Return the header with the key, without the body."""
    version = COMPRESSED_FORMAT if is_compressed else PLAIN_FORMAT
    fixed = _HEADER.pack(MAGIC, version, len(key), body_size_bytes, chunk_id, upload_id)
    return fixed + _CRC.pack(crc32c(key, crc32c(fixed))) + key


def decode_entry_header(data: bytes) -> EntryHeader:
    """Return the fixed part of a header. Raises RemoteProtocolError if it is invalid. `is_intact` checks the key."""
    if len(data) < ENTRY_HEADER_SIZE_BYTES:
        raise RemoteProtocolError("a segment ends inside an entry header")
    magic, version, key_size, body_size, chunk_id, upload_id = _HEADER.unpack_from(data)
    if magic != MAGIC or not PLAIN_FORMAT <= version <= SEGMENT_FORMAT or key_size > KEY_SIZE_BYTES_MAX:
        raise RemoteProtocolError("not a segment entry")
    (crc,) = _CRC.unpack_from(data, _HEADER.size)
    fixed = bytes(data[: _HEADER.size])
    return EntryHeader(chunk_id, upload_id, key_size, body_size, crc, fixed, version == COMPRESSED_FORMAT)


def is_intact(header: EntryHeader, key: bytes) -> bool:
    """Return whether the checksum matches the header and the key."""
    return len(key) == header.key_size_bytes and crc32c(key, crc32c(header.fixed)) == header.crc


def ends_with_header(data: bytes, chunk_id: bytes) -> bool:
    """Return whether these bytes end with an intact header and key of a chunk."""
    for found in re.finditer(MAGIC, data):
        entry = data[found.start() :]
        with suppress(RemoteProtocolError):
            header = decode_entry_header(entry)
            if header.chunk_id == chunk_id and is_intact(header, entry[ENTRY_HEADER_SIZE_BYTES:]):
                return True
    return False


def chunk_id_of(body: bytes | bytearray | memoryview) -> bytes:
    """Return the id of a chunk: the BLAKE3-256 hash of its bytes."""
    hasher = blake3()
    feed(hasher, body)
    return hasher.digest()


def transfer_checksum(chunk_id: bytes, body_crc: int) -> int:
    """Return the checksum that ties a body to its id on the way to a disk, given the body's CRC-32C."""
    return int(crc32c(chunk_id, body_crc))
