"""Pads RocksDB's write-ahead log with zeros to speed up syncs on a slow disk, and checks such logs after a crash.

In this module, a record is an entry of that log. It holds one batch of writes, or a part of one.

Syncing a file that has grown also commits the file system's journal, which doubles the time on a hard disk. So the log
is extended with zeros in advance, and the following records overwrite them without growing the file. That works because
RocksDB writes at its own offset, and skips zeros when it reads. The zeros are written with O_APPEND, so they can never
land on a record.

Padding adds one risk. A power cut can keep an unsynced record but lose the one before it, which leaves a "gap" of
zeros. It can also lose the end of one log but keep the next log. RocksDB would replay the later records without the
earlier ones, so `mark_gaps` makes it stop at the gap.

fallocate would not help, because the first write into its space commits the journal too. RocksDB's recycled logs help
only after two write buffers have been filled since the start, and they keep the contents of deleted files.
"""

import os
import struct
from collections.abc import Iterator
from contextlib import suppress
from enum import Enum, auto
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import BinaryIO

from crc32c import crc32c

from dynafs.local.storage.listing import files_in

PADDING_BYTES = 512 << 10
#: The log is padded after this many syncs in a row that took this long. On a faster disk, it is not worth the wear.
SLOW_SYNCS = 4
SLOW_SYNC_S = 0.005
#: RocksDB's log is made of blocks of this size. A record that does not fit is split, and each part has a header.
BLOCK_BYTES = 32 << 10
#: The smallest unit that a power cut keeps or loses.
SECTOR_BYTES = 512
_CRC_OFFSET = 0xA282EAD8
#: checksum, length, type
_HEADER = struct.Struct("<IHB")
#: Types of records: a whole batch, its first part, its last part.
_FULL = 1
_FIRST = 2
_LAST = 4
#: The header that `mark_gaps` writes at a gap, so that RocksDB stops there.
_WRONG_CHECKSUM = _HEADER.pack(0, 0, _FULL)
#: How a batch begins: the sequence number of its first change, and the number of changes.
_BATCH = struct.Struct("<QI")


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
        size_bytes = self.unsynced_bytes
        self.unsynced_bytes = 0
        if self._slow_syncs >= SLOW_SYNCS and has_room and 0 < size_bytes <= PADDING_BYTES // 2:
            # The sync reports a failing disk.
            with suppress(OSError):
                self._pad()

    def after_sync(self, duration_s: float) -> None:
        """Note how long a sync took."""
        self._slow_syncs = self._slow_syncs + 1 if duration_s >= SLOW_SYNC_S else 0

    def _pad(self) -> None:
        """Append zeros to the newest log, unless its unchanged size shows that the last padding is not used up."""
        logs = (name for name in os.listdir(self._index) if name.endswith(".log"))  # noqa: PTH208  no Path per table
        # Logs are numbered, so a longer name is a later one.
        name = max(logs, key=lambda log_name: (len(log_name), log_name), default="")
        size_bytes = (self._index / name).stat().st_size
        if (name, size_bytes) != self._padded:
            fd = os.open(self._index / name, os.O_WRONLY | os.O_APPEND | os.O_CLOEXEC)
            with os.fdopen(fd, "ab", buffering=0) as log:
                log.write(bytes(PADDING_BYTES))
                self._padded = name, log.tell()


class Ending(Enum):
    """What follows the intact records at the start of a log."""

    #: the end of the file, which may be within a record
    NOTHING = auto()
    #: only padding
    ZEROS = auto()
    #: the start of a record, then only padding
    TORN = auto()
    #: a sector of zeros, then data, or too few records for the next log to follow: from a power cut, or from damage
    GAP = auto()
    #: a bad record that no unwritten sector explains
    DAMAGE = auto()


def mark_gaps(index: Path) -> None:
    """Remove the padding of a closed index's logs, and turn zeros before data into a damaged record. Raises OSError.

    RocksDB stops at damage, but would skip zeros, and so apply a batch without an earlier one. What follows the gap
    stays in the file, for a salvage. Padding that is shorter than a header would count as damage.

    A log is truncated only after all bytes beyond its intact records were read and found to be zero. A header is
    overwritten only if its length and type are zero, which is true of no intact record.
    """
    for path, (offset, ending) in find_endings(index).items():
        if ending is Ending.ZEROS:
            os.truncate(path, offset)
        elif ending is not Ending.NOTHING:
            with path.open("r+b") as log:
                header = os.pread(log.fileno(), _HEADER.size, offset)
                _, length, kind = _HEADER.unpack(header.ljust(_HEADER.size, b"\0"))
                if not length and not kind:
                    os.pwrite(log.fileno(), _WRONG_CHECKSUM, offset)


