"""Record streams: a node with a new disk copies a peer's records in key order, which is how both indexes store them.

In a large cluster, two nodes share few of their partitions. The peer then looks the records up through its tree, or a
single new disk would make every node read all that it has. It does the same if only a few leaves are wanted.

One scan of the receiver's index shows which keys of a page are new. These records are written together, without a
look-up or a merge.
"""

import asyncio
from collections.abc import Awaitable, Callable, Container, Iterable, Sequence
from functools import partial

import msgspec

from dynafs.background.repair.transfer import Merge, merge_pulled
from dynafs.errors import DynafsError, RequestInvalid
from dynafs.jobs.job import Job
from dynafs.jobs.tasks import note_failure
from dynafs.jobs.window import Window
from dynafs.membership import DiskHistory
from dynafs.membership.cluster import Cluster
from dynafs.ports import Answer, RecordScan, Store
from dynafs.replica.absence_gate import check_in
from dynafs.ring import LEAF_COUNT, file_hash, leaf_of, leaves_per_partition
from dynafs.storage.index.scans import PAGE_SIZE_BYTES_MAX
from dynafs.wire.messages.bulk import reply_rows
from dynafs.wire.messages.records import PulledRecords, PullRecords

#: Records that a peer looks at for one request. Fewer while clients are slow.
PAGE_RECORDS = 2048
#: Records merged before client requests get their turn.
SLICE_RECORDS = 64
#: The same for records that are new here, which cost less.
ADOPTED_RECORDS = 256
#: If two nodes share less than this part of a node's partitions, its records are looked up rather than scanned.
SCANNED_SHARE_MIN = 1 / 3
#: The same if the peer wants less than this part of the leaves that both own. A look-up may cost a seek.
SCANNED_LEAVES_MIN = 1 / 64
#: Before the key in a position in the order of the tree. It sorts before all keys, so a node that does not know it
#: starts again.
_IN_TREE = b"\0\0"

_Writes = list["asyncio.Future[None]"]
_Row = tuple[bytes, bytes]
#: See `RecordService.adopt`.
Adopt = Callable[[Sequence[_Row], Container[bytes]], tuple["asyncio.Future[None] | None", list[_Row]]]
OnReply = Callable[[str, PulledRecords], Awaitable[None]]


