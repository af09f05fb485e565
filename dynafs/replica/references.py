"""References on one node: handlers for peers that confirm, release or look up references to chunks."""

import asyncio
from collections.abc import Callable, Sequence
from functools import partial

import msgspec

from dynafs.errors import ChunkMissing, RequestInvalid
from dynafs.files.manifest import CHUNK_ID_SIZE_BYTES
from dynafs.files.name import check_key, file_key
from dynafs.files.version import UPLOAD_ID_SIZE_BYTES
from dynafs.peers.dispatcher import Dispatcher
from dynafs.ports import Answer, Clock, Reference, Store
from dynafs.replica.fence import Fence
from dynafs.storage.index.stored import stored_record
from dynafs.wire.messages.bulk import checked_ids, checked_rows
from dynafs.wire.messages.chunks import ChunkStates
from dynafs.wire.messages.message import Stored
from dynafs.wire.messages.references import (
    ConfirmReferences,
    ConfirmUploads,
    FindReferences,
    FindUploads,
    FoundReferences,
    ReleaseReferences,
    ReleaseUploads,
    Standing,
)

#: Chunks per FindReferences request, and references returned for each.
PAGE_CHUNKS, REFERENCES_MAX = 64, 16
#: Uploads looked up before other requests get their turn.
TURN_UPLOADS = 64
#: Part of a disk, just below its hard mark, that a conversion leaves to clients.
CLIENTS_SHARE = 0.01
#: It leaves more of a small disk, because pieces are still on their way when it stops.
CLIENTS_BYTES_MIN, CLIENTS_SHARE_MAX = 32 << 20, 0.05


def is_within(reference: Reference, now_ms: int, age_ms: float) -> bool:
    """Return whether a reference was confirmed in the last `age_ms`. False for a time in the future: a clock was
    wrong."""
    return 0 <= now_ms - reference.since_ms <= age_ms


def clients_bytes(total_bytes: int) -> int:
    """Return how much of a disk of this size a conversion leaves to clients."""
    return int(min(max(CLIENTS_SHARE * total_bytes, CLIENTS_BYTES_MIN), CLIENTS_SHARE_MAX * total_bytes))


