"""The spool: one temporary file for the bytes of uploads that do not fit into memory.

The file is divided into numbered slots. Each holds up to one slice, the unit in which a chunk arrives. The file is
never synced and its slots are reused, so most of it stays in the page cache. Nothing in it has been acknowledged.

The file is closed, and so deleted, once no slot is in use. One slow upload can prevent that for hours, so meanwhile
released slots are trimmed: holes are punched in their place, which returns their space to the file system.
"""

import asyncio
import os
import threading
from collections.abc import Sequence
from contextlib import suppress
from io import BytesIO, RawIOBase

from dynafs.core.files.layout import SLICE_SIZE_BYTES
from dynafs.errors import StoreFailed, StoreFull
from dynafs.local.observe import metrics
from dynafs.local.storage.disk import Disk
from dynafs.local.storage.os_errors import translate
from dynafs.local.storage.posix_disk import BLOCK_SIZE_BYTES, punch_hole
from dynafs.local.storage.watermarks import Watermarks

#: Slices of all uploads together: enough for 1,365 of them in chunks of 4 MiB.
SLOTS_MAX = 4096
#: A busy node reuses most slots within this time, which is cheaper than trimming them.
TRIM_INTERVAL_S = 2.0


class DiskSpool:
    """Implements the port `Spool` on a node's disk."""

    def __init__(self, disk: Disk, marks: Watermarks) -> None:
        self._disk = disk
        self._marks = marks
        #: A simulated disk has a BytesIO, which takes no space.
        self._file: RawIOBase | BytesIO | None = None
        #: Guards the file and its position. Threads hold it while they wait for the disk.
        self._lock = threading.Lock()
        #: The size of the slots in use.
        self.held_bytes = 0
        self._slot_count = 0
        #: Free slots that still take space, and those that do not. A slot is in neither list while it is trimmed.
        self._released: list[int] = []
        self._trimmed: list[int] = []
        self._trimming: asyncio.Task[None] | None = None
        #: {slot: the write into it that is under way}
        self._writes: dict[int, asyncio.Future[None]] = {}
        self._gauge = metrics.bytes_in_flight.labels("upload spool")

    @property
    def is_disk_full(self) -> bool:
        """Whether the disk took no new contents when it was last measured."""
        return self._marks.was_full

    def allocated_bytes(self) -> int:
        """Return the space that the file takes. Blocks, and raises OSError."""
        with self._lock:
            if not isinstance(self._file, RawIOBase):
                return 0
            return os.fstat(self._file.fileno()).st_blocks * BLOCK_SIZE_BYTES

    async def write(self, pieces: Sequence[bytes | bytearray | memoryview]) -> int:
        """Store the pieces of one slice, and return its slot. Raises StoreError."""
        slot = self._released.pop() if self._released else self._allocate_slot()
        self.held_bytes += SLICE_SIZE_BYTES
        self._gauge.set(self.held_bytes)
        try:
            await self.extend(slot, 0, pieces)
        except BaseException:
            self.release([slot])
            raise
        return slot

    async def extend(self, slot: int, offset: int, pieces: Sequence[bytes | bytearray | memoryview]) -> None:
        """Add pieces to a slot that holds the first `offset` bytes of its slice. Raises StoreError."""
        # `Disk.read` runs any function in a thread that may wait for the disk.
        writing = asyncio.ensure_future(self._disk.read(self._write, slot * SLICE_SIZE_BYTES + offset, pieces))
        self._writes[slot] = writing
        writing.add_done_callback(lambda _: self._writes.pop(slot))
        await asyncio.shield(writing)

    def _allocate_slot(self) -> int:
        """Return a slot that takes no space yet, if the spool and the disk have room for it. Raises StoreFull."""
        if self.held_bytes >= SLOTS_MAX * SLICE_SIZE_BYTES:
            raise StoreFull(f"the spool holds {self.held_bytes} bytes, which is its limit")
        # A full node stays at its hard mark, and still receives uploads for other owners.
        self._marks.check_reserve()
        self._marks.add(SLICE_SIZE_BYTES)
        if self._trimmed:
            return self._trimmed.pop()
        self._slot_count += 1
        return self._slot_count - 1

    def _write(self, position: int, pieces: Sequence[bytes | bytearray | memoryview]) -> None:
        """Write to the file, and create it first if necessary. Runs in a thread."""
        try:
            with self._lock:
                self._file = self._file or self._disk.temporary_file()
                self._file.seek(position)
                for piece in pieces:
                    if self._file.write(piece) != len(piece):
                        raise StoreFull("the disk has no space for the spool")
        except OSError as error:
            raise translate(error, "write to the spool") from error

    async def read(self, slots: Sequence[int], room: memoryview) -> None:
        """Read slots, in order, into the buffer `room`, which may end within the last one. Raises StoreError."""
        await self._disk.read(self._read, tuple(slots), room)

    def _read(self, slots: Sequence[int], room: memoryview) -> None:
        """Do the work of `read`. Runs in a thread."""
        try:
            with self._lock:
                if self._file is None:
                    return  # the reader was cancelled, and has released the last slots
                for number, slot in enumerate(slots):
                    self._file.seek(slot * SLICE_SIZE_BYTES)
                    start = number * SLICE_SIZE_BYTES
                    part = room[start : start + SLICE_SIZE_BYTES]
                    if self._file.readinto(part) != len(part):
                        raise StoreFailed("the spool has lost bytes")
        except OSError as error:
            raise translate(error, "read the spool") from error

    def release(self, slots: Sequence[int]) -> None:
        """Free slots, and so discard their bytes. The caller has read them back, or its upload has failed."""
        for slot in slots:
            if slot in self._writes:
                # A thread cannot be cancelled, and must not write into the slice of the slot's next user.
                self._writes[slot].add_done_callback(lambda _: self.release(slots))
                return
        self._released += slots
        self.held_bytes -= len(slots) * SLICE_SIZE_BYTES
        self._gauge.set(self.held_bytes)
        self._close_if_unused()
        if self._trimming is None and isinstance(self._file, RawIOBase):
            self._trimming = asyncio.create_task(self._trim(self._file))

    async def _trim(self, file: RawIOBase) -> None:
        """Trim released slots at intervals, until none is left. Closing the file cancels this task."""
        while self._released:
            await asyncio.sleep(TRIM_INTERVAL_S)
            slots = self._released
            self._released = []
            with suppress(RuntimeError):  # no thread: the disk is closed
                await self._disk.read(self._punch_holes, file, slots)
            self._trimmed += slots
        self._trimming = None
        self._close_if_unused()

    def _punch_holes(self, file: RawIOBase, slots: Sequence[int]) -> None:
        """Erase released slots, which the caller has withdrawn from reuse. Runs in a thread."""
        for slot in slots:
            with self._lock:
                if not file.closed:
                    punch_hole(file.fileno(), slot * SLICE_SIZE_BYTES, SLICE_SIZE_BYTES)

    def _close_if_unused(self) -> None:
        """Delete the file if all slots were released."""
        # A thread may hold the lock, as after a cancelled read. The event loop must not wait, so `_trim` tries again.
        if self.held_bytes or not self._lock.acquire(blocking=False):
            return
        if self._file is not None:
            with suppress(OSError):
                self._file.close()
        self._file = None
        self._lock.release()
        self._slot_count = 0
        self._released = []
        self._trimmed = []
        if self._trimming is not None:
            self._trimming.cancel()
            self._trimming = None
