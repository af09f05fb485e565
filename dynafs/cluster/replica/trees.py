"""The replica's side of anti-entropy: handlers for peers that compare their Merkle trees with this node's.

A node has two kinds of tree, for records and for chunks. Each leaf covers a part of the hash space. A peer compares the
checksums of ranges of leaves, then reads the entries of the leaves that differ. Ring changes use the same requests,
with a ring version, to copy data without missing a write.
"""

from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise

import msgspec

from dynafs.cluster.replica.fence import Fence
from dynafs.cluster.replica.promises import PromiseBook
from dynafs.core.ring import LEAF_COUNT, file_hash, leaf_of
from dynafs.core.wire.messages.bulk import ROWS_MAX, checked_rows
from dynafs.core.wire.messages.trees import LEAVES_MAX, TREE_KINDS, CompareTrees, Differing, LeafRows, ReadLeaves
from dynafs.errors import RequestInvalid
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer, Store

#: Size of a leaf's number in a request.
_LEAF_SIZE_BYTES = 2


class TreeService:
    """Serves comparisons of Merkle trees."""

    def __init__(self, store: Store, fence: Fence, promises: PromiseBook, is_refilling: Callable[[str], bool]) -> None:
        """Create the service.

        fence: waits for the writes that were accepted under earlier ring versions.
        promises: this node's Paxos promises.
        is_refilling: returns whether this node is itself fetching what it lacks of a kind of tree, so that peers need
            not send it.
        """
        self._store = store
        self._fence = fence
        self._promises = promises
        self._is_refilling = is_refilling

    def register(self, dispatcher: Dispatcher) -> None:
        """Register the handlers for tree requests."""
        dispatcher.register(CompareTrees, lambda _, request, body: self.compare(request, bytes(body)))
        dispatcher.register(ReadLeaves, lambda _, request, _body: self.read(request))

    async def compare(self, request: CompareTrees, body: bytes) -> Answer[Differing]:
        """Return the indexes of the ranges of leaves whose checksums differ on this node.

        request: with `is_durable`, a range also differs while a record in it is not durable yet. A returning or
            restored node sets this to learn which of its records another owner has safely on disk.
        body: (first leaf, the peer's checksum) for each range of `request.span` leaves, in ascending order.
        Raises RequestInvalid, RingBehind, ReplicaIncomplete.
        """
        _check_kind(request.kind)
        await self._wait_for_changes(request.ring_version)
        ranges = checked_rows(body, "first leaf and sum")
        first_leaves = [int.from_bytes(first, "big") for first, _ in ranges]
        if not 1 <= request.span <= LEAF_COUNT or any(len(first) != _LEAF_SIZE_BYTES for first, _ in ranges):
            raise RequestInvalid("span", f"must be 1 to {LEAF_COUNT} leaves, each range given by two bytes")
        if any(later <= earlier for earlier, later in pairwise(first_leaves)):
            raise RequestInvalid("body", "ranges must be in ascending order")
        sums = await self._store.tree_sums(request.kind, first_leaves, request.span)
        differing = [index for index, (own, (_, theirs)) in enumerate(zip(sums, ranges, strict=True)) if own != theirs]
        if request.is_durable:
            differing = sorted({*differing, *self._unwritten_ranges(first_leaves, request.span)})
        return Answer(Differing(differing, self._is_refilling(request.kind)))

    def _unwritten_ranges(self, first_leaves: Sequence[int], span: int) -> Iterator[int]:
        """Yield the indexes of the ranges with a write that is not durable yet, which a power cut could undo."""
        for key in self._store.unwritten_keys():
            leaf = leaf_of(file_hash(key))
            index = bisect_right(first_leaves, leaf) - 1
            if index >= 0 and leaf < first_leaves[index] + span:
                yield index

    async def read(self, request: ReadLeaves) -> Answer[LeafRows]:
        """Return a page of the (key, digest) entries in the requested leaves. For chunks, they are (id, empty).

        request: with `is_durable`, a record that is not durable yet gets an empty digest.
        Raises RequestInvalid, RingBehind, ReplicaIncomplete.
        """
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
        """Wait until no write from before a ring version can change the trees any more; 0 skips the wait.

        Raises RingBehind if this node lacks that version, or an earlier Paxos promise may still lead to a write.
        Raises ReplicaIncomplete while records may be missing after a lost disk.
        """
        await self._fence.wait_for_writes(ring_version)
        self._promises.check_settled(ring_version)


def _check_kind(kind: str) -> None:
    if kind not in TREE_KINDS:
        raise RequestInvalid("kind", f"must be one of {', '.join(TREE_KINDS)}")
