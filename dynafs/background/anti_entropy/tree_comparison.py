"""Compares Merkle trees with peers: finds the leaves that differ, and reads their entries.

A node has two kinds of tree, "records" and "chunks". A leaf covers a small range of hashes, and its entries map an item
(a record's key or a chunk's id) to a digest. A range of leaves is given by its first leaf and its `span`, the number of
leaves. Nodes compare a range by its "sum", which combines the hashes of all its entries.

`tree_descent` chooses the ranges to compare. This module sends the requests, through the `Window` that limits a node's
background traffic.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

import msgspec

from dynafs.background.anti_entropy.tree_descent import Descent, PeersAt, Ranges
from dynafs.cluster.jobs.job import Job
from dynafs.cluster.jobs.tasks import gather_bounded
from dynafs.cluster.jobs.window import BATCHES_MAX, Window
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.ring import LEAF_COUNT, file_hash, leaf_of, leaves_per_partition
from dynafs.core.wire.messages.bulk import ROWS_MAX, reply_rows
from dynafs.core.wire.messages.trees import LEAVES_MAX, CompareTrees, Differing, ReadLeaves
from dynafs.errors import DynafsError
from dynafs.local.ports import Store

#: Ranges of leaves per comparison. Fewer while clients are slow.
PAGE_RANGES = ROWS_MAX
#: Entries of one node that a batch should have in memory. Leaves grow with the amount of data.
BATCH_ROWS = 4096
#: Room in the window for a page of sums or entries.
LISTING_BYTES = 512 << 10

#: {item: digest}
Rows = dict[bytes, bytes]
#: Called with a peer that has not answered, and the reason.
OnError = Callable[[str, DynafsError], None]
#: Called with a peer that refills the kind of tree in question.
OnRefilling = Callable[[str], None]


@dataclass(slots=True)
class Leaf:
    """The entries of a leaf, here and at each peer that differs and has answered."""

    own: Rows
    theirs: dict[str, Rows] = field(default_factory=dict)


def place_of(kind: str, item: bytes) -> bytes:
    """Return the hash that determines the leaf of an item: a record's key or a chunk's id."""
    return file_hash(item) if kind == "records" else item


class TreeReader:
    """Compares this node's trees with those of its peers, for a job."""

    def __init__(
        self,
        job: Job | None,
        cluster: Cluster,
        store: Store,
        window: Window,
        ring_version: int = 0,
        *,
        is_durable: bool = False,
    ) -> None:
        """Create a reader.

        job: the job that the work belongs to, or None if no operator may pause it.
        ring_version: the oldest ring version that peers may have, 0 for any.
        is_durable: passed on in `ReadLeaves`, for callers that must not rely on unsynced records.
        """
        self._job = job
        self._cluster = cluster
        self._store = store
        self._window = window
        self._ring_version = ring_version
        self._is_durable = is_durable
        #: entries of a leaf on the fullest node in the last batch, None before the first
        self._leaf_rows: float | None = None

    async def differing_at(
        self,
        kind: str,
        peers: Mapping[str, Sequence[int]],
        on_error: OnError,
        on_refilling: OnRefilling | None = None,
    ) -> PeersAt:
        """Compare {peer: partitions}; return {leaf: peers where it differs}.

        on_refilling: if given, a peer that refills this kind of tree has no leaves that differ, and this is called.
        """
        descent = self._descent(kind, peers, on_error, on_refilling)
        await descent.find(LEAF_COUNT)
        return descent.found.peers

    async def differing(self, kind: str, node: str, partitions: Sequence[int]) -> list[int]:
        """Return the leaves of these partitions that differ at a peer, ascending. Raises DynafsError."""
        return list(await self.differing_at(kind, {node: partitions}, _raise))

    async def in_batches(
        self,
        kind: str,
        peers: Mapping[str, Sequence[int]],
        work: Callable[[str, Ranges], Awaitable[None]],
        on_error: OnError,
        on_refilling: OnRefilling | None = None,
    ) -> None:
        """Compare like `differing_at`, and process the differing leaves in batches as they are found.

        work: called with the kind of tree and a batch. It must read the batch with `read_all`, and advance the job's
        progress by `batch.part`.
        """
        descent = self._descent(kind, peers, on_error, on_refilling)
        self._leaf_rows = None

        async def work_on_batches() -> None:
            while await descent.find(self._batch_leaves()):
                await work(kind, descent.found.take(self._batch_leaves()))

        differs = await descent.find(self._batch_leaves())
        if self._job is not None:
            # The total is 1, because each batch reports its fraction of the whole (`batch.part`).
            self._job.progress.begin(kind, 1 if differs else 0)
        if differs:
            await gather_bounded((work_on_batches() for _ in range(BATCHES_MAX)), BATCHES_MAX)

    def _descent(
        self, kind: str, peers: Mapping[str, Sequence[int]], on_error: OnError, on_refilling: OnRefilling | None
    ) -> Descent:
        """Return a `Descent` that compares the given partitions with each peer over the network."""

        async def compare_at(node: str, firsts: Sequence[int], span: int) -> set[int]:
            """Return the first leaves of the ranges that differ at one peer."""
            ask = partial(self._compare, kind, node, firsts, span)
            try:
                reply = await self._window.call(self._job, ask, LISTING_BYTES)
            except DynafsError as error:
                # The peer is asked again for the next page: a descent can take a day, and a restart must not end it.
                on_error(node, error)
                return set()
            if reply.is_refilling and on_refilling is not None:
                on_refilling(node)
                return set()
            return {firsts[row] for row in reply.rows if 0 <= row < len(firsts)}

        async def compare(page: Ranges) -> PeersAt:
            asked = page.by_peer()
            replies = (compare_at(node, firsts, page.span) for node, firsts in asked.items())
            differing = await gather_bounded(replies, min(len(asked), BATCHES_MAX))
            return page.narrowed(dict(zip(asked, differing, strict=True)))

        span = leaves_per_partition(self._cluster.view.partition_count)
        return Descent(peers, span, compare, partial(self._window.page_rows, PAGE_RANGES))

    async def _compare(self, kind: str, node: str, firsts: Sequence[int], span: int) -> Differing:
        """Send the local sums of some ranges to a peer, which replies with the indexes of those that differ."""
        sums = await self._store.tree_sums(kind, firsts, span)
        rows = [(first.to_bytes(2, "big"), total) for first, total in zip(firsts, sums, strict=True)]
        request = CompareTrees(kind, span, self._ring_version)
        answer = await self._cluster.call(node, request, msgspec.msgpack.encode(rows), is_bulk=True)
        if self._job is not None:
            self._job.status.items += len(firsts)
        return answer.message

    def _batch_leaves(self) -> int:
        """Return how many leaves have about BATCH_ROWS entries: hashes fill all leaves evenly."""
        wanted = LEAVES_MAX / BATCHES_MAX if self._leaf_rows is None else BATCH_ROWS / max(self._leaf_rows, 1)
        return min(max(int(wanted), 1), LEAVES_MAX)

    async def read_all(self, kind: str, batch: Ranges, on_error: OnError) -> dict[int, Leaf]:
        """Return the entries of at most LEAVES_MAX leaves. Raises StoreError."""
        own = await self.read(kind, self._cluster.me, list(batch.peers))
        leaves = {number: Leaf(rows) for number, rows in own.items()}
        leaves_by_peer = batch.by_peer()

        async def read_peer(node: str) -> dict[int, Rows]:
            try:
                return await self.read(kind, node, leaves_by_peer[node])
            except DynafsError as error:
                on_error(node, error)
                return {}

        theirs = await gather_bounded(map(read_peer, leaves_by_peer), len(leaves_by_peer))
        for node, node_leaves in zip(leaves_by_peer, theirs, strict=True):
            for number, rows in node_leaves.items():
                leaves[number].theirs[node] = rows
        self._leaf_rows = max(mean_leaf_rows(node_leaves) for node_leaves in (own, *theirs) if node_leaves)
        return leaves

    async def read(self, kind: str, node: str, leaves: Sequence[int]) -> dict[int, Rows]:
        """Return {leaf: its entries} for ascending leaves, at a peer or here. Raises DynafsError."""
        entries: dict[int, Rows] = {leaf: {} for leaf in leaves}
        after = b""
        is_end = False
        while not is_end:
            read = partial(self._read_page, kind, node, leaves, after)
            page, is_end = await self._window.call(self._job, read, LISTING_BYTES)
            leaves, after = _sort_into(entries, kind, page)
        return entries

    async def _read_page(
        self, kind: str, node: str, leaves: Sequence[int], after: bytes
    ) -> tuple[list[tuple[bytes, bytes]], bool]:
        """Return entries of leaves, and whether they are the last."""
        if node == self._cluster.me:
            page = await self._store.scan_leaves(kind, leaves, after, ROWS_MAX)
            return page, len(page) < ROWS_MAX
        answer = await self._cluster.call(
            node, ReadLeaves(kind, tuple(leaves), after, self._ring_version, self._is_durable), is_bulk=True
        )
        page = reply_rows(answer.body, "item and digest")
        return page, answer.message.is_end or not page


def mean_leaf_rows(leaves: Mapping[int, Rows]) -> float:
    """Return the mean number of entries in some leaves, of which there must be at least one."""
    return sum(len(rows) for rows in leaves.values()) / len(leaves)


def _raise(_node: str, error: DynafsError) -> None:
    raise error


def _sort_into(entries: Mapping[int, Rows], kind: str, page: Sequence[tuple[bytes, bytes]]) -> tuple[list[int], bytes]:
    """Add the entries of a page to their leaves; return the leaves to ask for next, and the item to continue after.

    Entries of leaves that were not asked for are ignored.
    """
    number = -1
    for item, digest in page:
        number = leaf_of(place_of(kind, item))
        if number in entries:
            entries[number][item] = digest
    remaining_leaves = [leaf for leaf in entries if leaf >= number]
    last_item = page[-1][0] if page else b""
    return remaining_leaves, last_item
