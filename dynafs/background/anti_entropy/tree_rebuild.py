"""The job `tree-rebuild`: corrects a node's Merkle trees, because a wrong tree would hide differences between nodes.

A run has two phases. It checks the digest that the tree lists for each record, and then recomputes all branches. The
job saves its position, whose first byte names the phase, so that it can resume after a restart.
"""

from collections.abc import Sequence

from dynafs.background.repair.cold_rows import LOAD_ROWS, load_rows
from dynafs.cluster.jobs.job import Job, JobRegistry
from dynafs.core.ring import BRANCH_LEAVES, LEAF_COUNT
from dynafs.core.wire.messages.trees import TREE_KINDS
from dynafs.core.wire.records import record_digest
from dynafs.local.observe.events import get_logger
from dynafs.local.ports import Store

log = get_logger()

PAGE_RECORDS = 256
#: Begins a position that holds the last key.
_RECORDS = b"r"
#: Begins a position that holds the number of finished branches.
_BRANCHES = b"b"


class TreeRebuild:
    """Rebuilds the trees of one node."""

    def __init__(self, store: Store, jobs: JobRegistry, interval_s: float) -> None:
        self._store = store
        self.job = jobs.add("tree-rebuild", self._rebuild, interval_s, within_s=interval_s, is_jittered=False)

    async def _rebuild(self, job: Job) -> None:
        phase = job.position[:1]
        resume_at = job.position[1:]
        if phase == _BRANCHES:
            await self._recount_branches(job, int.from_bytes(resume_at))
        else:
            await self._check_records(job, resume_at)
            await self._recount_branches(job, 0)
        await job.save_end()

    async def _check_records(self, job: Job, after: bytes | None) -> None:
        """Check the digests of all records after a key."""
        job.progress.begin("records", self._store.estimated_rows("records"))
        while after is not None:
            await job.save_position(_RECORDS + after)
            page = await self._store.scan_records(after, PAGE_RECORDS)
            await self._correct(job, page.rows)
            job.status.items += len(page.rows)
            job.progress.advance(len(page.rows))
            await job.step()
            after = page.after

    async def _correct(self, job: Job, rows: Sequence[tuple[bytes, bytes]]) -> None:
        """Rewrite the records whose digest in the tree is wrong, unless they have changed since the scan."""
        suspects: dict[bytes, bytes] = {}
        for first in range(0, len(rows), LOAD_ROWS):
            await job.give_way()
            batch = rows[first : first + LOAD_ROWS]
            await load_rows(self._store.load_digests, [key for key, _ in batch])
            suspects |= {key: data for key, data in batch if self._store.listed_digest(key) != record_digest(data)}
        await load_rows(self._store.load_records, list(suspects))
        for key, data in suspects.items():
            is_unchanged = self._store.read_record(key) == self._store.latest_record(key) == data
            if is_unchanged and self._store.listed_digest(key) != record_digest(data):
                log.warning("tree.corrected", key=key)
                await self._store.put_record(key, data)

    async def _recount_branches(self, job: Job, first: int) -> None:
        branches = [(kind, branch) for kind in TREE_KINDS for branch in range(LEAF_COUNT // BRANCH_LEAVES)]
        job.progress.begin("hash trees", len(branches) - first)
        for number in range(first, len(branches)):
            await job.save_position(_BRANCHES + number.to_bytes(4))
            await job.step()
            await self._store.recount_branch(*branches[number])
            job.progress.advance(1)
