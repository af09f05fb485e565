"""The shortlist: the few records of an unchanged store that the walk has to visit.

The walk (`record_walk`) is the periodic job that goes through a node's records. The "tree" is their Merkle tree, which
changes whenever a record does.

Problem: most records can never need the walk, but finding the others means reading all of them.

Rule: a whole walk stores the keys of all records with chunks, a tombstone, a note or damage, together with a digest of
the record tree, if the tree was the same at its start and its end. While the tree has that digest, routine walks visit
only these keys. What is due, and which node is to act, is decided anew at each visit, so the list depends neither on
the time nor on the ring or the members. A tree does not show damage, and may itself be wrong, so a list expires.
"""

from collections.abc import Sequence

import msgspec

from dynafs.local.ports import Clock, Store

#: With more keys there is no list.
KEYS_MAX = 1024
SHORTLIST_FACT = "walk_shortlist"


class _Stored(msgspec.Struct, frozen=True):
    """The list as it is stored. `made_ms` is the wall-clock time at which the whole walk ended."""

    tree_digest: bytes
    made_ms: int
    keys: list[bytes]


class Shortlist:
    """The stored list of one node."""

    def __init__(self, store: Store, clock: Clock, lifetime_s: float) -> None:
        self._store = store
        self._clock = clock
        self._lifetime_ms = 1000 * lifetime_s

    def keys(self, tree_digest: bytes) -> list[bytes] | None:
        """Return the keys to visit while the tree has this digest, None if all records must be read."""
        try:
            stored = msgspec.msgpack.decode(self._store.fact(SHORTLIST_FACT) or b"", type=_Stored)
        except msgspec.DecodeError:
            return None
        return stored.keys if self._is_for(stored, tree_digest) and self._is_young(stored) else None

    def _is_for(self, stored: _Stored, tree_digest: bytes) -> bool:
        return stored.tree_digest == tree_digest

    def _is_young(self, stored: _Stored) -> bool:
        return 0 <= self._clock.wall_ms() - stored.made_ms < self._lifetime_ms

    async def replace(self, tree_digest: bytes, keys: Sequence[bytes] | None) -> None:
        """Store the keys that a whole walk has found, or clear the list if they are too many. Raises StoreError.

        keys: None if they are not all known, which also clears the list.
        """
        if keys is not None and len(keys) <= KEYS_MAX:
            stored = _Stored(tree_digest, self._clock.wall_ms(), list(keys))
            await self._store.put_fact(SHORTLIST_FACT, msgspec.msgpack.encode(stored))
        elif self._store.fact(SHORTLIST_FACT):
            await self._store.put_fact(SHORTLIST_FACT, b"")
