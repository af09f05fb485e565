"""The buffer for one chunk of an upload."""

#: Smaller pieces are joined on arrival, because many tiny objects take far more memory than their bytes.
PIECE_SIZE_BYTES_MIN = 4 << 10
#: More pieces are handed on as one: a thread that works through them waits for the interpreter lock after each.
PIECES_MAX = 8

Piece = bytes | bytearray | memoryview


class ChunkBuffer:
    """Collects pieces of a body in order, and joins them once at the end."""

    __slots__ = ("_pieces", "_small", "size_bytes")

    def __init__(self) -> None:
        self._pieces: list[Piece] = []
        #: the last piece, while further small ones are appended to it
        self._small: bytearray | None = None
        self.size_bytes = 0

    def add(self, piece: Piece) -> None:
        """Append a piece without copying a large one: the memory behind a view must not change."""
        self.size_bytes += len(piece)
        if len(piece) >= PIECE_SIZE_BYTES_MIN or not self._pieces:
            self._pieces.append(piece)
            self._small = None
        elif self._small is None:
            self._small = bytearray(piece)
            self._pieces.append(self._small)
        else:
            self._small += piece

    def take(self) -> bytes:
        """Return all bytes and clear the buffer."""
        return b"".join(self.take_pieces())

    def take_pieces(self) -> list[Piece]:
        """Return all bytes in a few pieces, and clear the buffer."""
        pieces = self._pieces
        self._pieces = []
        self._small = None
        self.size_bytes = 0
        return pieces if len(pieces) <= PIECES_MAX else [b"".join(pieces)]
