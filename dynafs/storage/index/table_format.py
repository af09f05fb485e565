"""Finds the blocks of a key in a table file of RocksDB (block-based, format versions 2 to 6).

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
_PLAIN = 0
_LZ4 = 4
_PARTITIONED = 2
_INDEX_IN_META_VERSION = 6
_LZ4_MORE = 15
_LZ4_MORE_STILL = 255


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
    """Read the end of a table. Raises OSError and FORMAT_ERRORS."""
    end = size_bytes - _FOOTER_BYTES
    footer = os.pread(fd, _FOOTER_BYTES, end)
    if not footer.endswith(_MAGIC):
        raise ValueError("not a block-based table")
    if int.from_bytes(footer[-12:-8], "little") >= _INDEX_IN_META_VERSION:
        meta_bytes = int.from_bytes(footer[13:17], "little") + _TRAILER_BYTES
        meta = dict(_entries(_block(fd, Extent(end - meta_bytes, end))))
        root, _ = _handle(meta[b"rocksdb.index"], 0)
    else:
        extent, at = _handle(footer, 1)
        meta = dict(_entries(_block(fd, extent)))
        root = _handle(footer, at)[0]
    properties = dict(_entries(_block(fd, _handle(meta[b"rocksdb.properties"], 0)[0])))
    return TableLayout(
        root,
        is_partitioned=properties[b"rocksdb.block.based.table.index.type"][0] == _PARTITIONED,
        has_sequence_numbers=not properties[b"rocksdb.index.key.is.user.key"][0],
        has_value_sizes=not properties[b"rocksdb.index.value.is.delta.encoded"][0],
    )


def read_index(fd: int, layout: TableLayout, extent: Extent) -> list[tuple[bytes, Extent]]:
    """Return the blocks that an index block lists, each with an upper bound of its keys. Raises like `read_layout`."""
    block = _block(fd, extent)
    found = []
    at = 0
    end = _entries_end(block)
    while at < end:
        if block[at]:
            raise ValueError("the keys of the index share prefixes")
        key_bytes, at = _varint(block, at + 1)
        if layout.has_value_sizes:
            _, at = _varint(block, at)
        key = block[at : at + key_bytes - (8 if layout.has_sequence_numbers else 0)]
        listed, at = _handle(block, at + key_bytes)
        found.append((key, listed))
    if not found:
        raise ValueError("the index is empty")
    return found


def _entries(block: bytes) -> Iterator[tuple[bytes, bytes]]:
    key = b""
    at = 0
    end = _entries_end(block)
    while at < end:
        shared_bytes, at = _varint(block, at)
        key_bytes, at = _varint(block, at)
        value_bytes, at = _varint(block, at)
        key = key[:shared_bytes] + block[at : at + key_bytes]
        at += key_bytes + value_bytes
        yield key, block[at - value_bytes : at]


def _entries_end(block: bytes) -> int:
    """The entries are followed by the offsets of some of them, and by the number of those."""
    return len(block) - 4 * (1 + int.from_bytes(block[-4:], "little"))


def _handle(data: bytes, at: int) -> tuple[Extent, int]:
    start, at = _varint(data, at)
    size_bytes, at = _varint(data, at)
    return Extent(start, start + size_bytes + _TRAILER_BYTES), at


def _varint(data: bytes, at: int) -> tuple[int, int]:
    value = shift = 0
    while (byte := data[at]) & 0x80:
        value = value | (byte & 0x7F) << shift
        shift = shift + 7
        at = at + 1
    return value | byte << shift, at + 1


def _block(fd: int, extent: Extent) -> bytes:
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
    """Decode a size and an LZ4 block. Index blocks have 4 KiB, which is not worth a library."""
    plain = bytearray()
    _, at = _varint(data, 0)
    while True:
        token = data[at]
        length, at = _lz4_length(token >> 4, data, at + 1)
        plain += data[at : at + length]
        at += length
        if at >= len(data):
            return bytes(plain)
        distance = data[at] | data[at + 1] << 8
        length, at = _lz4_length(token & 15, data, at + 2)
        if not 0 < distance <= len(plain):
            raise ValueError("a match is outside its block")
        start = len(plain) - distance
        length = length + 4
        _checked_size(len(plain) + length)
        # A match that overlaps its own output repeats.
        plain += (plain[start : start + length] * (length // distance + 1))[:length]


def _lz4_length(length: int, data: bytes, at: int) -> tuple[int, int]:
    has_more = length == _LZ4_MORE
    while has_more:
        length = length + data[at]
        has_more = data[at] == _LZ4_MORE_STILL
        at = at + 1
    return length, at
