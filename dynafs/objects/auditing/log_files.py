"""Reads the files of one log while it is written and rotated. These calls wait for the disk, and raise OSError."""

import os
import re
import zlib
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import NamedTuple

from dynafs.local.observe.audit_file import PENDING_SIZE_BYTES_MAX, numbered, rotated_numbers

#: How every line begins.
LINE_START = b'{"time":"'
BLOCK_SIZE_BYTES = 1 << 20
#: Bytes that are searched for a file's first time.
_HEAD_SIZE_BYTES = 16 << 10
#: The bytes with that time, which tell apart files of the same inode.
_ID_SIZE_BYTES = 36
_TIME = re.compile(re.escape(LINE_START) + rb'([^"]{19,26}Z)"')


class LogFile(NamedTuple):
    """One file of a log.

    number: the rotation number that its name had when it was found.
    first_ms: the time of its first line.
    written_ms: when it was last changed.
    """

    id: int
    number: int
    size_bytes: int
    first_ms: int | None
    written_ms: int


def first_time_ms(lines: bytes) -> int | None:
    """Return the time of the first line that has one."""
    for found in _TIME.finditer(lines):
        with suppress(ValueError):
            return int(datetime.fromisoformat(found[1].decode()).timestamp() * 1000)
    return None


def files_of(path: Path) -> list[LogFile]:
    """Return the files that have lines, the newest first."""
    return list({file.id: file for file, _ in _opened(path, 0) if file.size_bytes}.values())


def lines_before(path: Path, wanted: LogFile, offset: int) -> bytes:
    """Return a block of whole lines that ends at an offset; nothing if the file has been deleted or truncated."""
    for file, descriptor in _opened(path, wanted.number):
        if file.id == wanted.id and offset <= file.size_bytes:
            return _read_lines(descriptor, offset)
    return b""


def _read_lines(descriptor: int, offset: int) -> bytes:
    for size_bytes in (BLOCK_SIZE_BYTES, PENDING_SIZE_BYTES_MAX + 1):
        start = max(offset - size_bytes, 0)
        data = os.pread(descriptor, offset - start, start)
        if start == 0:
            break
        if cut := data.find(b"\n", 0, -1) + 1:
            return data[cut:]
    return data


def _opened(path: Path, number: int) -> Iterator[tuple[LogFile, int]]:
    """Yield the files from a rotation number on, each with an open descriptor.

    Rotation only raises numbers, so a file may appear twice, but none is skipped.
    """
    while True:
        try:
            descriptor = os.open(numbered(path, number), os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
        except FileNotFoundError:
            if number > max(rotated_numbers(path), default=0):
                return
        else:
            try:
                yield _described(descriptor, number), descriptor
            finally:
                os.close(descriptor)
        number += 1


def _described(descriptor: int, number: int) -> LogFile:
    status = os.fstat(descriptor)
    head = os.pread(descriptor, _HEAD_SIZE_BYTES, 0)
    file_id = zlib.crc32(b"%d %s" % (status.st_ino, head[:_ID_SIZE_BYTES]))
    return LogFile(file_id, number, status.st_size, first_time_ms(head), status.st_mtime_ns // 1_000_000)
