"""Repairs of version histories: notes that a crash left unfinished, and heads that disagree with their rows.

Problem: a file's head and rows lie in different partitions, so losing a quorum can take one and leave the other. Rows
that their head does not count are invisible, and can be neither read nor removed.

Rule: the job `recount` lists the rows of every versioned file and corrects the head, if that has not changed meanwhile.
The newest surviving version becomes current, and none is removed. It runs after a ring recovery, and on request.
"""

from collections.abc import AsyncIterator
from contextlib import suppress

from dynafs.catalog.buckets import Buckets
from dynafs.catalog.listing import Listing, ListingReader
from dynafs.coordinator.commit import Committer
from dynafs.coordinator.records import ReplicatedRecords
from dynafs.errors import DynafsError, NotFound, Overloaded, PreconditionFailed
from dynafs.files import FileName, Version
from dynafs.files.history.recount import Tally
from dynafs.files.name import rows_bucket
from dynafs.files.versioning import versioning_of
from dynafs.jobs.job import Job, JobRegistry
from dynafs.ports import Store

PAGE_ROWS = 256
#: Counts of a file that clients keep changing.
ATTEMPTS_MAX = 5
#: Pause before a run that missed some files is repeated.
RETRY_S = 60.0
#: Pause before a run, in which the ring settles or the node connects to its peers.
START_S = 1.0
#: Not empty from a recovery until a run has covered all files, so that a restart resumes the job.
DUE_FACT = "recount_due"


class HistoryRepair:
    """Brings the heads and rows of files into agreement."""

    def __init__(
        self,
        buckets: Buckets,
        lister: ListingReader,
        records: ReplicatedRecords,
        committer: Committer,
        store: Store,
        jobs: JobRegistry,
    ) -> None:
        self._buckets, self._lister, self._records, self._committer = buckets, lister, records, committer
        self._store, self._requests = store, 0
        self.job = jobs.add("recount", self._recount_all, None)
        if store.fact(DUE_FACT):
            self.job.run_soon(START_S)

    async def request(self) -> None:
        """Schedule a run that survives a restart. Raises StoreError."""
        self._requests += 1
        await self._store.put_fact(DUE_FACT, b"1")
        self.job.run_soon(START_S)

    async def finish_note(self, key: bytes, head: Version | None) -> None:
        """Apply the note of a head, if it has one. Raises DynafsError."""
        if head is not None and head.history is not None and head.history.note is not None:
            with suppress(NotFound):  # its bucket was deleted
                await self._committer.finish_note(key, await self._buckets.quorum_of(FileName.from_key(key)))

    async def _recount_all(self, job: Job) -> None:
        requests, is_complete = self._requests, True
        try:
            async for name in self._files():
                await job.step()
                if not await self._recount(name):
                    job.note(Overloaded(f"{name} changes faster than its versions can be counted"))
                    job.run_soon(RETRY_S)
                    is_complete = False
                job.status.items += 1
            if is_complete and requests == self._requests:
                await self._store.put_fact(DUE_FACT, b"")
        except DynafsError:
            job.run_soon(RETRY_S)
            raise

    async def _files(self) -> AsyncIterator[FileName]:
        """Yield the files that have rows, and those whose heads say so."""
        async for buckets in self._pages(""):
            for bucket in [name for name, one in buckets.files if versioning_of(one.metadata).is_versioned]:
                async for page in self._pages(rows_bucket(bucket), delimiter="\0"):
                    for prefix in page.prefixes:
                        yield FileName(bucket, prefix.removesuffix("\0"))
                async for page in self._pages(bucket):
                    for path, head in page.files:
                        if head.history is not None and (head.history.older or head.history.has_row):
                            yield FileName(bucket, path)

    async def _recount(self, name: FileName) -> bool:
        """Correct a head; return whether it agrees with its rows now."""
        policy = await self._buckets.quorum_of(name)
        for _ in range(ATTEMPTS_MAX):
            head = (await self._records.read(name.key, policy)).newest
            await self.finish_note(name.key, head)
            tally = Tally(head)
            async for page in self._pages(rows_bucket(name.bucket), f"{name.path}\0"):
                for _path, row in page.files:
                    tally.add(row)
            if (correction := tally.correction()) is None:
                return True
            with suppress(PreconditionFailed):
                await self._committer.change(name.key, correction, policy)
                self.job.status.mended += 1
                return True
        return False

    async def _pages(self, bucket: str, prefix: str = "", delimiter: str = "") -> AsyncIterator[Listing]:
        policy = await self._buckets.quorum_of(FileName(bucket, ""))
        after: bytes | None = b""
        while after is not None:
            page = await self._lister.page(
                bucket, prefix, delimiter, after, PAGE_ROWS, policy, with_markers=bool(bucket)
            )
            yield page
            after = page.after
