"""Reads MessagePack values one after another, where MinIO stores them without an enclosing array."""

from dynafs.from_minio.volume.model import Unreadable

#: {first byte: the number of bytes that hold the integer, or the length}
_INTEGERS = {0xCC: 1, 0xCD: 2, 0xCE: 4, 0xCF: 8, 0xD0: 1, 0xD1: 2, 0xD2: 4, 0xD3: 8}
_BYTES = {0xC4: 1, 0xC5: 2, 0xC6: 4, 0xD9: 1, 0xDA: 2, 0xDB: 4}
_SHORT_STRINGS = range(0xA0, 0xC0)
_SHORT_INTEGERS = range(0x80)


class Cursor:
    """A position in some bytes. Its methods raise Unreadable."""

    def __init__(self, data: bytes | memoryview) -> None:
        self.rest = memoryview(data)

    def take(self, size_bytes: int) -> memoryview:
        """Return the next bytes."""
        if size_bytes > len(self.rest):
            raise Unreadable("it ends too early")
        taken = self.rest[:size_bytes]
        self.rest = self.rest[size_bytes:]
        return taken

    def integer(self) -> int:
        """Return an integer that is not negative."""
        kind = self.take(1)[0]
        return kind if kind in _SHORT_INTEGERS else self._number(_INTEGERS, kind)

    def value(self) -> memoryview:
        """Return the bytes of a bin or a string."""
        kind = self.take(1)[0]
        return self.take(kind - _SHORT_STRINGS.start if kind in _SHORT_STRINGS else self._number(_BYTES, kind))

    def varint(self) -> int:
        """Return an integer in LEB128, which is not MessagePack's own form."""
        number = 0
        for shift in range(0, 64, 7):
            byte = self.take(1)[0]
            number |= (byte & 0x7F) << shift
            if byte in _SHORT_INTEGERS:
                return number
        raise Unreadable("a number is too long")

    def _number(self, sizes: dict[int, int], kind: int) -> int:
        if kind not in sizes:
            raise Unreadable("a value has the wrong type")
        return int.from_bytes(self.take(sizes[kind]), "big")
