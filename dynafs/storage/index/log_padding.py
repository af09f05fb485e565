"""Keeps zeros ahead of the end of RocksDB's log on a slow disk.

Problem: the sync of a file that has grown also commits the file system's journal, which doubles its time on a hard
disk. So does the first write into space from fallocate.

Rule: a sync that finds the log grown appends zeros first, which the following writes replace. RocksDB writes at its own
offset and skips zeros when it reads. They go through O_APPEND, so they cannot land on a record, whatever RocksDB does
meanwhile. Without the file's size as a guard, a power cut can keep an unsynced record and lose the one before it;
`mark_gaps` makes RocksDB stop there.

Alternatives: RocksDB's recycled logs only help after two write buffers have been filled since the start, and keep the
contents of deleted files.
"""

import os
import struct
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

PADDING_BYTES = 512 << 10
#: The log is padded after this many syncs in a row that took this long. On a faster disk, it is not worth the wear.
SLOW_SYNCS, SLOW_SYNC_S = 4, 0.005
#: RocksDB's log is made of blocks of this size. A record that does not fit is split, and each part has a header.
BLOCK_BYTES = 32 << 10
#: checksum, length, type
_HEADER = struct.Struct("<IHB")
_WRONG_CHECKSUM = _HEADER.pack(0, 0, 1)


class LogPadding:
    """Pads the newest log of one index. Threads that race here can only add zeros twice, or late."""

    def __init__(self, index: Path) -> None:
        self._index = index
        self._slow_syncs = 0
        #: name and size of the log when it was last padded
        self._padded = "", 0
        #: written to the log since the last sync
        self.unsynced_bytes = 0

    def before_sync(self, *, has_room: bool) -> None:
        """Append zeros if the log has none left, and several syncs like this one would fit into them."""
        size_bytes, self.unsynced_bytes = self.unsynced_bytes, 0
        if self._slow_syncs >= SLOW_SYNCS and has_room and 0 < size_bytes <= PADDING_BYTES // 2:
            # The sync reports a failing disk.
            with suppress(OSError):
                self._pad()

    def after_sync(self, duration_s: float) -> None:
        """Note how long a sync took."""
        self._slow_syncs = self._slow_syncs + 1 if duration_s >= SLOW_SYNC_S else 0

    def _pad(self) -> None:
        logs = (name for name in os.listdir(self._index) if name.endswith(".log"))  # noqa: PTH208  no Path per table
        name = max(logs, key=lambda one: (len(one), one), default="")
        if (name, (self._index / name).stat().st_size) != self._padded:
            fd = os.open(self._index / name, os.O_WRONLY | os.O_APPEND | os.O_CLOEXEC)
            with os.fdopen(fd, "ab", buffering=0) as log:
                log.write(bytes(PADDING_BYTES))
                self._padded = name, log.tell()


def mark_gaps(index: Path) -> None:
    """Turn zeros between two records of a closed index's logs into a damaged record. Raises OSError.

    RocksDB stops at damage, but would skip zeros, and so apply a batch without an earlier one. What follows the gap
    stays in the file, for a salvage.
    """
    for path in index.glob("*.log"):
        with path.open("rb") as log:
            gap = _first_gap(log)
        if gap is not None:
            with path.open("r+b") as damaged:
                damaged.seek(gap)
                damaged.write(_WRONG_CHECKSUM)


def _first_gap(log: BinaryIO) -> int | None:
    """Return the offset of the first empty header, if a later block starts with a record."""
    gap, start = None, 0
    while block := log.read(BLOCK_BYTES):
        if gap is not None and any(block[: _HEADER.size]):
            return gap
        offset = 0
        while gap is None and offset + _HEADER.size <= len(block):
            _, length, kind = _HEADER.unpack_from(block, offset)
            if not length and not kind:
                gap = start + offset
            offset += _HEADER.size + length
        start += len(block)
    return None
