"""Decompresses S2, which is Snappy's framing format with one more kind of copy. Snappy's libraries reject that."""

from collections.abc import Iterable, Iterator

from dynafs.from_minio.volume.model import Unreadable
from dynafs.from_minio.volume.packed import Cursor

BLOCK_SIZE_BYTES_MAX = 4 << 20
#: With one of these, a stream begins.
MAGICS = (b"\xff\6\0\0S2sTwO", b"\xff\6\0\0sNaPpY")
_HEADER_SIZE_BYTES = 4
_CHECKSUM_SIZE_BYTES = 4
_COMPRESSED, _PLAIN = range(2)
_FIRST_SKIPPED = 0x80
_LITERAL, _SHORT_COPY, _COPY = range(3)
#: A literal's tag holds lengths below this; otherwise it says how many bytes do.
_LONG_LITERAL = 60
#: {length bits of a repeat: (the number of bytes that follow, what is added to their value)}
_LONG_REPEATS = {5: (1, 8), 6: (2, 260), 7: (3, 65_540)}
_DAMAGED = "its compressed bytes are damaged"


def decompressed(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the blocks of one stream or of several in a row. The caller verifies them. Raises Unreadable."""
    buffer = bytearray()
    for piece in pieces:
        buffer += piece
        while len(buffer) >= (end := _HEADER_SIZE_BYTES + int.from_bytes(buffer[1:_HEADER_SIZE_BYTES], "little")):
            kind = buffer[0]
            body = bytes(buffer[_HEADER_SIZE_BYTES + _CHECKSUM_SIZE_BYTES : end])
            del buffer[:end]
            if kind in (_COMPRESSED, _PLAIN):
                yield body if kind == _PLAIN else _block(body)
            elif kind < _FIRST_SKIPPED:
                raise Unreadable(_DAMAGED)
    if buffer:
        raise Unreadable(_DAMAGED)


def _block(data: bytes) -> bytes:
    cursor = Cursor(data)
    size_bytes = cursor.varint()
    plain = bytearray()
    try:
        if size_bytes <= BLOCK_SIZE_BYTES_MAX:
            _decode(bytes(cursor.rest), plain, size_bytes)
    except IndexError:
        raise Unreadable(_DAMAGED) from None
    if len(plain) != size_bytes:
        raise Unreadable(_DAMAGED)
    return bytes(plain)


def _decode(data: bytes, plain: bytearray, size_bytes: int) -> None:
    """Append literals and copies until the block has its size. This loop is the time of a compressed import."""
    at = offset = 0
    while len(plain) < size_bytes:
        tag = data[at]
        kind = tag & 3
        length = tag >> 2
        at += 1
        if kind == _LITERAL:
            if length >= _LONG_LITERAL:
                end = at + length - _LONG_LITERAL + 1
                length = int.from_bytes(data[at:end], "little")
                at = end
            plain += data[at : at + length + 1]
            at += length + 1
            continue
        if kind == _SHORT_COPY:
            given = (tag & 0xE0) << 3 | data[at]
            count, least = (0, (length & 7) + 4) if given else _LONG_REPEATS.get(length & 7, (0, (length & 7) + 4))
            offset = given or offset
            length = least + int.from_bytes(data[at + 1 : at + 1 + count], "little")
            at += 1 + count
        else:
            end = at + (2 if kind == _COPY else 4)
            offset = int.from_bytes(data[at:end], "little")
            length += 1
            at = end
        if not 0 < offset <= len(plain):
            raise IndexError(offset)
        start = len(plain) - offset
        plain += plain[start : start + length] if length <= offset else (plain[start:] * -(-length // offset))[:length]
