"""How far an import has got, and how long it may still take."""

import time
from collections import deque

from dynafs.api.sizes import human_size
from dynafs.errors.counts import counted

#: A version takes about as long as so many bytes of contents.
VERSION_COST_BYTES = 100_000
#: The speed is that between the first and the last of so many looks: a resumed import begins much faster.
LOOKS_MAX = 30


class Progress:
    """Counts the versions that are done, of a known total."""

    def __init__(self, version_count: int, size_bytes: int) -> None:
        self._total = max(size_bytes + version_count * VERSION_COST_BYTES, 1)
        self._size = f"{counted(version_count, 'version')} of {human_size(size_bytes)}"
        self._done = 0
        self._looks = deque([(time.monotonic(), 0)], LOOKS_MAX)

    def add(self, size_bytes: int, version_count: int = 0) -> None:
        """Count some work as done."""
        self._done += size_bytes + version_count * VERSION_COST_BYTES

    def look(self) -> str:
        """Return the progress in words."""
        done = min(self._done, self._total)
        self._looks.append((time.monotonic(), done))
        first_s, first = self._looks[0]
        last_s, _ = self._looks[-1]
        text = f"importing MinIO's volume: {100 * done // self._total} % of {self._size}"
        if done == first:
            return text
        return f"{text}, about {_in_words((self._total - done) * (last_s - first_s) / (done - first))} left"


def _in_words(time_s: float) -> str:
    unit, unit_s = next((one for one in (("hour", 3600), ("minute", 60)) if time_s >= 2 * one[1]), ("second", 1))
    return counted(max(round(time_s / unit_s), 1), unit)
