"""The spool: one temporary file for the slices that uploads have no memory for.

It is never synced, and its slots are reused, so most of it stays in the page cache. It is closed with its last slot.
"""

import asyncio
import threading
from collections.abc import Sequence
from contextlib import suppress
from io import BytesIO, RawIOBase

from dynafs.errors import StoreFailed, StoreFull
from dynafs.files.layout import SLICE_SIZE_BYTES
from dynafs.observe import metrics
from dynafs.storage.disk import Disk
from dynafs.storage.os_errors import translate
from dynafs.storage.watermarks import Watermarks

#: Slices of all uploads together: enough for 1,365 of them in chunks of 4 MiB.
SLOTS_MAX = 4096


class DiskSpool:
    """The port Spool."""

    def __init__(self, disk: Disk, marks: Watermarks) -> None:
        self._disk = disk
        self._marks = marks
        self._file: RawIOBase | BytesIO | None = None
        #: guards the file and its position
        self._lock = threading.Lock()
        self._slot_count = 0
        self._free: list[int] = []
        #: {slot: the write into it that is under way}
        self._writes: dict[int, asyncio.Future[None]] = {}
        self._gauge = metrics.bytes_in_flight.labels("upload spool")

    @property
    def held_bytes(self) -> int:
        """The size of the slots in use."""
        return (self._slot_count - len(self._free)) * SLICE_SIZE_BYTES

    async def write(self, pieces: Sequence[bytes | bytearray | memoryview]) -> int:
        """Store the pieces of one slice, and return its slot. Raises StoreError."""
        slot = self._free.pop() if self._free else self._new_slot()
        self._gauge.set(self.held_bytes)
        try:
            await self.extend(slot, 0, pieces)
        except BaseException:
            self.release([slot])
            raise
        return slot

    async def extend(self, slot: int, offset: int, pieces: Sequence[bytes | bytearray | memoryview]) -> None:
        """Add pieces to a slot that holds the first `offset` bytes of its slice. Raises StoreError."""
        writing = asyncio.ensure_future(self._disk.read(self._write, slot * SLICE_SIZE_BYTES + offset, pieces))
        self._writes[slot] = writing
        writing.add_done_callback(lambda _: self._writes.pop(slot))
        await asyncio.shield(writing)

    def _new_slot(self) -> int:
        if self._slot_count >= SLOTS_MAX:
            raise StoreFull(f"the spool holds {self.held_bytes} bytes, which is its limit")
        # A full node stays at its hard mark, and still receives uploads for other owners.
        self._marks.check_reserve()
        self._marks.add(SLICE_SIZE_BYTES)
        self._slot_count += 1
        return self._slot_count - 1

    def _write(self, position: int, pieces: Sequence[bytes | bytearray | memoryview]) -> None:
        try:
            with self._lock:
                self._file = self._file or self._disk.temporary_file()
                self._file.seek(position)
                if any(self._file.write(piece) != len(piece) for piece in pieces):
                    raise StoreFull("the disk has no space for the spool")
        except OSError as error:
            raise translate(error, "write to the spool") from error

    async def read(self, slots: Sequence[int], room: memoryview) -> None:
        """Fill the start of `room` with slices; it may end within the last one. Raises StoreError."""
        await self._disk.read(self._read, tuple(slots), room)

    def _read(self, slots: Sequence[int], room: memoryview) -> None:
        try:
            with self._lock:
                if self._file is None:
                    return  # the reader was cancelled, and has released the last slots
                for number, slot in enumerate(slots):
                    self._file.seek(slot * SLICE_SIZE_BYTES)
                    part = room[number * SLICE_SIZE_BYTES :][:SLICE_SIZE_BYTES]
                    if self._file.readinto(part) != len(part):
                        raise StoreFailed("the spool has lost bytes")
        except OSError as error:
            raise translate(error, "read the spool") from error

    def release(self, slots: Sequence[int]) -> None:
        """Give slots back."""
        for slot in slots:
            if slot in self._writes:
                # A thread cannot be cancelled, and must not write into the slice of the slot's next user.
                self._writes[slot].add_done_callback(lambda _: self.release(slots))
                return
        self._free += slots
        self._gauge.set(self.held_bytes)
        # A cancelled read may still wait for the disk. The event loop must not, so the next upload closes the file.
        if not self.held_bytes and self._lock.acquire(blocking=False):
            file = self._file
            self._file = None
            self._slot_count = 0
            self._free = []
            self._lock.release()
            if file is not None:
                with suppress(OSError):
                    file.close()
