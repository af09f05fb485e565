"""A copy in memory of a family that is nearly always small, and that the event loop reads as a whole."""

import threading
from bisect import bisect_left
from collections.abc import Callable, Generator, Iterator, Mapping
from itertools import islice

RESIDENT_FAMILY = "quarantine"
#: With more rows, the family is read from the disk like any other, until the index is opened again.
ROWS_MAX = 4096


class ResidentRows:
    """rows: never changed in place. None while they may differ from the index, which must be read then."""

    def __init__(self) -> None:
        self.rows: Mapping[bytes, bytes] | None = None
        self._lock = threading.Lock()

    def fill(self, rows: Iterator[tuple[bytes, bytes]]) -> None:
        """Take over all rows of the family, unless they are too many."""
        found = dict(islice(rows, ROWS_MAX + 1))
        self.rows = found if len(found) <= ROWS_MAX else None

    def follow(self, changes: Mapping[bytes, bytes | None], write: Callable[[], None]) -> None:
        """Call a function that makes these changes in the index; None stands for a removal."""
        with self._lock:
            rows = self.rows
            if rows is None or all(rows.get(key) == value for key, value in changes.items()):
                write()
                return
            self.rows = None
            write()
            self.fill((key, value) for key, value in {**rows, **changes}.items() if value is not None)


def scan_rows(rows: Mapping[bytes, bytes], start: bytes) -> Generator[tuple[bytes, bytes], bytes | None, None]:
    """Yield rows as `Index.scan` does."""
    keys = sorted(rows)
    at = bisect_left(keys, start)
    while at < len(keys):
        jump = yield keys[at], rows[keys[at]]
        at = at + 1 if jump is None else bisect_left(keys, jump)
