"""Leaf exchange: repairs the records and chunks under the leaves that differ between nodes."""

import asyncio
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial

from dynafs.background.anti_entropy.tree_comparison import Leaf, TreeReader
from dynafs.background.anti_entropy.tree_descent import Ranges
from dynafs.background.repair.cold_rows import load_rows
from dynafs.background.repair.transfer import Merge, MissingCopy, Transfers, pull_record
from dynafs.background.repair.upload_lookup import Upload, UploadLookup
from dynafs.coordinator.copies import send_copy
from dynafs.coordinator.stripes.presence import converted_among
from dynafs.errors import DynafsError
from dynafs.jobs.job import Job
from dynafs.jobs.window import Move
from dynafs.membership.cluster import Cluster
from dynafs.observe import metrics
from dynafs.ports import Reference, Store
from dynafs.ring import BRANCH_LEAVES, file_hash
from dynafs.ring.fragments import is_codable
from dynafs.wire.messages.records import StoreRecord
from dynafs.wire.messages.references import ConfirmReferences
from dynafs.wire.records import record_digest

#: References of one chunk that are sent at the same time.
PAGE_REFERENCES = 64
#: Uploads whose state is cached during a run.
UPLOADS_MAX = 10_000


class LeafExchange:
    """Repairs differing leaves for one node."""

    def __init__(
        self, job: Job, cluster: Cluster, store: Store, trees: TreeReader, merge: Merge, transfers: Transfers
    ) -> None:
        """merge: merges a peer's record into the local one."""
        self._job = job
        self._cluster = cluster
        self._store = store
        self._trees = trees
        self._merge = merge
        self._transfers = transfers
        self._window = transfers.window
        self._uploads = UploadLookup(cluster, job)
        #: {upload: whether a version of it exists}
        self._is_live: dict[Upload, bool] = {}

    def begin(self) -> None:
        """Clear what was cached in an earlier run."""
        self._is_live.clear()

    async def repair(self, kind: str, batch: Ranges, refilling: Collection[str] = ()) -> None:
        """Repair differing leaves, here and at peers. Failures are noted; the next run finds the rest again.

        batch: at most LEAVES_MAX leaves. refilling: peers that refill their disks, and so send nothing.
        """
        leaves = await self._trees.read_all(kind, batch, lambda _, error: self._job.note(error))
        await self._recount(kind, leaves)
        if kind == "records":
            await self._repair_records(leaves.values())
            self._job.progress.advance(batch.part)
        else:
            await self._repair_chunks(leaves.values(), batch.part, refilling)

    async def _recount(self, kind: str, leaves: Mapping[int, Leaf]) -> None:
        """Recompute the branches of leaves that differ although their entries are equal: one of the trees is wrong."""
        wrong = [
            number // BRANCH_LEAVES
            for number, leaf in leaves.items()
            if leaf.theirs and all(rows == leaf.own for rows in leaf.theirs.values())
        ]
        for branch in dict.fromkeys(wrong):
            try:
                await self._store.recount_branch(kind, branch)
            except DynafsError as error:
                self._job.note(error)

    async def _repair_records(self, leaves: Collection[Leaf]) -> None:
        # Pull from all peers first, then send the merged records: so no peer gets a record twice.
        sources = {
            (key, digest): node
            for leaf in leaves
            for node, rows in leaf.theirs.items()
            for key, digest in rows.items()
            if leaf.own.get(key) != digest and node in self._cluster.owners(file_hash(key))
        }
        pulls = (Move(partial(self._pull_record, node, key)) for (key, _), node in sources.items())
        await self._window.run(self._job, pulls)
        await load_rows(self._store.load_records, [key for leaf in leaves for key in _disputed(leaf)])
        await self._window.run(self._job, self._record_sends(leaves))

    async def _pull_record(self, node: str, key: bytes) -> int:
        await load_rows(self._store.load_records, [key])
        return len(await pull_record(self._cluster, self._merge, node, key))

    def _record_sends(self, leaves: Collection[Leaf]) -> Iterator[Move]:
        for leaf in leaves:
            disputed = _disputed(leaf)
            for node, rows in leaf.theirs.items():
                for key in (one for one in disputed if one in leaf.own or one in rows):
                    data = self._store.read_record(key)
                    if data and record_digest(data) != rows.get(key):
                        yield Move(partial(self._send_record, node, key), len(data))

    async def _send_record(self, node: str, key: bytes) -> int:
        # Read again: the job may have been paused for longer than a tombstone is kept.
        data = self._store.read_record(key)
        if data:
            await send_copy(self._cluster, node, StoreRecord(key), data)
            self._job.status.mended += 1
            metrics.records_repaired.inc()
        return len(data)

    async def _repair_chunks(self, leaves: Collection[Leaf], part: float, refilling: Collection[str]) -> None:
        lacks: dict[bytes, list[str]] = {}
        for leaf in leaves:
            for chunk_id in leaf.own:
                lacking = [node for node, rows in leaf.theirs.items() if chunk_id not in rows]
                if lacking and self._is_sender(chunk_id, {*lacking, *refilling}):
                    lacks[chunk_id] = lacking
        await load_rows(self._store.load_chunks, list(lacks))
        large = (one for one in lacks if is_codable(self._store.chunk_size_bytes(one)))
        for chunk_id in await converted_among(self._cluster, large):
            del lacks[chunk_id]
        first_pages: dict[bytes, list[Reference]] = {}
        references = await self._store.references_to(list(lacks), PAGE_REFERENCES) if lacks else []
        for one in references:
            first_pages.setdefault(one.chunk_id, []).append(one)
        # One look-up for all chunks fills the cache.
        await self._live(references)
        sends = [(node, chunk_id, page) for chunk_id, page in first_pages.items() for node in lacks[chunk_id]]
        each = part / max(len(sends), 1)
        size_of = self._store.chunk_size_bytes
        moves = (Move(partial(self._send_chunk, *one), size_of(one[1]), progress=each) for one in sends)
        await self._window.run(self._job, moves)
        self._job.progress.advance(0 if sends else part)

    def _is_sender(self, chunk_id: bytes, unable: Collection[str]) -> bool:
        """Return whether this node is the first owner that is up and able to send the chunk."""
        able = (node for node in self._cluster.owners(chunk_id) if self._cluster.is_up(node) and node not in unable)
        return next(able, None) == self._cluster.me

    async def _send_chunk(self, node: str, chunk_id: bytes, page: Sequence[Reference]) -> int:
        """Send a chunk with all its live references, if it has any; return the bytes sent. page: its first
        references."""
        size_bytes = None
        while True:
            live = await self._live(page)
            if live and size_bytes is None:
                first = live.pop()
                lack = MissingCopy(node, chunk_id, first.upload_id, first.key)
                size_bytes = await self._transfers.send_chunk(self._job, lack)
            requests = [ConfirmReferences(chunk_id, one.upload_id, one.key) for one in live]
            await asyncio.gather(*(self._cluster.call(node, request) for request in requests))
            if len(page) < PAGE_REFERENCES:
                return size_bytes or 0
            page = await self._store.references_to([chunk_id], PAGE_REFERENCES, page[-1].upload_id)

    async def _live(self, references: Sequence[Reference]) -> list[Reference]:
        """Return the references from uploads that still have a version, as far as the files' owners answer."""
        # A copy, because other batches may clear the cache during the look-up.
        is_live = {(one.key, one.upload_id): self._is_live.get((one.key, one.upload_id)) for one in references}
        if unknown := sorted(upload for upload, known in is_live.items() if known is None):
            holders = (await self._uploads.find(unknown, self._owners_up)).stored_on
            if len(self._is_live) >= UPLOADS_MAX:
                self._is_live.clear()
            for upload, nodes in holders.items():
                is_live[upload] = self._is_live[upload] = bool(nodes)
        return [one for one in references if is_live[one.key, one.upload_id]]

    def _owners_up(self, hash_bytes: bytes) -> list[str]:
        return [node for node in self._cluster.owners(hash_bytes) if self._cluster.is_up(node)]


def _disputed(leaf: Leaf) -> list[bytes]:
    """Return the keys whose records are not the same on all nodes."""
    return sorted({key for rows in leaf.theirs.values() for key, _ in rows.items() ^ leaf.own.items()})