class ReferenceService:
    """Serves requests about references, and about the versions of uploads."""

    def __init__(
        self, store: Store, clock: Clock, fence: Fence, reference_age_s: float, on_released: Callable[[], None]
    ) -> None:
        """on_released: called when references were released, to schedule their collection."""
        self._store, self._clock, self._fence = store, clock, fence
        self._fresh_ms, self._on_released = 1000 * reference_age_s / 4, on_released

    def register(self, dispatcher: Dispatcher) -> None:
        """Register the handlers for reference requests."""
        dispatcher.register(ConfirmReferences, lambda _, request, _body: self.confirm(request))
        dispatcher.register(ConfirmUploads, lambda _, _request, body: self.confirm_uploads(bytes(body)))
        dispatcher.register(ReleaseReferences, lambda _, request, _body: self.release(request))
        dispatcher.register(ReleaseUploads, lambda _, _request, body: self.release_uploads(bytes(body)))
        dispatcher.register(FindReferences, lambda _, request, _body: self.find_references(request))
        dispatcher.register(FindUploads, lambda _, request, body: self.find_uploads(request, bytes(body)))

    async def confirm(self, request: ConfirmReferences) -> Answer[ChunkStates]:
        """Renew the references to the chunks that this node stores; return the state of every chunk. Raises
        RingOutdated, RingBehind."""
        self._fence.check(request.ring_version)
        check_key(request.key)
        rows = [(chunk_id, request.upload_id, request.key) for chunk_id in checked_ids(request.chunk_ids)]
        return await self._confirm(rows, is_upload=request.is_upload)

    async def confirm_uploads(self, body: bytes) -> Answer[ChunkStates]:
        """Renew the references of many committed uploads, as `confirm` does for one."""
        rows: list[tuple[bytes, bytes, bytes]] = []
        for ids, key in checked_rows(body, "reference and key"):
            if len(ids) != CHUNK_ID_SIZE_BYTES + UPLOAD_ID_SIZE_BYTES:
                raise RequestInvalid("body", f"a chunk id and an upload id do not have {len(ids)} bytes")
            check_key(key)
            rows.append((ids[:CHUNK_ID_SIZE_BYTES], ids[CHUNK_ID_SIZE_BYTES:], key))
        if (loading := self._store.load_references([row[:2] for row in rows])) is not None:
            await loading
        return await self._confirm(rows, is_upload=False)

    async def _confirm(self, rows: Sequence[tuple[bytes, bytes, bytes]], *, is_upload: bool) -> Answer[ChunkStates]:
        """rows: (chunk id, upload id, key)."""
        states = [self._store.chunk_state(chunk_id) for chunk_id, _, _ in rows]
        # A repair must not undo a release that overtook it: the space would stay taken until the reference is old.
        confirm = partial(self._store.confirm_reference, keeps_release=not is_upload)
        stale = {
            number: self._fence.track(confirm(chunk_id, upload_id, key))
            for number, (chunk_id, upload_id, key) in enumerate(rows)
            if states[number] == "present" and (is_upload or self._needs_renewal(chunk_id, upload_id))
        }
        outcomes = await asyncio.gather(*stale.values(), return_exceptions=True)
        for number, outcome in zip(stale, outcomes, strict=True):
            if isinstance(outcome, ChunkMissing):
                states[number] = "missing"
            elif isinstance(outcome, BaseException):
                raise outcome
        return Answer(ChunkStates(states, is_nearly_full=set(states) != {"present"} and self._is_nearly_full()))

    def _is_nearly_full(self) -> bool:
        space = self._store.space() if self._store.reached_mark() else None
        return space is not None and space.writable_bytes < clients_bytes(space.total_bytes)

    def _needs_renewal(self, chunk_id: bytes, upload_id: bytes) -> bool:
        held = self._store.reference(chunk_id, upload_id)
        # The store would keep a released reference as it is, but only after a sync.
        return held is None or not (held.is_released or is_within(held, self._clock.wall_ms(), self._fresh_ms))

    async def release(self, request: ReleaseReferences) -> Answer[Stored]:
        """Mark references as released, so that collection checks them soon."""
        return await self._release([(one, request.upload_id) for one in checked_ids(request.chunk_ids)])

    async def release_uploads(self, body: bytes) -> Answer[Stored]:
        """Release the references of many uploads."""
        return await self._release(checked_rows(body, "chunk id and upload id"))

    async def _release(self, rows: Sequence[tuple[bytes, bytes]]) -> Answer[Stored]:
        try:
            await asyncio.gather(*(self._store.release_reference(*row) for row in rows))
        finally:
            # Only now, or a slow disk would let the collection that this starts miss them.
            self._on_released()
        return Answer(Stored())

    async def find_uploads(self, request: FindUploads, body: bytes) -> Answer[Standing]:
        """Return which uploads still have a version on this node, durable or not yet. Raises
        ReplicaIncomplete."""
        self._fence.check_all_held()
        rows = checked_rows(body, "key and upload id")
        has = self._has_row if request.in_rows else self._has_version
        standing: list[int] = []
        for start in range(0, len(rows), TURN_UPLOADS):
            # The records of a mass delete are scattered and no longer cached.
            some = rows[start : start + TURN_UPLOADS]
            keys = await self._row_keys([one for _, one in some]) if request.in_rows else [key for key, _ in some]
            loads = [self._store.load_record(key) for key in keys]
            await asyncio.gather(asyncio.sleep(0), *(one for one in loads if one is not None))
            standing += [number for number, row in enumerate(some, start) if has(*row)]
        self._fence.check_all_held()
        return Answer(Standing(standing))

    async def _row_keys(self, upload_ids: Sequence[bytes]) -> list[bytes]:
        if (loading := self._store.load_uploads(upload_ids)) is not None:
            await loading
        return [key for key in map(self._store.row_of_upload, upload_ids) if key is not None]

    def _has_row(self, key: bytes, upload_id: bytes) -> bool:
        row_key = self._store.row_of_upload(upload_id)
        return row_key is not None and file_key(row_key) == key and self._has_version(row_key, upload_id)

    def _has_version(self, key: bytes, upload_id: bytes) -> bool:
        held = {self._store.read_record(key), self._store.latest_record(key)}
        return any(version.upload_id == upload_id for data in held for version in stored_record(data).versions)

    async def find_references(self, request: FindReferences) -> Answer[FoundReferences]:
        """Return a page of the local references to chunks, for a new owner that pulls them."""
        ids = checked_ids(request.chunk_ids)[:PAGE_CHUNKS]
        here = await self._store.references_to(ids, REFERENCES_MAX, request.after)
        rows = [(one.chunk_id + one.upload_id, one.key) for one in here]
        released = tuple(number for number, one in enumerate(here) if one.has_ended)
        sizes = tuple(one.size_bytes if one else 0 for one in await self._store.locate_chunks(ids))
        return Answer(FoundReferences(released, len(here) >= REFERENCES_MAX, sizes), msgspec.msgpack.encode(rows))
