"""Chunk survey: asks the owners and holders of chunks what they have, and repairs nothing.

The replies are not from one moment, so a chunk that is converted or moved between two of them can seem to be nowhere.
Its new pieces are complete by then, and a second look finds them.
"""

import asyncio
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from dynafs.admin.replicas.whereabouts import ChunkWhereabouts
from dynafs.cluster.coordinator.stripes.coding import run_code
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.files import Version
from dynafs.core.files.manifest import PAGE_CHUNKS
from dynafs.core.ring.fragments import DATA_SLOTS, Place, is_fragment, slot_of
from dynafs.core.wire.erasure import decode, encode
from dynafs.core.wire.fragments import checked_id
from dynafs.core.wire.messages.chunks import ReadChunk, StatChunks
from dynafs.core.wire.messages.replies import states_of
from dynafs.errors import ChunkMismatch, ChunkMissing, DynafsError, failure_code
from dynafs.objects.contents.references import may_be_coded

#: A node that verifies chunks gets at least this much time.
DEEP_TIMEOUT_S_MIN = 60.0
#: It also gets enough time for a disk of this speed.
DEEP_BYTES_PER_S_MIN = 16 << 20

States = Mapping[Place, str]


class ChunkSurvey:
    """Asks nodes for the state of the copies and fragments of chunks.

    unreferenced: for each node, the number of good pieces that lack the version's reference.
    """

    def __init__(
        self, cluster: Cluster, version: Version | None, silent: Mapping[str, str], *, is_deep: bool = False
    ) -> None:
        """Prepare a survey.

        version: the version that lists the chunks, if it is known.
        silent: the nodes not to ask, with their error codes.
        is_deep: read and verify each piece.
        """
        self._cluster = cluster
        self._version = version
        self._silent = silent
        self._is_deep = is_deep
        self.unreferenced = Counter[str]()

    async def look(self, chunk_ids: Iterable[bytes]) -> list[ChunkWhereabouts]:
        """Return the whereabouts of each distinct chunk."""
        return await self._look({chunk_id: {} for chunk_id in chunk_ids})

    async def look_again(self, chunks: Iterable[ChunkWhereabouts]) -> list[ChunkWhereabouts]:
        """Like `look`, by the current ring, but only at the places that had no good piece."""
        return await self._look({one.chunk_id: one.states for one in chunks})

    async def _look(self, known: Mapping[bytes, States]) -> list[ChunkWhereabouts]:
        view = self._cluster.view
        version = self._version
        has_slots = view.has_holders and (version is None or may_be_coded(version))
        places = {one: [Place(node, one) for node in view.owners(one)] for one in known}
        asked: dict[tuple[str, bool], list[Place]] = {}
        for chunk_id, some in places.items():
            some.extend(view.slots(chunk_id) if has_slots else ())
            for place in some:
                if known[chunk_id].get(place) != "present":
                    # Fragments are verified when they are compared.
                    asked.setdefault((place.node, self._is_deep and place.piece_id == chunk_id), []).append(place)
        replies: dict[Place, str] = {}
        unreferenced = Counter[str]()
        found = []
        pages = (some[at : at + PAGE_CHUNKS] for some in asked.values() for at in range(0, len(some), PAGE_CHUNKS))
        for reply in await asyncio.gather(*(self._ask(page, unreferenced) for page in pages)):
            replies.update(reply)
        for chunk_id, some in places.items():
            # A piece that is still bad keeps its first state, unless a read missed it: it may be in quarantine.
            first = {one: state for one, state in known[chunk_id].items() if state != ChunkMissing.code}
            fresh = [one for one in some if replies.get(one) == "present"]
            states = {one: "present" if one in fresh else first.get(one) or replies[one] for one in some}
            if self._is_deep and any(is_fragment(one.piece_id) for one in fresh):
                states |= await self._compare([one for one in some if states[one] == "present"])
                states |= {one: first[one] for one in fresh if one in first and states[one] == ChunkMissing.code}
            found.append(ChunkWhereabouts(chunk_id, view, states))
        # A conversion hands the references over one by one.
        if unreferenced and not any(one.has_both_forms for one in found):
            self.unreferenced += unreferenced
        return found

    async def _ask(self, places: Sequence[Place], unreferenced: Counter[str]) -> States:
        node, first_id = places[0]
        version = self._version
        if node in self._silent:
            return dict.fromkeys(places, self._silent[node])
        ids = b"".join(one.piece_id for one in places)
        verify = self._is_deep and not is_fragment(first_id)
        request = StatChunks(ids, verify=verify, upload_id=version.upload_id if version else b"")
        size_bytes = len(places) * version.manifest.chunk_size_bytes if version and version.manifest else 0
        timeout_s = max(DEEP_TIMEOUT_S_MIN, size_bytes / DEEP_BYTES_PER_S_MIN) if verify else None
        try:
            reply = (await self._cluster.call(node, request, timeout_s=timeout_s)).message
        except DynafsError as error:
            return dict.fromkeys(places, failure_code(error))
        if reply.unreferenced:
            unreferenced[node] += reply.unreferenced
        return dict(zip(places, states_of(reply, len(places)), strict=True))

    async def _compare(self, present: Sequence[Place]) -> dict[Place, str]:
        """Return the bad ones among a chunk's fragments. A checksum does not show that one was computed correctly."""
        places = [one for one in present if is_fragment(one.piece_id)]
        reads = (read_fragment(self._cluster, one, DEEP_TIMEOUT_S_MIN) for one in places)
        replies = dict(zip(places, await asyncio.gather(*reads), strict=True))
        bad = {one: reply for one, reply in replies.items() if isinstance(reply, str)}
        bodies = {slot_of(one.piece_id): reply for one, reply in replies.items() if not isinstance(reply, str)}
        if len(bodies) < DATA_SLOTS:
            return bad
        size_bytes = sum(map(len, bodies.values()))
        chunk = await run_code(size_bytes, decode, bodies)
        right = await run_code(size_bytes, encode, *chunk) if chunk else None
        wrong = [one for one in places if right is None or replies[one] != right[slot_of(one.piece_id)]]
        return dict.fromkeys(wrong, ChunkMismatch.code) | bad


async def read_fragment(cluster: Cluster, place: Place, timeout_s: float | None = None) -> bytes | bytearray | str:
    """Return the verified fragment at one place, or an error code."""
    try:
        body = (await cluster.call(place.node, ReadChunk(place.piece_id), is_bulk=True, timeout_s=timeout_s)).body
    except DynafsError as error:
        return failure_code(error)
    return body if checked_id(place.piece_id, body) == place.piece_id else ChunkMismatch.code
