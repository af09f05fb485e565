"""Judges as an application does: a call and all its retries are one operation.

A history of requests lets an attempt without a response take effect at any later time. An application sees no attempts.
Once its call has returned, nothing of that call may happen any more.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from dynafs.sim.checks.linearizability import Operation, is_linearizable
from dynafs.sim.errors import PromiseBroken


class WholeCalls:
    """The calls of an application on objects that do not exist at first."""

    def __init__(self, now_s: Callable[[], float]) -> None:
        self._now_s = now_s
        self._operations: defaultdict[str, list[Operation]] = defaultdict(list)

    @contextmanager
    def write(self, name: str, value: str | None) -> Iterator[None]:
        """Record a block as one write, or as a delete if the value is None. If it raises, the outcome stays open."""
        called_s = self._now_s()
        try:
            yield
        except BaseException:
            self._operations[name].append(Operation("write", value, called_s))
            raise
        self._operations[name].append(Operation("write", value, called_s, self._now_s()))

    def read(self, name: str, value: str | None, called_s: float) -> None:
        """Record a read that has just returned."""
        self._operations[name].append(Operation("read", value, called_s, self._now_s()))

    def undone(self) -> list[str]:
        """Return the objects whose reads no order of the calls explains."""
        return [name for name, operations in self._operations.items() if not is_linearizable(operations)]

    def check(self) -> None:
        """Raise PromiseBroken if an object has vanished or reverted."""
        if names := self.undone():
            raise PromiseBroken("whole-calls", f"an earlier call has undone a later one: {', '.join(names)}")
