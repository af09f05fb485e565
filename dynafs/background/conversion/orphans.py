"""What a conversion does about orphans: pieces that no version lists, and that garbage collection keeps for a week.

A conversion neither waits for that week nor shortens it. An orphaned copy may stay whole. Orphaned fragments become
copies, which can be read if their records return. *Remnants* are orphaned fragments of which too few were written to
decode their chunk. They stay on the disk for their week, and the ring gives up its holders in spite of them.

While records may be missing, a disk with further fragments may be missing too, so the conversion back waits.
"""

from dynafs.background.garbage_collection.job import GarbageCollector
from dynafs.background.garbage_collection.suspects import entry_of, suspect
from dynafs.cluster.membership.cluster import Cluster
from dynafs.local.ports import Reference, Store

#: A piece with more references than these waits for garbage collection.
SHARERS_MAX = 256
#: Remnants that are remembered. Further ones wait for garbage collection.
REMNANTS_MAX = 250_000


class OrphanedPieces:
    """Connects one node's conversion to its garbage collector."""

    def __init__(self, cluster: Cluster, store: Store, collector: GarbageCollector) -> None:
        self._cluster = cluster
        self._store = store
        self._collector = collector
        self.backstop = collector.backstop
        #: the remnants that were found under the ring version `_ring_version`
        self._remnants: set[bytes] = set()
        self._ring_version = 0

    async def references_of(self, piece_id: bytes) -> list[Reference]:
        """Return all references of a piece if it is an orphan, and none otherwise. Raises StoreError."""
        references = await self._store.references_to([piece_id], SHARERS_MAX)
        for reference in references:
            if reference.has_ended or not self.backstop.is_orphan(await entry_of(self._store, reference)):
                return []
        return list(references) if len(references) < SHARERS_MAX else []

    async def suspect(self, piece_id: bytes) -> None:
        """Have garbage collection find out whether a piece is an orphan. Raises StoreError."""
        await suspect(self._store, self._collector.grace, await self._store.references_to([piece_id], SHARERS_MAX))

    def add_remnant(self, piece_id: bytes, ring_version: int) -> None:
        """Note that an orphaned fragment cannot be decoded, although all its holders have answered."""
        if ring_version != self._ring_version:
            self._remnants.clear()
            self._ring_version = ring_version
        if len(self._remnants) < REMNANTS_MAX:
            self._remnants.add(piece_id)

    def discard_remnant(self, piece_id: bytes) -> None:
        """Forget an earlier finding about a piece."""
        self._remnants.discard(piece_id)

    def is_remnant(self, piece_id: bytes) -> bool:
        """Return whether the ring may give up its holders although this fragment is stored here."""
        is_current = self._ring_version == self._cluster.view.version and not self.backstop.is_held
        return is_current and piece_id in self._remnants
