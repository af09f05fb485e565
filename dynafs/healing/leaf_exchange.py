"""Leaf exchange: repairs the records and chunks under the leaves that differ between nodes."""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from dynafs.coordinator.copies import send_copy
from dynafs.errors import DynafsError
from dynafs.healing.transfer import ChunkRestorer, Merge, MissingCopy, pull_record
from dynafs.healing.tree_comparison import Rows, TreeReader
from dynafs.healing.upload_lookup import Upload, UploadLookup
from dynafs.jobs.job import Job
from dynafs.membership.cluster import Cluster
from dynafs.observe import metrics
from dynafs.ports import Reference, Store
from dynafs.ring import BRANCH_LEAVES, file_hash
from dynafs.wire.messages import ConfirmReferences, StoreRecord
from dynafs.wire.records import record_digest

#: References of one chunk that are sent at the same time.
PAGE_REFERENCES = 64
#: Uploads whose state is cached during a run.
UPLOADS_MAX = 10_000
#: Records transferred at the same time.
RECORDS_AT_ONCE = 16


@dataclass(slots=True)
class _Leaf:
    """The entries of a leaf, {item: digest}, here and at each peer that differs and has answered."""

    own: Rows
    theirs: dict[str, Rows] = field(default_factory=dict)


class LeafExchange:
    """Repairs differing leaves for one node."""

    def __init__(
        self, job: Job, cluster: Cluster, store: Store, trees: TreeReader, merge: Merge, restorer: ChunkRestorer
    ) -> None:
        """merge: merges a peer's record into the local one."""
        self._job, self._cluster, self._store, self._trees = job, cluster, store, trees
        self._merge, self._restorer = merge, restorer
        self._uploads = UploadLookup(cluster, job.note)
        self._records = asyncio.Semaphore(RECORDS_AT_ONCE)
        #: {upload: whether a version of it exists}
        self._is_live: dict[Upload, bool] = {}

    def begin(self) -> None:
        """Clear what was cached in an earlier run."""
        self._is_live.clear()

    async def repair(self, kind: str, differing: Mapping[int, Sequence[str]]) -> None:
        """Repair differing leaves, here and at peers. Failures are noted; the next run finds the rest again.

        differing: {leaf: peers where it differs}, at most LEAVES_MAX leaves.
        """
        own = await self._trees.read(kind, self._cluster.me, sorted(differing))
        leaves = {leaf: _Leaf(rows) for leaf, rows in own.items()}
        leaves_of: dict[str, list[int]] = {}
        for leaf in leaves:
            for node in differing[leaf]:
                leaves_of.setdefault(node, []).append(leaf)
        await asyncio.gather(*(self._read_peer(node, kind, some, leaves) for node, some in leaves_of.items()))
        await self._recount(kind, leaves)
        if kind == "records":
            await asyncio.gather(*(self._repair_records(leaf) for leaf in leaves.values()))
        else:
            await self._repair_chunks(leaves.values())

    async def _read_peer(self, node: str, kind: str, numbers: Sequence[int], leaves: Mapping[int, _Leaf]) -> None:
        try:
            found = await self._trees.read(kind, node, numbers)
        except DynafsError as error:
            self._job.note(error)
            return
        for number, rows in found.items():
            leaves[number].theirs[node] = rows

    async def _recount(self, kind: str, leaves: Mapping[int, _Leaf]) -> None:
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

    async def _repair_records(self, leaf: _Leaf) -> None:
        # Pull from all peers first, then send the merged records: so no peer gets a record twice.
        await asyncio.gather(
            *(
                self._pull_record(node, key)
                for node, rows in leaf.theirs.items()
                for key, digest in rows.items()
                if leaf.own.get(key) != digest and node in self._cluster.owners(file_hash(key))
            )
        )
        sends = []
        for node, rows in leaf.theirs.items():
            for key in leaf.own | rows:
                data = self._store.read_record(key)
                if data and record_digest(data) != rows.get(key):
                    sends.append(self._send_record(node, key, data))
        await asyncio.gather(*sends)

    async def _pull_record(self, node: str, key: bytes) -> None:
        async with self._records:
            try:
                await pull_record(self._cluster, self._merge, node, key)
            except DynafsError as error:
                self._job.note(error)

    async def _send_record(self, node: str, key: bytes, data: bytes) -> None:
        async with self._records:
            try:
                await send_copy(self._cluster, node, StoreRecord(key), data)
            except DynafsError as error:
                self._job.note(error)
            else:
                self._job.status.mended += 1
                metrics.records_repaired.inc()

    async def _repair_chunks(self, leaves: Iterable[_Leaf]) -> None:
        lacks: dict[bytes, list[str]] = {}
        for leaf in leaves:
            for chunk_id in leaf.own:
                lacking = [node for node, rows in leaf.theirs.items() if chunk_id not in rows]
                if lacking and self._is_sender(chunk_id, lacking):
                    lacks[chunk_id] = lacking
        first_pages: dict[bytes, list[Reference]] = {}
        references = await self._store.references_to(list(lacks), PAGE_REFERENCES) if lacks else []
        for one in references:
            first_pages.setdefault(one.chunk_id, []).append(one)
        # One look-up for all chunks fills the cache.
        await self._live(references)
        for chunk_id, page in first_pages.items():
            try:
                for node in lacks[chunk_id]:
                    await self._send_chunk(node, chunk_id, page)
            except DynafsError as error:
                self._job.note(error)

    def _is_sender(self, chunk_id: bytes, lacking: Sequence[str]) -> bool:
        """Return whether this node is the first owner that is up and has the chunk."""
        able = (node for node in self._cluster.owners(chunk_id) if self._cluster.is_up(node) and node not in lacking)
        return next(able, None) == self._cluster.me

    async def _send_chunk(self, node: str, chunk_id: bytes, page: Sequence[Reference]) -> None:
        """Send a chunk with all its live references, if it has any. page: its first references."""
        is_sent = False
        while True:
            live = await self._live(page)
            if live and not is_sent:
                first, is_sent = live.pop(), True
                lack = MissingCopy(node, chunk_id, first.upload_id, first.key)
                await self._restorer.restore(self._job, lack, self._store.chunk_size_bytes(chunk_id))
            requests = [ConfirmReferences(chunk_id, one.upload_id, one.key) for one in live]
            await asyncio.gather(*(self._cluster.call(node, request) for request in requests))
            if len(page) < PAGE_REFERENCES:
                return
            await self._job.step()
            page = await self._store.references_to([chunk_id], PAGE_REFERENCES, page[-1].upload_id)

    async def _live(self, references: Sequence[Reference]) -> list[Reference]:
        """Return the references from uploads that still have a version, as far as the files' owners answer."""
        if len(self._is_live) >= UPLOADS_MAX:
            self._is_live.clear()
        unknown = {(one.key, one.upload_id) for one in references if (one.key, one.upload_id) not in self._is_live}
        found = await self._uploads.find(sorted(unknown), self._owners_up)
        self._is_live |= {upload: bool(nodes) for upload, nodes in found.holders.items()}
        return [one for one in references if self._is_live[one.key, one.upload_id]]

    def _owners_up(self, hash_bytes: bytes) -> list[str]:
        return [node for node in self._cluster.owners(hash_bytes) if self._cluster.is_up(node)]
