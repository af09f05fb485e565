"""Lists this node's erasure-coded fragments for the background jobs of its peers.

The ids of a stripe's fragments share a prefix, so they sort together. The Merkle trees of anti-entropy leave fragments
out, since no two nodes store the same ones; these lists take their place.
"""

from collections.abc import Callable

from dynafs.cluster.membership import DiskHistory
from dynafs.cluster.replica.fence import Fence
from dynafs.core.ring.fragments import SLOTS, is_fragment, stripe_of
from dynafs.core.wire.messages.fragments import ListedFragments, ListFragments
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer, Store

#: Rows of the index that one request reads, whole chunks included.
PAGE_ROWS = 1024
#: Sorts after every id. Appended to the prefix of a stripe, it sorts after every id of that stripe.
END = b"\xff" * 33


class FragmentService:
    """Lists the fragments in one node's store."""

    def __init__(
        self,
        store: Store,
        fence: Fence,
        disk: DiskHistory,
        is_refilling: Callable[[bytes, bytes], bool],
        is_remnant: Callable[[bytes], bool],
    ) -> None:
        """Create the service.

        fence: waits for the writes that were accepted under earlier ring versions.
        disk: knows whether this node is still recovering from a lost disk.
        is_refilling: returns whether fragments between two ids may be lost and are not rebuilt yet.
        is_remnant: returns whether a fragment is an orphan that cannot be decoded.
        """
        self._store = store
        self._fence = fence
        self._disk = disk
        self._is_refilling = is_refilling
        self._is_remnant = is_remnant

    def register(self, dispatcher: Dispatcher) -> None:
        """Register the handler."""
        dispatcher.register(ListFragments, lambda _, request, _body: self.serve(request))

    async def serve(self, request: ListFragments) -> Answer[ListedFragments]:
        """Return a page of fragment ids in ascending order. A page never ends within a stripe.

        If the request has a ring version, writes in flight finish first, so that a ring change misses no fragment.
        The reply says where the next page begins, and whether lost fragments of the range may still await rebuilding.

        Raises RingBehind, StoreError.
        """
        is_refilling = not self._disk.is_complete or self._is_refilling(request.after, request.before)
        # After losing its disk, a node accepts no write with a ring version until it has the current ring, so there
        # are no earlier writes to wait for.
        if self._disk.is_complete:
            await self._fence.wait_for_writes(request.ring_version)
        # The SLOTS extra rows complete the stripe in which the page ends.
        rows = await self._store.scan_chunks(request.after, PAGE_ROWS + SLOTS, request.before)
        end = request.before if len(rows) <= PAGE_ROWS else stripe_of(rows[PAGE_ROWS - 1].chunk_id) + END
        ids = (row.chunk_id for row in rows if row.chunk_id < end and is_fragment(row.chunk_id))
        if request.omits_remnants:
            ids = (piece_id for piece_id in ids if not self._is_remnant(piece_id))
        return Answer(ListedFragments(end, is_refilling), b"".join(ids))
