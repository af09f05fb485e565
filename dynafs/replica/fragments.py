"""Fragments on one node: the handler for peers that list them. Hash trees leave them out, since no two holders have the
same ones."""

from collections.abc import Callable

from dynafs.membership import DiskHistory
from dynafs.peers.dispatcher import Dispatcher
from dynafs.ports import Answer, Store
from dynafs.replica.fence import Fence
from dynafs.ring.fragments import SLOTS, is_fragment, stripe_of
from dynafs.wire.messages.fragments import ListedFragments, ListFragments

#: Rows of the index that one request reads, whole chunks included.
PAGE_ROWS = 1024
#: Sorts after every id, and after every id of a stripe if it is appended to that.
END = b"\xff" * 33


class FragmentService:
    """Lists the fragments in one node's store."""

    def __init__(
        self, store: Store, fence: Fence, disk: DiskHistory, is_refilling: Callable[[bytes, bytes], bool]
    ) -> None:
        """is_refilling: returns whether fragments between two positions may be lost."""
        self._store, self._fence, self._disk, self._is_refilling = store, fence, disk, is_refilling

    def register(self, dispatcher: Dispatcher) -> None:
        """Register the handler."""
        dispatcher.register(ListFragments, lambda _, request, _body: self.serve(request))

    async def serve(self, request: ListFragments) -> Answer[ListedFragments]:
        """Return a page of ids. Raises RingBehind, StoreError."""
        is_refilling = not self._disk.is_complete or self._is_refilling(request.after, request.before)
        # An incomplete disk accepts no write by a ring until it has the current one, so there is none to wait for.
        if self._disk.is_complete:
            await self._fence.wait_for_writes(request.ring_version)
        # The further rows complete the stripe in which the page ends.
        rows = await self._store.scan_chunks(request.after, PAGE_ROWS + SLOTS, request.before)
        end = request.before if len(rows) <= PAGE_ROWS else stripe_of(rows[PAGE_ROWS - 1].chunk_id) + END
        ids = (one.chunk_id for one in rows if one.chunk_id < end and is_fragment(one.chunk_id))
        return Answer(ListedFragments(end, is_refilling), b"".join(ids))
