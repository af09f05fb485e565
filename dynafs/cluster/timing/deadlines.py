"""One shared timer for the deadlines of all pending writes.

Nearly all writes finish long before their deadline, so a timer for each would be wasted.
"""

import asyncio
from collections import deque
from typing import Protocol

#: How often deadlines are checked; an operation expires at most this much late.
SWEEP_INTERVAL_S = 0.1


class Expiring(Protocol):
    """An operation with a deadline."""

    @property
    def is_settled(self) -> bool:
        """Whether the operation has finished."""
        ...

    def expire(self) -> None:
        """Abort the operation: its deadline has passed."""
        ...


class Deadlines:
    """Expires operations after one common timeout. Invariant: a timer runs while any operation is pending."""

    def __init__(self, loop: asyncio.AbstractEventLoop, timeout_s: float) -> None:
        self._loop = loop
        self._timeout_s = timeout_s
        #: (deadline, operation), earliest first
        self._pending: deque[tuple[float, Expiring]] = deque()

    def add(self, operation: Expiring) -> None:
        """Expire an operation after the timeout unless it has finished by then."""
        if not self._pending:
            self._loop.call_later(SWEEP_INTERVAL_S, self._sweep)
        self._pending.append((self._loop.time() + self._timeout_s, operation))

    def _sweep(self) -> None:
        now_s = self._loop.time()
        pending = self._pending
        try:
            while pending and (pending[0][1].is_settled or pending[0][0] <= now_s):
                _, operation = pending.popleft()
                if not operation.is_settled:
                    operation.expire()
        finally:
            if pending:
                self._loop.call_later(SWEEP_INTERVAL_S, self._sweep)
