"""Keeps encryption keys that would otherwise be lost when a node replaces its ring state.

Store keys encrypt the data keys of SSE-S3 objects. The ring state holds them in sets, each wrapped by a master key.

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
        """Make key sets durable before the ring state that holds them is replaced by `successor`.

        A set is left out, or dropped if it was kept before, only if the successor or one of its ancestors lists it. The
        successor then has it, or a rotation or an operator has ended it.

        Raises StoreError.
        """
        accounted = key_sets_seen(successor)
        candidates = dict.fromkeys((*self.sets, *sets))  # in order, without duplicates
        kept = tuple(key_set for key_set in candidates if key_set.mark not in accounted)
        if kept != self.sets:
            await self._store.put_fact(KEPT_KEYS_FACT, msgspec.msgpack.encode(kept))
            self.sets = kept

    def drop(self, sets: Collection[KeySet]) -> None:
        """Drop kept sets. The caller must have unwrapped them, and found all their keys in the current ring state."""
        self.sets = tuple(key_set for key_set in self.sets if key_set not in sets)
        put_fact_soon(self._store, KEPT_KEYS_FACT, msgspec.msgpack.encode(self.sets))
