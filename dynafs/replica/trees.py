"""Checksum trees on one node: handlers for peers that compare their data with this node's."""

from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise

import msgspec

from dynafs.errors import RequestInvalid
from dynafs.peers.dispatcher import Dispatcher
from dynafs.ports import Answer, Store
from dynafs.replica.fence import Fence
from dynafs.replica.promises import PromiseBook
from dynafs.ring import LEAF_COUNT, file_hash, leaf_of
from dynafs.wire.messages.bulk import ROWS_MAX, checked_rows
from dynafs.wire.messages.trees import LEAVES_MAX, TREE_KINDS, CompareTrees, Differing, LeafRows, ReadLeaves

_FIRST_SIZE_BYTES = 2


class TreeService:
    """Serves comparisons of checksum trees."""

    def __init__(self, store: Store, fence: Fence, promises: PromiseBook, is_refilling: Callable[[str], bool]) -> None:
        """is_refilling: returns whether this node fetches what a kind of tree lacks by itself."""
        self._store, self._fence, self._promises, self._is_refilling = store, fence, promises, is_refilling

    def register(self, dispatcher: Dispatcher) -> None:
        """Register the handlers for tree requests."""
        dispatcher.register(CompareTrees, lambda _, request, body: self.compare(request, bytes(body)))
        dispatcher.register(ReadLeaves, lambda _, request, _body: self.read(request))

    async def compare(self, request: CompareTrees, body: bytes) -> Answer[Differing]:
        """Return the ranges of leaves whose checksums differ on this node."""
        _check_kind(request.kind)
        await self._wait_for_changes(request.ring_version)
        rows = checked_rows(body, "first leaf and sum")
        firsts = [int.from_bytes(first, "big") for first, _ in rows]
        if not 1 <= request.span <= LEAF_COUNT or any(len(first) != _FIRST_SIZE_BYTES for first, _ in rows):
            raise RequestInvalid("span", f"must be 1 to {LEAF_COUNT} leaves, each range given by two bytes")
        if any(later <= earlier for earlier, later in pairwise(firsts)):
            raise RequestInvalid("body", "ranges must be in ascending order")
        sums = await self._store.tree_sums(request.kind, firsts, request.span)
        differing = [i for i, (own, (_, theirs)) in enumerate(zip(sums, rows, strict=True)) if own != theirs]
        if request.is_durable:
            differing = sorted({*differing, *self._unwritten_ranges(firsts, request.span)})
        return Answer(Differing(differing, self._is_refilling(request.kind)))

    def _unwritten_ranges(self, firsts: Sequence[int], span: int) -> Iterator[int]:
        """Yield the indexes of the ranges in which a power cut could still undo what the sums have shown."""
        for key in self._store.unwritten_keys():
            leaf = leaf_of(file_hash(key))
            row = bisect_right(firsts, leaf) - 1
            if row >= 0 and leaf < firsts[row] + span:
                yield row

    async def read(self, request: ReadLeaves) -> Answer[LeafRows]:
        """Return the entries of these leaves."""
        _check_kind(request.kind)
        await self._wait_for_changes(request.ring_version)
        leaves = request.leaves
        if not 1 <= len(leaves) <= LEAVES_MAX or not 0 <= leaves[0] <= leaves[-1] < LEAF_COUNT:
            raise RequestInvalid("leaves", f"must be 1 to {LEAVES_MAX} numbers from 0 to {LEAF_COUNT - 1}")
        if any(later <= earlier for earlier, later in pairwise(leaves)):
            raise RequestInvalid("leaves", "must be in ascending order")
        rows = await self._store.scan_leaves(request.kind, leaves, request.after, ROWS_MAX)
        if request.is_durable:
            unwritten = self._store.unwritten_keys()
            rows = [(key, b"" if key in unwritten else digest) for key, digest in rows]
        return Answer(LeafRows(is_end=len(rows) < ROWS_MAX), msgspec.msgpack.encode(rows))

    async def _wait_for_changes(self, ring_version: int) -> None:
        """Return when nothing from before this ring state can change the contents any more; 0 skips the wait. Raises
        RingBehind."""
        await self._fence.wait_for_writes(ring_version)
        self._promises.check_settled(ring_version)


def _check_kind(kind: str) -> None:
    if kind not in TREE_KINDS:
        raise RequestInvalid("kind", f"must be one of {', '.join(TREE_KINDS)}")
