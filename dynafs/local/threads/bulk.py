"""Protects the event loop from threads that run Python for a long time.

Problem: the loop gives the GIL away at each system call. A thread that scans rows then keeps it for Python's switch
interval of 5 ms, so a small request would take many times as long. But a short interval also lets each commit
interrupt the loop, which makes small writes a fifth more expensive.

Rule: the interval is short only while some thread does bulk work.
"""

import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")

#: Time for which a busy thread keeps the GIL from one that waits for it, during bulk work.
SWITCH_INTERVAL_S = 0.0002


class _BulkWork:
    """The bulk jobs that are running in this process."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._count = 0
        self._usual_interval_s = 0.0

    def run(self, function: Callable[P, T], /, *arguments: P.args, **options: P.kwargs) -> T:
        """Call a function in the current thread, with the short switch interval."""
        with self._lock:
            if not self._count:
                self._usual_interval_s = sys.getswitchinterval()
                sys.setswitchinterval(SWITCH_INTERVAL_S)
            self._count += 1
        try:
            return function(*arguments, **options)
        finally:
            with self._lock:
                self._count -= 1
                if not self._count:
                    sys.setswitchinterval(self._usual_interval_s)


run_as_bulk = _BulkWork().run


class BulkExecutor(ThreadPoolExecutor):
    """Threads whose jobs all count as bulk work."""

    def submit(self, function: Callable[P, T], /, *arguments: P.args, **options: P.kwargs) -> Future[T]:
        """Queue a job."""
        return super().submit(run_as_bulk, function, *arguments, **options)
