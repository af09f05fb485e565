"""Standard error for a node: its log may be on the disk that is full, and must not fail requests then."""

import io
import sys
from typing import Any


class _LossyFile(io.FileIO):
    def write(self, data: Any) -> int:
        try:
            return super().write(data)
        except OSError:
            return len(data)


def ignore_stderr_failures() -> None:
    """Drop what cannot be written to this process's standard error."""
    if sys.stderr is sys.__stderr__ and sys.stderr is not None:
        file = io.BufferedWriter(_LossyFile(sys.stderr.fileno(), "w", closefd=False))
        sys.stderr = io.TextIOWrapper(file, sys.stderr.encoding, sys.stderr.errors, line_buffering=True)
