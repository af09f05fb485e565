"""Counts the threads that are writing to the index, so that it is never reopened under one of them."""

import threading

from dynafs.errors import StoreFailed


class Writers:
    """A context manager that keeps the index open. Every commit enters it, so it takes a lock and nothing more."""

    def __init__(self) -> None:
        #: held while the index is reopened; reentrant, because the recovery writes to the index
        self.lock = threading.RLock()
        self.is_open = False
        self._writer_left = threading.Condition(self.lock)
        self._writer_count = 0
        #: the number of threads in `wait_for_all`
        self._waiting = 0

    def __enter__(self) -> None:
        """Wait for a reopening in progress. Raises StoreFailed if it has left the index closed."""
        with self.lock:
            if not self.is_open:
                raise closed_error()
            self._writer_count += 1

    def __exit__(self, *_: object) -> None:
        """End a write."""
        with self.lock:
            self._writer_count -= 1
            if self._waiting:
                self._writer_left.notify_all()

    def wait_for_all(self) -> None:
        """Return when no thread is writing. The caller holds `lock`, which keeps new writers out from then on."""
        self._waiting += 1
        self._writer_left.wait_for(lambda: not self._writer_count)
        self._waiting -= 1


def closed_error() -> StoreFailed:
    """Return the error for any use of the index while it is closed."""
    return StoreFailed("the index is being reopened")
