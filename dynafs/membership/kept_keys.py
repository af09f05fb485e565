"""Kept keys: wrapped store keys that a node's ring state no longer has, and that nothing shows to be ended.

Problem: the store keys exist only in the ring state, and nothing can make them again. A state that replaces another one
may come from a cluster that never had them.

Rule: before a node stores a state, it keeps every set of keys that neither this state nor one of its ancestors has.
That happens with states of earlier releases, which list no ancestors. Reads and exports try these sets, too. One is
dropped when a later state accounts for it, or when the master key shows that a rotation has taken over all its keys.
"""

from collections.abc import Collection, Iterable

import msgspec

from dynafs.membership.facts import put_fact_soon
from dynafs.ports import Store
from dynafs.ring.descent import key_sets_seen
from dynafs.ring.store_keys import KeySet
from dynafs.ring.transition import RingState
from dynafs.storage.index.stored import decode_stored

KEPT_KEYS_FACT = "kept_store_keys"
_decoder = msgspec.msgpack.Decoder(tuple[KeySet, ...])


def decode_kept_keys(stored: bytes | None) -> tuple[KeySet, ...]:
    """Return the sets in the value of KEPT_KEYS_FACT. Raises StoreCorrupt."""
    return () if stored is None else decode_stored("kept store keys", _decoder.decode, stored)


class KeptKeys:
    """The kept keys of one node, durable in its store."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self.sets = decode_kept_keys(store.fact(KEPT_KEYS_FACT))

    async def keep(self, sets: Iterable[KeySet], successor: RingState) -> None:
        """Return when the state that holds these sets may be replaced by another one. Raises StoreError."""
        accounted = key_sets_seen(successor)
        kept = tuple(one for one in dict.fromkeys((*self.sets, *sets)) if one.mark not in accounted)
        if kept != self.sets:
            await self._store.put_fact(KEPT_KEYS_FACT, msgspec.msgpack.encode(kept))
            self.sets = kept

    def drop(self, sets: Collection[KeySet]) -> None:
        """Drop sets whose keys are all in the current ring state."""
        self.sets = tuple(one for one in self.sets if one not in sets)
        put_fact_soon(self._store, KEPT_KEYS_FACT, msgspec.msgpack.encode(self.sets))
