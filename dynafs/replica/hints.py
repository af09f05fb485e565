"""The hints of one node: notes about data that it stores on behalf of owners that were unavailable."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterable

from dynafs.api.operating.jobs import JobStatus
from dynafs.errors import ChunkMissing, HintsFull, RequestInvalid
from dynafs.files.name import check_key
from dynafs.membership.cluster import Cluster
from dynafs.peers.dispatcher import Dispatcher
from dynafs.ports import Answer, Clock, Hint, Store, Storing
from dynafs.wire.messages.chunks import StoreHint
from dynafs.wire.messages.records import CountHints, HintCounts

#: Hints read per scan.
PAGE_HINTS = 256
#: Size of a hint on disk without the data that it refers to.
HINT_SIZE_BYTES = 256
TOKEN_SIZE_BYTES = 8


class HintBook:
    """Accepts, finds and counts the hints of one node."""

    def __init__(self, cluster: Cluster, store: Store, clock: Clock, size_bytes_max: int, status: JobStatus) -> None:
        """size_bytes_max: limit for all data stored for other nodes. status: of the handoff job; `queued` counts the
        hints."""
        self._cluster, self._store, self._clock = cluster, store, clock
        self._size_bytes_max, self._status = size_bytes_max, status
        #: bytes stored for other nodes: the last count plus later hints
        self._stored_bytes = 0
        #: {record or chunk: its hints that are not durable yet}
        self._pending: Counter[tuple[object, ...]] = Counter()
        #: differs after each start and each handoff of a record; see `garbage_collection.manifest_scan`
        self.handoff_token = clock.random_bytes(TOKEN_SIZE_BYTES)
        #: called when the write of a hint has ended
        self.on_written: Callable[[Hint], None] = lambda _: None

    def note_handoff(self) -> None:
        """Note that a record is about to be removed here because its owners have it."""
        self.handoff_token = self._clock.random_bytes(TOKEN_SIZE_BYTES)

    def register(self, dispatcher: Dispatcher) -> None:
        """Register the handler for hint counts, and that for hints beside this node's own copies."""
        dispatcher.register(CountHints, lambda _, request, _body: self.count(request.key))
        dispatcher.register(StoreHint, lambda _, request, _body: Storing(self._add_beside_copy(request)))

    def _add_beside_copy(self, request: StoreHint) -> "asyncio.Future[None]":
        check_key(request.key)
        if self._store.chunk_state(request.chunk_id) != "present":
            raise ChunkMissing(request.chunk_id.hex())
        # Without the size of the chunk: it takes no further space, and must not keep fallbacks from taking writes.
        hint = self.admit(Hint(request.target, request.key, request.chunk_id, request.upload_id), is_stored=True)
        return self.track(hint, self._store.put_hint(hint))

    def admit(self, hint: Hint, *, is_stored: bool = False) -> Hint:
        """Return a hint with its time and size filled in, ready to store. is_stored: its record or chunk is here
        already, so the hint takes no space. Raises HintsFull, StoreFull, RequestInvalid."""
        target = hint.target
        if target not in self._cluster.others:
            raise RequestInvalid("hint_for", f"{target[:100]!r} is not another node of this cluster")
        if not is_stored:
            self._store.check_room(is_for_others=True)
        size_bytes = hint.size_bytes + HINT_SIZE_BYTES
        if self._stored_bytes + size_bytes > self._size_bytes_max:
            raise HintsFull(f"{self._stored_bytes} bytes are stored for other nodes already", target=target)
        self._stored_bytes += size_bytes
        self._status.queued += 1
        return hint._replace(since_ms=self._clock.wall_ms(), size_bytes=size_bytes)

    def track(self, hint: Hint, stored: "asyncio.Future[None]") -> "asyncio.Future[None]":
        """Track a hint until the write it belongs to is durable; return that write's future."""
        item = hint[1:4]
        self._pending[item] += 1
        stored.add_done_callback(lambda _: self._untrack(item))
        stored.add_done_callback(lambda _: self.on_written(hint))
        return stored

    def _untrack(self, item: tuple[object, ...]) -> None:
        self._pending[item] -= 1
        if not self._pending[item]:
            del self._pending[item]

    def note_removed(self) -> None:
        """Count one hint less."""
        self._status.queued = max(self._status.queued - 1, 0)

    def recount(self, count: int, size_bytes: int) -> None:
        """Set the totals found by a scan of all hints. size_bytes: of the data stored for them."""
        self._stored_bytes, self._status.queued = size_bytes, count

    def has_hint(self, hint: Hint, owners: Iterable[str]) -> bool:
        """Return whether a hint about the same record or chunk is stored for one of the owners, or is being written."""
        return hint[1:4] in self._pending or any(self._store.stored_hint(hint._replace(target=node)) for node in owners)

    def is_current(self, hint: Hint) -> bool:
        """Return whether no write has replaced a hint since it was read, or is about to."""
        return hint[1:4] not in self._pending and self._store.stored_hint(hint) == hint

    async def has_hints_for(self, is_target: Callable[[str], bool]) -> bool:
        """Return whether there is a hint for any node that satisfies the predicate."""
        for target in await self._store.hint_targets():
            if is_target(target):
                async for _ in self.hints_for(target):
                    return True
        return False

    async def count(self, key: bytes = b"") -> Answer[HintCounts]:
        """Return (hints, bytes, oldest time in ms) for each target node. key: count only hints of this file."""
        targets = {}
        for target in await self._store.hint_targets():
            count = size_bytes = oldest_ms = 0
            async for one in self.hints_for(target):
                if not key or one.key == key:
                    oldest_ms = min(oldest_ms, one.since_ms) if count else one.since_ms
                    count, size_bytes = count + 1, size_bytes + one.size_bytes
            if count:
                targets[target] = (count, size_bytes, oldest_ms)
        return Answer(HintCounts(targets))

    async def hints_for(self, target: str) -> AsyncIterator[Hint]:
        """Yield all hints for a node, in key order."""
        async for page in self.pages_for(target):
            for hint in page:
                yield hint

    async def pages_for(self, target: str) -> AsyncIterator[list[Hint]]:
        """Yield the same, a page at a time."""
        after: Hint | None = None
        while page := await self._store.scan_hints(target, after, PAGE_HINTS):
            yield page
            after = page[-1]
