"""The listeners of one node, and the polls that fetch their events."""

import asyncio
from collections import Counter, deque
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import asynccontextmanager, suppress

import msgspec

from dynafs.errors import DynafsError, NotSafe, Overloaded
from dynafs.events.event import Event
from dynafs.files.notifications import EventFilter
from dynafs.jobs.tasks import note_failure
from dynafs.membership.cluster import Cluster
from dynafs.observe.supervision import supervised
from dynafs.ports import Answer, Clock
from dynafs.wire.messages.listening import PolledEvents, PollEvents

LISTENERS_MAX, LISTENERS_PER_KEY_MAX = 256, 128
#: Events by which a listener may fall behind.
BEHIND_MAX = 10_000
TAKEN_MAX = 100
POLL_S = 0.1
#: A node that takes longer no longer holds up the events of the others.
ROUND_S = 0.5
WATCH_ID_SIZE_BYTES = 12
_TOO_SLOW, _STOPPING = "the listener has fallen too far behind, and missed events", "this node is stopping"
_decoder = msgspec.msgpack.Decoder(dict[str, list[Event]])


class Listener:
    """One client's events. key_id: of the client."""

    def __init__(self, wanted: EventFilter, key_id: str) -> None:
        self._wanted, self.key_id = wanted, key_id
        self._events: deque[Event] = deque()
        self._arrival = asyncio.Event()
        self._end_reason = ""
        #: lets a server interrupt a write that the client does not read
        self.on_end: Callable[[], None] | None = None

    def add(self, event: Event) -> None:
        """Queue an event, if it is wanted."""
        if self._end_reason or not self._wanted.matches(event.name, event.path):
            return
        self._events.append(event)
        self._arrival.set()
        if len(self._events) > BEHIND_MAX:
            self.end(_TOO_SLOW)

    def end(self, reason: str) -> None:
        """Make `take` fail."""
        if not self._end_reason and self.on_end is not None:
            self.on_end()
        self._end_reason = reason
        self._events.clear()
        self._arrival.set()

    async def take(self, timeout_s: float) -> list[Event]:
        """Return the next events, or none after a timeout. Raises Overloaded when no more will come."""
        if not (self._events or self._end_reason):
            self._arrival.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    await self._arrival.wait()
        if self._end_reason:
            raise Overloaded(self._end_reason, is_clients_fault=self._end_reason == _TOO_SLOW)
        return [self._events.popleft() for _ in range(min(len(self._events), TAKEN_MAX))]


class _Watch:
    """A bucket while it has listeners. received: {node: how many of its events have arrived}."""

    def __init__(self, watch_id: str, bucket: str) -> None:
        self.id, self.bucket = watch_id, bucket
        self.listeners: list[Listener] = []
        self.received = Counter[str]()


class Listeners:
    """Serves the listeners that are connected to this node."""

    def __init__(self, cluster: Cluster, clock: Clock) -> None:
        self._cluster, self._clock = cluster, clock
        self._watches: dict[str, _Watch] = {}
        self._polling: asyncio.Task[None] | None = None
        self._is_closed = False

    @asynccontextmanager
    async def listen(self, bucket: str, wanted: EventFilter, key_id: str) -> AsyncIterator[Listener]:
        """Listen to the writes that begin once the context is open. Raises Overloaded, NotSafe."""
        self._admit(key_id)
        if bucket not in self._watches:
            self._watches[bucket] = _Watch(self._clock.random_bytes(WATCH_ID_SIZE_BYTES).hex(), bucket)
        watch, listener = self._watches[bucket], Listener(wanted, key_id)
        watch.listeners.append(listener)
        self._polling = self._polling or supervised("listeners", self._run)
        try:
            # The replies are dropped. Their events stay unconfirmed, so `_run` gets them too.
            await asyncio.wait([self._poll(node, [watch]) for node in self._sources()])
            yield listener
        finally:
            watch.listeners.remove(listener)
            if not watch.listeners:
                del self._watches[bucket]
            if not self._watches:
                self._polling.cancel()
                self._polling = None

    def close(self) -> None:
        """End all listeners: the node stops."""
        self._is_closed = True
        for listener in self._all():
            listener.end(_STOPPING)

    def _all(self) -> list[Listener]:
        return [listener for watch in self._watches.values() for listener in watch.listeners]

    def _admit(self, key_id: str) -> None:
        if self._is_closed:
            raise Overloaded(_STOPPING)
        keys = [listener.key_id for listener in self._all()]
        has_too_many = keys.count(key_id) >= LISTENERS_PER_KEY_MAX
        if has_too_many or len(keys) >= LISTENERS_MAX:
            limits = f"a node serves {LISTENERS_MAX} listeners, and {LISTENERS_PER_KEY_MAX} of one key"
            raise Overloaded(limits, 10, is_clients_fault=has_too_many)
        if old := [node for node in self._cluster.lacking(PollEvents, unknown="old") if self._cluster.is_up(node)]:
            raise NotSafe("listening", [f"upgrade {', '.join(old)} first: older nodes report no events"])

    def _sources(self) -> list[str]:
        cluster, old = self._cluster, self._cluster.lacking(PollEvents, unknown="old")
        return [cluster.me, *(node for node in cluster.others if cluster.is_up(node) and node not in old)]

    def _poll(self, node: str, watches: Iterable[_Watch]) -> "asyncio.Future[Answer[PolledEvents]]":
        call = self._cluster.call(node, PollEvents({one.id: (one.bucket, one.received[node]) for one in watches}))
        call.add_done_callback(note_failure)
        return call

    async def _run(self) -> None:
        calls: dict[str, asyncio.Future[Answer[PolledEvents]]] = {}
        while True:
            new = {node: self._poll(node, self._watches.values()) for node in self._sources() if node not in calls}
            calls |= new
            await asyncio.wait(new.values(), timeout=ROUND_S)
            replies = {}
            for node in [node for node, call in calls.items() if call.done()]:
                with suppress(DynafsError):  # the next poll asks for the same events
                    replies[node] = calls.pop(node).result()
            events = [event for node, reply in replies.items() for event in self._received(node, reply)]
            for event in sorted(events, key=lambda one: one.unix_ms):
                for listener in self._watches[event.bucket].listeners:
                    listener.add(event)
            await asyncio.sleep(0 if any(reply.message.has_more for reply in replies.values()) else POLL_S)

    def _received(self, node: str, reply: Answer[PolledEvents]) -> Iterator[Event]:
        found = _decoder.decode(reply.body)
        for watch in self._watches.values():
            events = found.get(watch.id, [])
            watch.received[node] += len(events)
            yield from events
            if watch.id in reply.message.overflowed:
                for listener in watch.listeners:
                    listener.end(_TOO_SLOW)
