"""How far a pass has got. Its end is unknown, since no walk counts the volume first."""

import time
from collections import deque

from dynafs.api.sizes import human_size
from dynafs.errors.counts import counted

#: The speed is that between the first and the last of so many looks.
LOOKS_MAX = 30


class Progress:
    """Counts what a pass has copied."""

    def __init__(self) -> None:
        self._size_bytes = self._version_count = 0
        self._looks = deque([(time.monotonic(), 0, 0)], LOOKS_MAX)

    def add(self, size_bytes: int, version_count: int = 0) -> None:
        """Count some work as done."""
        self._size_bytes += size_bytes
        self._version_count += version_count

    def look(self, seen_count: int, listed_count: int) -> str:
        """Return the progress in words, with how many of the folders that were found the pass has seen."""
        self._looks.append((time.monotonic(), self._size_bytes, self._version_count))
        folders = f"{seen_count} of the {counted(listed_count, 'folder')} found so far"
        if not self._version_count:
            return f"checking MinIO's volume: {folders}"
        time_s, size_bytes, count = (last - first for first, last in zip(self._looks[0], self._looks[-1], strict=True))
        done = f"{counted(self._version_count, 'version')} of {human_size(self._size_bytes)} copied"
        speed = f"{counted(round(count / time_s), 'version')} and {human_size(round(size_bytes / time_s))} a second"
        return f"importing MinIO's volume: {folders}; {done}, at {speed}"
