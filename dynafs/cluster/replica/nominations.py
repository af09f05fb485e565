"""The replica's side of a search: it nominates the names whose own rows match. The coordinator decides about them.

Problem: a search keeps a thread busy for as long as there are rows, and that thread shares the GIL with all requests.

Rule: all searches of a node take turns, a slice of rows at a time. While it serves other requests, each slice is
followed by a pause as long. A reply covers what one short step has reached, so nothing runs on for a client that left.
"""

import asyncio
from collections.abc import Awaitable

import msgspec

from dynafs.cluster.replica.fence import Fence
from dynafs.core.wire.messages.search import Nominate, Nominees
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer, Clock, Store
from dynafs.local.storage.index.nominees import Nominee, scan_nominees

#: Rows of one turn, which takes a few milliseconds.
SLICE_ROWS = 1024
#: A step begins no further slice after so many rows, or after this time. A longer one would count as late.
STEP_ROWS = 32 * SLICE_ROWS
STEP_S = 0.05


class NominationService:
    """Searches one node's listing rows."""

    def __init__(self, store: Store, fence: Fence, clock: Clock, dispatcher: Dispatcher) -> None:
        self._store = store
        self._fence = fence
        self._clock = clock
        self._dispatcher = dispatcher
        self._turn = asyncio.Lock()
        #: what the dispatcher's count would be if only searches had come since the current slice began
        self._known_count = 0

    def register(self, dispatcher: Dispatcher) -> None:
        """Register the handler for searches."""
        dispatcher.register(Nominate, lambda _, request, _body: self.nominate(request))

    def nominate(self, request: Nominate) -> Awaitable[Answer[Nominees]]:
        """Carry out one step. Raises ReplicaIncomplete, RingOutdated, RingBehind, StoreCorrupt."""
        self._known_count = self._known_count + 1 if self._turn.locked() else self._dispatcher.count
        return self._step(request)

    async def _step(self, request: Nominate) -> Answer[Nominees]:
        self._fence.check_all_held()
        self._fence.check(request.ring_version)
        ends_s = self._clock.monotonic_s() + STEP_S
        found: list[Nominee] = []
        last: str | None = request.after
        searched = 0
        next_best = None
        while last is not None and searched < STEP_ROWS and (not searched or self._clock.monotonic_s() < ends_s):
            more, last, count = await self._slice(request, last)
            found = sorted(found + more) if request.is_sorted else found + more
            kept = _fitting(found, request)
            if kept < len(found) and request.is_sorted:
                next_best = min(found[kept][:2], next_best or found[kept][:2])
            elif kept < len(found):
                last = found[kept - 1].path
                return _reply(Nominees(last, searched + found[kept].number), found[:kept])
            del found[kept:]
            searched += count
            if kept >= request.limit and not request.is_sorted:
                break
        return _reply(Nominees(last, searched, next_best), found)

    async def _slice(self, request: Nominate, after: str) -> tuple[list[Nominee], str | None, int]:
        async with self._turn:
            began_s = self._clock.monotonic_s()
            found = await self._store.read_index(scan_nominees, request, after, SLICE_ROWS)
            has_others = self._dispatcher.count > self._known_count
            self._known_count = self._dispatcher.count
            if has_others:
                await asyncio.sleep(min(self._clock.monotonic_s() - began_s, STEP_S))
            return found


def _fitting(found: list[Nominee], request: Nominate) -> int:
    """Return how many of the first nominees a reply takes, which is at least one if there are any."""
    size_bytes = 0
    for count, one in enumerate(found, 1):
        size_bytes += len(one.path) + len(one.row)
        if count >= request.limit or size_bytes >= request.size_bytes_max:
            return count
    return len(found)


def _reply(message: Nominees, found: list[Nominee]) -> Answer[Nominees]:
    return Answer(message, msgspec.msgpack.encode([(one.path, one.row) for one in found]))
