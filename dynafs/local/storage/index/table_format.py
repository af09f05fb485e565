"""Parses just enough of a RocksDB table file (block-based, format versions 2 to 6) to find the blocks of a key.

A table ends with a footer, which points to the metaindex block. These two lead to the table's properties and its block
index, which lists the blocks of rows. Each such pointer is a block handle: an offset and a size, as varints. The
parsers here take an offset `at`, and return a value together with the offset after it.

Checksums are not verified, so the locations are good for reading ahead and for nothing else.
"""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

#: What the functions here raise for a damaged table or an unknown format.
FORMAT_ERRORS = (ValueError, LookupError, OverflowError)
#: No index block is this large, so a damaged size cannot use up the memory.
BLOCK_BYTES_MAX = 4 << 20
#: The filter and the block index are at the end of a table, and seldom larger than this.
TABLE_END_BYTES = 2 << 20
_MAGIC = 0x88E241B785F4CFF7.to_bytes(8, "little")
_FOOTER_BYTES = 53
#: After each block: its kind of compression and its checksum.
_TRAILER_BYTES = 5
#: Kinds of compression.
_PLAIN = 0
_LZ4 = 4
#: The type of a block index that has two levels.
_PARTITIONED = 2
#: From this format version on, the handle of the block index is in the metaindex instead of the footer.
_INDEX_IN_META_VERSION = 6
#: The size of the sequence number and type that RocksDB may append to a key.
_SEQUENCE_BYTES = 8
#: An LZ4 length continues in the next byte if its first four bits, or a later byte, have their highest value.
_LZ4_MORE = 15
_LZ4_MORE_STILL = 255
_LZ4_MATCH_BYTES_MIN = 4


class Extent(NamedTuple):
    """A range of bytes in a file."""

    start: int
    stop: int


class TableLayout(NamedTuple):
    """Where a table's block index starts, and how it is encoded."""

    root: Extent
    #: the root lists partitions of the index, not blocks of rows
    is_partitioned: bool
    has_sequence_numbers: bool
    has_value_sizes: bool


def is_complete(table: Path) -> bool:
    """Return whether a table has been written to its end. Raises OSError."""
    return read_end(table, len(_MAGIC)) == _MAGIC


def read_end(table: Path, size_bytes: int) -> bytes:
    """Return up to this many of a table's last bytes. Raises OSError."""
    with table.open("rb") as file:
        file.seek(max(file.seek(0, os.SEEK_END) - size_bytes, 0))
        return file.read(size_bytes)


def read_layout(fd: int, size_bytes: int) -> TableLayout:
    """Read a table's layout from its footer and properties. Raises OSError and FORMAT_ERRORS."""
    footer_start = size_bytes - _FOOTER_BYTES
    footer = os.pread(fd, _FOOTER_BYTES, footer_start)
    if not footer.endswith(_MAGIC):
        raise ValueError("not a block-based table")
    # The version has the 4 bytes before the magic number.
    format_version = int.from_bytes(footer[-12:-8], "little")
    if format_version >= _INDEX_IN_META_VERSION:
        # The metaindex lies just before the footer, which has only its size.
        meta_bytes = int.from_bytes(footer[13:17], "little") + _TRAILER_BYTES
        metaindex = dict(_entries(_read_block(fd, Extent(footer_start - meta_bytes, footer_start))))
        root, _ = _parse_handle(metaindex[b"rocksdb.index"], 0)
    else:
        # The footer has one byte for the checksum type, and then the handles of the metaindex and the index.
        extent, at = _parse_handle(footer, 1)
        metaindex = dict(_entries(_read_block(fd, extent)))
        root, _ = _parse_handle(footer, at)
    properties_extent, _ = _parse_handle(metaindex[b"rocksdb.properties"], 0)
    properties = dict(_entries(_read_block(fd, properties_extent)))
    return TableLayout(
        root,
        is_partitioned=properties[b"rocksdb.block.based.table.index.type"][0] == _PARTITIONED,
        has_sequence_numbers=not properties[b"rocksdb.index.key.is.user.key"][0],
        has_value_sizes=not properties[b"rocksdb.index.value.is.delta.encoded"][0],
    )


