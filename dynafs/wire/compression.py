"""The compressed form of a chunk: one zstd frame that states the size of its contents.

The frame has no checksum of its own. A chunk's id is the hash of its plain bytes, which verifies both forms.
"""

import sys

from dynafs.wire.frames import BODY_SIZE_BYTES_MAX

if sys.version_info >= (3, 14):
    from compression import zstd
else:
    from backports import zstd

#: On logs, levels 2 to 5 save no more; level 6 saves 3 % for five times the processor time.
LEVEL = 1
#: Smallest saving for which every read of a chunk pays the decompression.
SAVED_SHARE_MIN = 1 / 8
#: The longest header of a frame (RFC 8878).
FRAME_HEADER_SIZE_BYTES_MAX = 18
#: Output per call of the decoder, which would otherwise hold a large chunk twice.
_PIECE_SIZE_BYTES = 256 << 10


def compress(body: bytes | bytearray) -> bytes | None:
    """Return the frame of a chunk, None if it saves too little."""
    frame = zstd.compress(body, LEVEL)
    return frame if len(frame) <= len(body) * (1 - SAVED_SHARE_MIN) else None


def stated_size_bytes(frame: bytes) -> int | None:
    """Return the plain size in a frame's header, None if it has none that a chunk can have."""
    try:
        size_bytes = zstd.get_frame_info(frame).decompressed_size
    except zstd.ZstdError:
        return None
    return size_bytes if size_bytes and size_bytes <= BODY_SIZE_BYTES_MAX else None


def decompress(frame: bytes | bytearray, size_bytes: int) -> bytearray:
    """Return the `size_bytes` bytes in a frame, unverified. The result is empty if the frame holds anything else."""
    body, filled = bytearray(min(size_bytes, BODY_SIZE_BYTES_MAX)), 0
    decoder = zstd.ZstdDecompressor()
    try:
        while not decoder.eof:
            piece = decoder.decompress(b"" if filled else frame, _PIECE_SIZE_BYTES)
            if not (piece or decoder.eof) or filled + len(piece) > len(body):
                return bytearray()
            body[filled : filled + len(piece)] = piece
            filled += len(piece)
    except zstd.ZstdError:
        return bytearray()
    return body if filled == size_bytes and not decoder.unused_data else bytearray()
