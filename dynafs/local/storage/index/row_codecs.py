"""Encodes references and hints as rows of the index.

In this module, `row` is the key of a row. Sizes below are in bytes.

Reference. Row: chunk id (32) | upload id (16). Value: since ms (8) | key of the file.
Hint of a record. Row: target NUL "r" key. Value: since ms (8) | size bytes (4) | is counted (1).
Hint of a chunk. Row: target NUL "c" chunk id (32) upload id (16). Value: as for a record, then the key of the file.

since: wall-clock milliseconds of the creation or last confirmation; for a reference, 0 or 1 if it is released.
Its first byte is 0 for the next two million years. Values from before references had a time contain only the key, which
never begins with a 0 byte.
"""

import struct

from dynafs.local.ports import Hint, Reference

CHUNK_ID_SIZE_BYTES = 32
_SINCE_SIZE_BYTES = 8
_HINT = struct.Struct(">QI?")


def encode_reference(key: bytes, since_ms: int) -> bytes:
    """Return the value of a reference's row."""
    return since_ms.to_bytes(_SINCE_SIZE_BYTES, "big") + key


def decode_reference(row: bytes, value: bytes) -> Reference:
    """Return the reference in a row."""
    chunk_id = row[:CHUNK_ID_SIZE_BYTES]
    upload_id = row[CHUNK_ID_SIZE_BYTES:]
    has_time = value[:1] == b"\0"
    if not has_time:
        return Reference(chunk_id, upload_id, value, 0)
    since_ms = int.from_bytes(value[:_SINCE_SIZE_BYTES], "big")
    return Reference(chunk_id, upload_id, value[_SINCE_SIZE_BYTES:], since_ms)


def reference_in(row: bytes, value: bytes | None) -> Reference | None:
    """Return the reference in a row that was looked up, None if it has no value."""
    return None if value is None else decode_reference(row, value)


def hint_row(hint: Hint) -> bytes:
    """Return the key of a hint's row."""
    item = b"c" + hint.chunk_id + hint.upload_id if hint.chunk_id else b"r" + hint.key
    return hints_start(hint.target) + item


def hints_start(target: str) -> bytes:
    """Return the common prefix of the rows of all hints for a node."""
    return target.encode() + b"\0"


def encode_hint(hint: Hint) -> bytes:
    """Return the value of a hint's row."""
    return _HINT.pack(hint.since_ms, hint.size_bytes, hint.is_counted) + (hint.key if hint.chunk_id else b"")


def decode_hint(row: bytes, value: bytes) -> Hint:
    """Return the hint in a row. Raises struct.error or ValueError for damaged values."""
    target, _, item = row.partition(b"\0")
    since_ms, size_bytes, is_counted = _HINT.unpack_from(value)
    kind = item[:1]
    item = item[1:]
    if kind == b"r":
        return Hint(target.decode(), item, b"", b"", since_ms, size_bytes, is_counted)
    chunk_id = item[:CHUNK_ID_SIZE_BYTES]
    upload_id = item[CHUNK_ID_SIZE_BYTES:]
    return Hint(target.decode(), value[_HINT.size :], chunk_id, upload_id, since_ms, size_bytes, is_counted)
