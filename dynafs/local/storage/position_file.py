"""Keeps the last confirmed position of the index in a file outside it, to detect an index that has lost writes.

A position names a commit by its run (one opening of the store) and its number in that run (`progress`).

The file has three entries at fixed offsets, each with a checksum:

- The position. It is overwritten after each commit, but synced only at intervals. So it is exact after a killed
  process, and a lower bound after a power cut; the loss of unconfirmed writes raises no alarm. This entry also has the
  file's own inode number and birth time. cp, rsync and tar do not preserve those, so a copy can be recognized.
- The size of RocksDB's manifest (its list of table files) at the last sync. An index with a truncated manifest loses
  older writes. The position alone may not show that, because the last commit can survive in the write-ahead log.
- The highest number of any segment file. A missing segment may be put back later, so its number must not be used again,
  even after the index has been replaced.

Errors are ignored: a missing or outdated file only weakens the check, and must not stop a full disk from deleting.
"""

import ctypes
import os
import struct
import zlib
from contextlib import suppress
from pathlib import Path

from dynafs.local.ports.progress import Doubt, Position
from dynafs.local.storage.failed_calls import note_failure
from dynafs.local.storage.index.index_files import manifest_position

RUN_SIZE_BYTES = 8
#: Run, commits, inode and birth time of the file, whether the store was closed. A CRC-32 follows.
_LAYOUT = struct.Struct(f"<{RUN_SIZE_BYTES}sQ20s?")
_CRC_SIZE_BYTES = 4
#: Run, number and size of the manifest. A CRC-32 follows.
_MANIFEST_LAYOUT = struct.Struct(f"<{RUN_SIZE_BYTES}sQQ")
_MANIFEST_OFFSET = 64
_SEGMENT_LAYOUT = struct.Struct("<Q")
_SEGMENT_OFFSET = 128
#: A number of commits that no index reaches. Storing it as the position makes every index count as having lost writes.
UNREACHABLE_COMMITS = 1 << 62
#: From statx(2).
_AT_EMPTY_PATH = 0x1000
_STATX_BTIME = 0x800
_STATX_SIZE_BYTES = 256
_STX_BTIME = slice(80, 92)