def read_index(fd: int, layout: TableLayout, extent: Extent) -> list[tuple[bytes, Extent]]:
    """Return the blocks that an index block lists, each with an upper bound of its keys. Raises like `read_layout`."""
    block = _read_block(fd, extent)
    suffix_bytes = _SEQUENCE_BYTES if layout.has_sequence_numbers else 0
    entries = []
    at = 0
    end = _entries_end(block)
    while at < end:
        shared_bytes = block[at]
        if shared_bytes:
            raise ValueError("the keys of the index share prefixes")
        key_bytes, at = _parse_varint(block, at + 1)
        if layout.has_value_sizes:
            _, at = _parse_varint(block, at)
        key = block[at : at + key_bytes - suffix_bytes]
        block_extent, at = _parse_handle(block, at + key_bytes)
        entries.append((key, block_extent))
    if not entries:
        raise ValueError("the index is empty")
    return entries


def _entries(block: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yield the keys and values of a block. Each key is stored without the prefix it shares with the previous one."""
    key = b""
    at = 0
    end = _entries_end(block)
    while at < end:
        shared_bytes, at = _parse_varint(block, at)
        key_bytes, at = _parse_varint(block, at)
        value_bytes, at = _parse_varint(block, at)
        key = key[:shared_bytes] + block[at : at + key_bytes]
        at += key_bytes + value_bytes
        yield key, block[at - value_bytes : at]


def _entries_end(block: bytes) -> int:
    """Return where a block's entries end. Its restart offsets and their count follow, with 4 bytes each."""
    restarts = int.from_bytes(block[-4:], "little")
    return len(block) - 4 * (1 + restarts)


def _parse_handle(data: bytes, at: int) -> tuple[Extent, int]:
    start, at = _parse_varint(data, at)
    size_bytes, at = _parse_varint(data, at)
    return Extent(start, start + size_bytes + _TRAILER_BYTES), at


def _parse_varint(data: bytes, at: int) -> tuple[int, int]:
    """Parse an integer with 7 bits per byte, the lowest first. The top bit of a byte says that another follows."""
    value = 0
    shift = 0
    while (byte := data[at]) & 0x80:
        value |= (byte & 0x7F) << shift
        shift += 7
        at += 1
    return value | byte << shift, at + 1


def _read_block(fd: int, extent: Extent) -> bytes:
    data = os.pread(fd, _checked_size(extent.stop - extent.start), extent.start)
    body = data[:-_TRAILER_BYTES]
    compression = data[-_TRAILER_BYTES]
    if compression not in (_PLAIN, _LZ4):
        raise ValueError(f"unknown compression {compression}")
    return body if compression == _PLAIN else _decompress(body)


def _checked_size(size_bytes: int) -> int:
    if size_bytes > BLOCK_BYTES_MAX:
        raise ValueError("the block is too large")
    return size_bytes


def _decompress(data: bytes) -> bytes:
    """Decode a size and an LZ4 block. Index blocks have 4 KiB, which is not worth a library.

    LZ4 alternates between literal bytes and a match, which repeats earlier output. A token has the lengths of both.
    """
    plain = bytearray()
    _, at = _parse_varint(data, 0)
    while True:
        token = data[at]
        literal_bytes, at = _lz4_length(token >> 4, data, at + 1)
        plain += data[at : at + literal_bytes]
        at += literal_bytes
        if at >= len(data):
            return bytes(plain)
        distance = data[at] | data[at + 1] << 8
        match_bytes, at = _lz4_length(token & 15, data, at + 2)
        if not 0 < distance <= len(plain):
            raise ValueError("a match is outside its block")
        start = len(plain) - distance
        match_bytes += _LZ4_MATCH_BYTES_MIN
        _checked_size(len(plain) + match_bytes)
        # A match that overlaps its own output repeats.
        pattern = plain[start : start + match_bytes]
        repeats = match_bytes // distance + 1
        plain += (pattern * repeats)[:match_bytes]


def _lz4_length(length: int, data: bytes, at: int) -> tuple[int, int]:
    has_more = length == _LZ4_MORE
    while has_more:
        length += data[at]
        has_more = data[at] == _LZ4_MORE_STILL
        at += 1
    return length, at
