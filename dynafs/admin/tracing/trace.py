"""One client's trace: the pages of all nodes become its updates."""

import asyncio
from typing import NamedTuple

import msgspec

from dynafs.admin.tracing.backlog import RequestBacklog
from dynafs.admin.tracing.pages import TracePage
from dynafs.admin.tracing.tally import TrafficTally
from dynafs.api.operating.trace import TracedRequest
from dynafs.api.operating.trace_updates import FOLLOWED, LEFT, RESUMED, Top, TraceQuery, TraceUpdate
from dynafs.objects.listening.rounds import SILENT_S
from dynafs.objects.listening.subscription import Subscription

UPDATE_SIZE_BYTES = 32 << 10
TOP_S = 1.0
_decoder = msgspec.msgpack.Decoder(TracedRequest)


class _Position(NamedTuple):
    """How far a trace has read from one collector.

    settled: the number of the collector's requests that have arrived or count as missed.
    waiting: the number of its other requests.
    """

    collector: bytes
    settled: int = 0
    waiting: int = 0


class RequestTrace(Subscription):
    """Keeps what the client has not taken yet, and counts what does not fit."""

    def __init__(self, query: TraceQuery) -> None:
        super().__init__()
        self.query = query
        self._now_s = asyncio.get_running_loop().time
        self._backlog = RequestBacklog()
        self._tally = TrafficTally()
        self._positions: dict[str, _Position] = {}
        self._states: dict[str, str] = {}
        self._untold_states: dict[str, str] = {}
        self._missed = self._told_missed = 0
        self._began_s = self._now_s()
        self._duration_s = 0.0
        self._next_top_s = TOP_S
        self._knows_all_nodes = False

    def covers(self, node: str) -> bool:
        """Return whether the trace wants a node's requests."""
        return self.query.node in ("", node) and not self._is_over

    async def begin(self) -> None:
        """Wait until every node collects, or is known not to. Raises Overloaded."""
        while not self._knows_all_nodes:
            await self._wait(SILENT_S, has_news=False)

    def add(self, pages: dict[str, TracePage], obstacles: dict[str, str | None]) -> None:
        """Add the results of one round of polls.

        obstacles: for each member, its state if it cannot be followed, and otherwise None.
        """
        if self._is_over:
            return
        if not self._positions and not self._knows_all_nodes:
            self._began_s = self._now_s()
        for node, page in pages.items():
            self._account_for(node, page)
            self._tally.merge(page.tally)
        requests = [request for page in pages.values() for request in page.requests]
        for request in sorted(requests, key=lambda one: _decoder.decode(one).time):
            self._missed += self._backlog.add(request)
        self._note_obstacles({node: state for node, state in obstacles.items() if self.covers(node)})
        self._duration_s = self._now_s() - self._began_s
        if self._is_over:
            self._missed += sum(position.waiting for position in self._positions.values())
        self._arrival.set()

    async def take(self, timeout_s: float) -> TraceUpdate:
        """Return the next update, which may be empty. Raises Overloaded when the node stops."""
        await self._wait(timeout_s, has_news=bool(self._backlog or self._untold_states or self._is_over))
        requests = [_decoder.decode(one) for one in self._backlog.take(UPDATE_SIZE_BYTES)]
        states = self._untold_states
        self._untold_states = {}
        missed = self._missed - self._told_missed
        self._told_missed = self._missed
        return TraceUpdate(requests, missed, states, self._due_top(), is_last=self._is_over and not self._backlog)

    @property
    def _is_over(self) -> bool:
        return self._knows_all_nodes and 0 < self.query.for_s <= self._duration_s

    def _account_for(self, node: str, page: TracePage) -> None:
        before = self._positions.get(node, _Position(page.collector))
        if before.collector != page.collector:
            self._missed += before.waiting
            before = _Position(page.collector)
            self._set_state(node, RESUMED)
        elif self._states.get(node) not in (FOLLOWED, RESUMED):
            self._set_state(node, FOLLOWED)
        now = self._positions[node] = _Position(page.collector, page.matched - page.waiting, page.waiting)
        self._missed += now.settled - before.settled - len(page.requests) - page.tally.total.requests

    def _note_obstacles(self, obstacles: dict[str, str | None]) -> None:
        for node, state in {**dict.fromkeys(self._states, LEFT), **obstacles}.items():
            if state is not None and state != self._states.get(node):
                self._set_state(node, state)
        self._knows_all_nodes |= obstacles.keys() <= self._states.keys()

    def _set_state(self, node: str, state: str) -> None:
        self._states[node] = self._untold_states[node] = state

    def _due_top(self) -> Top | None:
        rows = self.query.top
        tally = self._tally
        if not rows or (self._duration_s < self._next_top_s and not self._is_over):
            return None
        self._next_top_s = (self._duration_s // TOP_S + 1) * TOP_S
        return Top(
            round(self._duration_s, 3),
            tally.total.traffic(),
            tally.keys.ranking(rows),
            tally.clients.ranking(rows),
            tally.buckets.ranking(rows),
            self._missed,
            dict(self._states),
        )