class PositionFile:
    """An open position file.

    noted: the position that it had when it was opened, if any.
    doubt: set if the file, and so the data directory, is a copy.
    was_interrupted: the run that wrote the position did not close the file.
    """

    def __init__(self, path: Path, index: Path, *, is_read_only: bool = False) -> None:
        """Open or create the file, and read it.

        index: RocksDB's directory. It must not have been opened for writing yet, which replaces its manifest.
        """
        self._index = index
        self.noted: Position | None = None
        self.doubt: Doubt | None = None
        self.was_interrupted = False
        #: the position that was last passed to `note`
        self._written: Position | None = None
        #: the position at the last sync, and the number and size of the manifest then
        self._synced: tuple[Position | None, int, int] | None = None
        self._fd = -1
        self._file_id = b""
        flags = os.O_RDONLY if is_read_only else os.O_CREAT | os.O_RDWR
        with suppress(OSError):
            self._fd = os.open(path, flags | os.O_CLOEXEC, 0o600)
            self._file_id = _file_id(self._fd)
            self._load()

    def _load(self) -> None:
        """Set `noted` and `doubt` from the file."""
        if (data := self._read(_LAYOUT.size, 0)) is None:
            return
        run, commits, file_id, was_closed = _LAYOUT.unpack(data)
        if self._is_manifest_truncated(run):
            # Record the loss in the file now, because RocksDB replaces the truncated manifest when it opens.
            commits = UNREACHABLE_COMMITS
            self._write(_LAYOUT.pack(run, commits, file_id, was_closed), 0)
            self.sync()
        self.noted = Position(run.hex(), commits)
        self.was_interrupted = not was_closed
        if file_id != self._file_id:
            self.doubt = Doubt.COLD_COPY if was_closed else Doubt.LIVE_COPY

    def _is_manifest_truncated(self, last_run: bytes) -> bool:
        """Return whether RocksDB's manifest is shorter than it was at the last sync of this run."""
        data = self._read(_MANIFEST_LAYOUT.size, _MANIFEST_OFFSET)
        current = manifest_position(self._index)
        if data is None or current is None:
            return False
        run, number, size_bytes = _MANIFEST_LAYOUT.unpack(data)
        current_number, current_bytes = current
        return bool(run == last_run and current_number == number and current_bytes < size_bytes)

    def _read(self, size_bytes: int, offset: int) -> bytes | None:
        """Return the entry at an offset, None if it is missing or its checksum is wrong."""
        data = os.pread(self._fd, size_bytes + _CRC_SIZE_BYTES, offset)
        return data[:size_bytes] if data[size_bytes:] == _crc(data[:size_bytes]) else None

    def _write(self, data: bytes, offset: int) -> None:
        try:
            os.pwrite(self._fd, data + _crc(data), offset)
        except OSError:
            return

    def _note_manifest(self) -> None:
        # Synced, so that a power cut cannot leave the manifest shorter than its noted size.
        if self._written is not None and (manifest := manifest_position(self._index, is_synced=True)) is not None:
            self._write(_MANIFEST_LAYOUT.pack(bytes.fromhex(self._written.run), *manifest), _MANIFEST_OFFSET)

    def note(self, position: Position, *, is_closed: bool = False) -> None:
        """Overwrite the position, without a sync."""
        self._written = position
        self._write(_LAYOUT.pack(bytes.fromhex(position.run), position.commits, self._file_id, is_closed), 0)

    def note_lost_index(self) -> None:
        """Make sure that the next index counts as behind, even if no position is known."""
        if self.noted is None:
            self._write(_LAYOUT.pack(bytes(RUN_SIZE_BYTES), UNREACHABLE_COMMITS, self._file_id, 0), 0)
            self.sync()

    def reserve_segments(self, number: int) -> int:
        """Durably note that segment numbers up to this one are used, and return the highest ever noted."""
        with suppress(OSError):
            data = self._read(_SEGMENT_LAYOUT.size, _SEGMENT_OFFSET)
            noted = int(_SEGMENT_LAYOUT.unpack(data)[0]) if data else 0
            if noted >= number:
                return noted
            self._write(_SEGMENT_LAYOUT.pack(number), _SEGMENT_OFFSET)
            os.fdatasync(self._fd)
        return number

    def sync(self) -> None:
        """Make the position durable. If neither it nor the manifest has changed, the disk is left alone."""
        if self._is_synced():
            return
        written = self._written
        manifest = manifest_position(self._index)
        self._note_manifest()
        with suppress(OSError):
            os.fdatasync(self._fd)
            self._synced = None if manifest is None else (written, *manifest)

    def _is_synced(self) -> bool:
        """Return whether the position and the manifest are unchanged since the last sync."""
        if self._synced is not None:
            written, number, size_bytes = self._synced
            # Reading CURRENT could wake the disk. The manifest is open, so its inode stays in memory.
            with suppress(OSError):
                return written == self._written and (self._index / f"MANIFEST-{number:06}").stat().st_size == size_bytes
        return False

    def close(self) -> None:
        """Record that no commit follows the last position, and close the file."""
        if self._written is not None:
            self.note(self._written, is_closed=True)
        self._note_manifest()
        fd = self._fd
        self._fd = -1
        with suppress(OSError):
            os.close(fd)


def _crc(data: bytes) -> bytes:
    return zlib.crc32(data).to_bytes(_CRC_SIZE_BYTES, "little")


def _file_id(fd: int) -> bytes:
    """Return a file's inode number and, because ext4 reuses those, its birth time; zeros where that is unavailable."""
    status = ctypes.create_string_buffer(_STATX_SIZE_BYTES)
    with suppress(AttributeError):
        if ctypes.CDLL(None, use_errno=True).statx(fd, b"", _AT_EMPTY_PATH, _STATX_BTIME, status):
            note_failure("statx")
    return os.fstat(fd).st_ino.to_bytes(8, "little") + status.raw[_STX_BTIME]