def leaf_bits(leaves: Iterable[int]) -> bytes:
    """Return leaves as the bit map of PullRecords."""
    bits = bytearray(LEAF_COUNT // 8)
    for leaf in leaves:
        bits[leaf >> 3] |= 1 << (leaf & 7)
    return bytes(bits)


def partition_bits(partitions: Iterable[int], span: int) -> int:
    """Return that bit map as an integer, for partitions of `span` leaves. A loop over all leaves would take 30 ms."""
    return sum(((1 << span) - 1) << (one * span) for one in partitions)


def _is_wanted(bits: bytes, leaf: int) -> bool:
    return not bits or bool(bits[leaf >> 3] >> (leaf & 7) & 1)


class RecordStream:
    """Copies the records of peers to this node, and answers peers that do the same."""

    def __init__(
        self, cluster: Cluster, store: Store, disk: DiskHistory, window: Window, adopt: Adopt, merge: Merge
    ) -> None:
        """merge: merges a peer's record into the local one."""
        self._cluster = cluster
        self._store = store
        self._disk = disk
        self._window = window
        self._adopt = adopt
        self._merge = merge

    async def copy(
        self,
        node: str,
        leaves: bytes = b"",
        job: Job | None = None,
        on_reply: OnReply | None = None,
        start: bytes = b"",
        last: bytes | None = None,
    ) -> None:
        """Return when the records that a peer has for this node are durable here. Raises DynafsError.

        leaves: from `leaf_bits`, empty for all. on_reply: called with each reply, before its records are merged.
        start, last: only the keys after one and up to the other.
        """
        after: bytes | None = start
        # A page is fetched while the one before it is written.
        writes: _Writes = []
        try:
            while after is not None:
                earlier = len(writes)
                fetch = partial(self._fetch, node, after, last, leaves, writes, job, on_reply)
                after = await self._window.call(job, fetch, PAGE_SIZE_BYTES_MAX)
                for write in writes[:earlier] if after is not None else writes:
                    await write
                del writes[:earlier]
        except BaseException:
            for write in writes:
                write.add_done_callback(note_failure)
            raise

    async def _fetch(
        self,
        node: str,
        after: bytes,
        last: bytes | None,
        leaves: bytes,
        writes: _Writes,
        job: Job | None,
        on_reply: OnReply | None,
    ) -> bytes | None:
        """Merge a page and add its writes; return where the next one begins."""
        limit = self._window.page_rows(PAGE_RECORDS)
        answer = await self._cluster.call(node, PullRecords(after, limit, self._disk.generation, leaves), is_bulk=True)
        if on_reply is not None:
            await on_reply(node, answer.message)
        rows = reply_rows(answer.body, "key and record")
        following = answer.message.after
        if last is not None:
            rows = [row for row in rows if row[0] <= last]
            following = None if following is None or following >= last else following
        if rows:
            await self._merge_page(node, rows, writes)
        if job is not None:
            job.count_moved(len(answer.body))
            job.progress.advance(len(rows))
            job.status.mended += len(rows)
        return following

    async def _merge_page(self, node: str, rows: Sequence[_Row], writes: _Writes) -> None:
        async with self._store.watch_keys([key for key, _ in rows]) as taken:
            for start in range(0, len(rows), ADOPTED_RECORDS):
                some = rows[start : start + ADOPTED_RECORDS]
                await asyncio.sleep(0)
                check_in(self._cluster.view, node)
                write, rest = self._adopt(some, taken)
                if write is not None:
                    writes.append(write)
                for first in range(0, len(rest), SLICE_RECORDS):
                    await self._merge_slice(node, rest[first : first + SLICE_RECORDS], writes)

    async def _merge_slice(self, node: str, rows: Sequence[_Row], writes: _Writes) -> None:
        # Else a cold index would hold up the event loop once for each record.
        await (self._store.load_records(key for key, _ in rows) or asyncio.sleep(0))
        check_in(self._cluster.view, node)
        refusal = None
        for key, data in rows:
            try:
                if data != self._store.read_record(key) and (write := merge_pulled(self._merge, node, key, data)):
                    writes.append(write)
            except DynafsError as error:
                # The others are still tried: each one that a promise blocks starts its decision.
                refusal = error
        if refusal is not None:
            raise refusal

    async def serve(self, peer: str, request: PullRecords) -> Answer[PulledRecords]:
        """Return the next records of the partitions that the peer owns. Raises RequestInvalid, StoreError."""
        leaves = request.leaves
        if len(leaves) not in (0, LEAF_COUNT // 8):
            raise RequestInvalid("leaves", f"must be empty, or have a bit for each of {LEAF_COUNT} leaves")
        knows_other = await self._disk.note_generation(peer, request.generation)
        own = self._disk.generation, self._disk.heals_by_default
        if peer not in self._cluster.view.nodes or (leaves and not any(leaves)):
            # A node that has yet to join owns nothing.
            return Answer(PulledRecords(None, knows_other, *own), msgspec.msgpack.encode([]))
        page = await self._page(peer, request)
        rows = self._wanted(page.rows, peer, leaves)
        return Answer(PulledRecords(page.after, knows_other, *own), msgspec.msgpack.encode(rows))

    def _wanted(self, rows: list[_Row], peer: str, leaves: bytes) -> list[_Row]:
        view = self._cluster.view
        if view.is_stable and view.ring.loads.get(peer) == view.partition_count and not leaves.strip(b"\xff"):
            return rows
        places = ((row, file_hash(row[0])) for row in rows)
        return [row for row, place in places if _is_wanted(leaves, leaf_of(place)) and peer in view.owners(place)]

    async def _page(self, peer: str, request: PullRecords) -> RecordScan:
        """Return the next records that the peer may want. A stream keeps the order in which it began."""
        view = self._cluster.view
        after = request.after
        limit = min(request.limit, PAGE_RECORDS)
        if not limit or not (after.startswith(_IN_TREE) if after else self._wants_little(peer, request.leaves)):
            return await self._store.scan_records(after, limit)
        after = after.removeprefix(_IN_TREE)
        span = leaves_per_partition(view.partition_count)
        first = leaf_of(file_hash(after)) if after else 0
        # All its partitions, because this node may hold records for their owners.
        owned = [one * span for one in range(first // span, view.partition_count) if peer in view.owners_of(one)]
        sums = zip(owned, await self._store.tree_sums("records", owned, span), strict=True)
        leaves = (leaf for start, total in sums if any(total) for leaf in range(start, start + span))
        later = [leaf for leaf in leaves if leaf > first and _is_wanted(request.leaves, leaf)]
        keys = [key for key, _ in await self._store.scan_leaves("records", [first, *later], after, limit)]
        rows = await self._look_up(keys)
        is_end = len(rows) == len(keys) and len(keys) < limit
        return RecordScan([row for row in rows if row[1]], None if is_end else _IN_TREE + rows[-1][0])

    def _wants_little(self, peer: str, leaves: bytes) -> bool:
        """Return whether it costs less to look a peer's records up than to scan all."""
        if not leaves:
            return False
        ring = self._cluster.ring
        own = [one for one, owners in enumerate(ring.owners) if self._cluster.me in owners]
        shared = [one for one in own if peer in ring.owners[one]]
        span = leaves_per_partition(ring.partition_count)
        wanted = (int.from_bytes(leaves, "little") & partition_bits(shared, span)).bit_count()
        return len(shared) < SCANNED_SHARE_MIN * len(own) or wanted < SCANNED_LEAVES_MIN * span * len(shared)

    async def _look_up(self, keys: Sequence[bytes]) -> list[tuple[bytes, bytes]]:
        """Return the first keys with their records, as many as fit into a page."""
        rows: list[tuple[bytes, bytes]] = []
        size_bytes = 0
        for start in range(0, len(keys), SLICE_RECORDS):
            some = keys[start : start + SLICE_RECORDS]
            await (self._store.load_records(some) or asyncio.sleep(0))
            for key in some:
                rows.append((key, self._store.read_record(key)))
                size_bytes += len(rows[-1][1])
                if size_bytes >= PAGE_SIZE_BYTES_MAX:
                    return rows
        return rows
