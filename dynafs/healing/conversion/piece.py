"""The conversion of one local piece: a whole copy into a stripe, or a fragment into whole copies."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from enum import Enum, auto
from functools import partial

from dynafs.coordinator.chunks import ReplicatedChunks
from dynafs.coordinator.copies import send_copy
from dynafs.coordinator.stripes.presence import Presence, ask_places
from dynafs.coordinator.stripes.write import stays_whole
from dynafs.errors import ChunkUnavailable, PeerError, PeerUnreachable, StoreError, StoreFull
from dynafs.healing.rescue import RescueGuard
from dynafs.membership.cluster import Cluster
from dynafs.membership.disk_history import DECIDED_DEADLINES
from dynafs.ports import Reference, Store, StoredChunk
from dynafs.ring.fragments import Place, is_fragment, slot_of
from dynafs.ring.view import RingView
from dynafs.wire.erasure import encode_proven
from dynafs.wire.fragments import TRAILER_SIZE_BYTES, origin_of
from dynafs.wire.messages import ConfirmReferences, ReleaseReferences, StoreChunk

#: References of one piece that are handed over in one round.
PAGE_REFERENCES = 16


class Outcome(Enum):
    """What became of a piece. PENDING: a reference is new, or waits for collection."""

    CONVERTED = auto()
    COMPRESSIBLE = auto()
    PENDING = auto()


class PieceConverter:
    """Converts the pieces of one node, by a stable ring."""

    def __init__(self, cluster: Cluster, store: Store, chunks: ReplicatedChunks, rescue: RescueGuard) -> None:
        self._cluster, self._store, self._chunks, self._rescue = cluster, store, chunks, rescue

    async def convert(self, view: RingView, piece: StoredChunk) -> Outcome:
        """Hand a piece's references over to the other form; the piece goes with its last one. Raises DynafsError."""
        after = b""
        while page := await self._store.references_to([piece.chunk_id], PAGE_REFERENCES, after):
            after = page[-1].upload_id
            is_used = any(not one.is_released for one in page)
            if is_used and not await self._hand_over(view, await self._chunk_id(piece), page):
                return Outcome.COMPRESSIBLE
        return Outcome.CONVERTED if self._store.chunk_state(piece.chunk_id) == "missing" else Outcome.PENDING

    async def _chunk_id(self, piece: StoredChunk) -> bytes:
        piece_id, end = piece.chunk_id, piece.size_bytes
        if not is_fragment(piece_id):
            return piece_id
        with suppress(StoreError):
            return origin_of(await self._store.read_range(piece_id, end - TRAILER_SIZE_BYTES, end)).chunk_id
        return origin_of(await self._chunks.read_without_repair(piece_id)).chunk_id

    async def _hand_over(self, view: RingView, chunk_id: bytes, references: Sequence[Reference]) -> bool:
        """Return False if the chunk is to stay whole.

        Released references are dropped with the live ones, or both forms would stay until collection. That cuts no
        grace short: the other form has a newer reference, and no chunk is collected while a manifest lists it.
        """
        places = view.slots(chunk_id) if view.is_coding else [Place(one, chunk_id) for one in view.owners(chunk_id)]
        if down := [node for node, _ in places if not self._cluster.is_up(node)]:
            raise PeerUnreachable(down[0], "the conversion waits for it")
        await self._rescue.before_removal()
        began_s, (first, *others) = self._cluster.loop.time(), (one for one in references if not one.is_released)
        found = await self._confirm(view, places, first)
        if found.lacking and not await self._supply(view, chunk_id, found, first):
            return False
        rounds = await asyncio.gather(*(self._confirm(view, places, one) for one in others))
        # After that time, a disk that has confirmed may have been lost and refilled without its piece.
        is_in_time = self._cluster.loop.time() - began_s < DECIDED_DEADLINES * self._cluster.timeout_s
        # By a later ring, the other form may be on its way out.
        if all(one.is_complete for one in rounds) and is_in_time and self._cluster.view is view:
            await asyncio.gather(*(self._drop(places, one) for one in references))
        return True

    async def _confirm(self, view: RingView, places: Sequence[Place], reference: Reference) -> Presence:
        """Renew a reference wherever the piece is; as for an upload, which may indeed be in flight. Raises PeerError
        unless all have answered."""
        piece_id, upload_id, key, _ = reference
        ask = partial(ConfirmReferences, upload_id=upload_id, key=key, is_upload=True, ring_version=view.version)
        found = (await ask_places(self._cluster, {piece_id: places}, ask))[piece_id]
        if found.failures:
            node, code = min(found.failures.items())
            raise PeerError(f"the conversion waits for node {node}: {code}", node)
        return found

    async def _supply(self, view: RingView, chunk_id: bytes, found: Presence, reference: Reference) -> bool:
        """Store the lacking pieces; return False instead if the chunk is to stay whole."""
        if found.nearly_full:
            raise StoreFull(f"the conversion waits for space on {min(found.nearly_full)}, which is near its hard mark")
        try:
            body = await self._chunks.read_without_repair(chunk_id)
        except ChunkUnavailable:
            # Most likely the leftover of a failed write. Collection finds out.
            await self._store.release_reference(reference.chunk_id, reference.upload_id)
            raise
        if view.is_coding and not found.present and stays_whole(body, self._store, view.n):
            return False
        fragments = encode_proven(chunk_id, body) if view.is_coding else None
        store = partial(StoreChunk, upload_id=reference.upload_id, key=reference.key, ring_version=view.version)
        sends = (
            send_copy(self._cluster, node, store(piece_id), fragments[slot_of(piece_id)] if fragments else body)
            for node, piece_id in found.lacking
        )
        await asyncio.gather(*sends)
        return True

    async def _drop(self, places: Sequence[Place], reference: Reference) -> None:
        # This spares a reference that has changed: an upload may count on it.
        await self._store.drop_reference(reference)
        left = self._store.reference(reference.chunk_id, reference.upload_id)
        if left is not None and left.is_released:
            # The release may have reached the other form before its reference did.
            calls = (self._cluster.call(node, ReleaseReferences(one, left.upload_id)) for node, one in places)
            await asyncio.gather(*calls)