def find_endings(index: Path) -> dict[Path, tuple[int, Ending]]:
    """Return {log: (offset at which its intact records end, what follows)}, the oldest log first. Raises OSError.

    RocksDB compares the sequence numbers of two logs only after damage, and refuses to open if a table is newer than
    the damage. So a clean end counts as a gap only if the numbers prove that batches are missing.
    """
    logs = sorted(files_in(index, suffix=".log"), key=lambda path: (len(path.name), path.name))
    endings = {log: _find_ending(log) for log in logs}
    if len(logs) < 2:
        return endings
    numbered_logs: list[tuple[Path, range]] = []
    for log, (offset, _) in endings.items():
        numbers = _sequence_numbers(log, offset)
        if numbers is not None:
            numbered_logs.append((log, numbers))
    for (log, own_numbers), (_, next_numbers) in pairwise(numbered_logs):
        offset, ending = endings[log]
        are_batches_missing = own_numbers.stop < next_numbers.start
        if are_batches_missing and ending in (Ending.NOTHING, Ending.ZEROS):
            room_bytes = -offset % BLOCK_BYTES
            if room_bytes < _HEADER.size:
                # No header fits into the rest of this block, so the missing record began in the next one.
                offset += room_bytes
            endings[log] = (offset, Ending.GAP)
    return endings


def _sequence_numbers(path: Path, end: int) -> range | None:
    """Return the sequence numbers of the whole batches before an offset, None if there is no batch."""
    numbers = None
    batch_header = b""
    for kind, first_bytes in _records(path, end):
        if kind in (_FULL, _FIRST):
            batch_header = b""
        # The header of a batch can itself be split across records.
        batch_header = (batch_header + first_bytes)[: _BATCH.size]
        if kind in (_FULL, _LAST) and len(batch_header) == _BATCH.size:
            first, count = _BATCH.unpack(batch_header)
            numbers = range(first if numbers is None else numbers.start, first + count)
    return numbers


def _records(path: Path, end: int) -> Iterator[tuple[int, bytes]]:
    """Yield the type and the first bytes of each record before the offset `end`, up to which the log is intact."""
    with path.open("rb") as log:
        while block := log.read(min(BLOCK_BYTES, end - log.tell())):
            offset = 0
            while offset + _HEADER.size <= len(block):
                _, length, kind = _HEADER.unpack_from(block, offset)
                offset += _HEADER.size
                yield kind, block[offset : offset + min(length, _BATCH.size)]
                offset += length


def _find_ending(path: Path) -> tuple[int, Ending]:
    """Return the offset at which the intact records of one log end, and what follows them."""
    with path.open("rb") as log:
        start = 0
        while block := log.read(BLOCK_BYTES):
            offset = _intact_bytes(block)
            # RocksDB itself fills the end of a block where no header fits.
            if offset < len(block) and offset + _HEADER.size <= BLOCK_BYTES:
                return start + offset, _classify(block, offset, log)
            start += len(block)
    return start, Ending.NOTHING


def _intact_bytes(block: bytes) -> int:
    """Return the length of the complete records with correct checksums at the start of a block."""
    offset = 0
    while offset + _HEADER.size <= len(block):
        checksum, length, _ = _HEADER.unpack_from(block, offset)
        end = offset + _HEADER.size + length
        # The checksum covers the type and the data, and is stored rotated and offset.
        crc = crc32c(block[offset + _HEADER.size - 1 : end])
        expected = ((crc >> 15 | crc << 17) + _CRC_OFFSET) & 0xFFFFFFFF
        if end > len(block) or checksum != expected:
            break
        offset = end
    return offset


def _classify(block: bytes, offset: int, rest: BinaryIO) -> Ending:
    """Return what a log contains at `offset` in a block, where its intact records end.

    rest: the log file, positioned after this block.
    """
    later_blocks = iter(partial(rest.read, BLOCK_BYTES), b"")
    is_rest_zero = not any(later.strip(b"\0") for later in later_blocks)
    if is_rest_zero and not any(block[offset:]):
        return Ending.ZEROS
    if offset + _HEADER.size > len(block):
        return Ending.NOTHING
    if block.startswith(_WRONG_CHECKSUM, offset):
        return Ending.GAP
    _, length, _ = _HEADER.unpack_from(block, offset)
    end = offset + _HEADER.size + length
    if len(block) < end <= BLOCK_BYTES:
        # The file ends within the record.
        return Ending.NOTHING
    # A power cut explains the bad record only if one of its sectors was never written, and so still has zeros.
    first_sector = offset - offset % SECTOR_BYTES
    for sector in range(first_sector, min(end, len(block)), SECTOR_BYTES):
        start = max(sector, offset)
        if not any(block[start : sector + SECTOR_BYTES]):
            return Ending.TORN if is_rest_zero and not any(block[start:]) else Ending.GAP
    return Ending.DAMAGE
