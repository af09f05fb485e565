"""The calls in flight on one connection, and their deadlines.

Rule: a decision has a fixed deadline. That of a transfer starts again whenever its bytes move, or an earlier transfer
moves or ends: link and disk serve them in order, so until then it only waits its turn. One that is stuck is soon the
oldest, and then nothing renews it.
"""

import asyncio
import math
from typing import Any

import msgspec

from dynafs.ports import Answer
from dynafs.wire.messages.message import Message


class PendingCall(msgspec.Struct):
    """A call without a reply yet. arriving_s: loop time at which its reply began to arrive, 0 before."""

    future: "asyncio.Future[Answer[Any]]"
    deadline_s: float
    timeout_s: float
    expected: type[Message]
    is_transfer: bool
    arriving_s: float = 0.0


class PendingCalls(dict[int, PendingCall]):
    """{request id: the call}, in the order of sending."""

    def __init__(self) -> None:
        super().__init__()
        #: {request id: loop time at which the transfer last moved}, since the last `overdue`
        self._moved: dict[int, float] = {}

    def note_progress(self, request_id: int, now_s: float) -> None:
        """Note that bytes of a call have arrived at either end, or that it is about to end with its reply."""
        if (call := self.get(request_id)) is not None and call.is_transfer:
            self._moved[request_id] = now_s

    def overdue(self, now_s: float) -> list[int]:
        """Return the request ids of the calls whose deadline has passed."""
        moved, self._moved, moved_s = self._moved, {}, -math.inf
        for request_id in sorted(moved.keys() | self.keys()) if moved else ():
            moved_s = max(moved_s, moved.get(request_id, moved_s))
            if (call := self.get(request_id)) is not None and call.is_transfer:
                call.deadline_s = max(call.deadline_s, moved_s + call.timeout_s)
        return [request_id for request_id, call in self.items() if call.deadline_s <= now_s]

    @property
    def due_s(self) -> float:
        """The earliest deadline."""
        return min((call.deadline_s for call in self.values()), default=math.inf)
