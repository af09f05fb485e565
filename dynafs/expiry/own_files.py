"""The files that one node judges: those in its own index of which it is the first owner that is up."""

from collections.abc import AsyncIterator

from dynafs.files import FileName, Version
from dynafs.jobs.job import Job
from dynafs.membership.cluster import Cluster
from dynafs.ports import Store
from dynafs.ring import file_hash
from dynafs.storage.index.stored import stored_record
from dynafs.wire.messages.listings import COUNTED_SLICES, PathRange

#: Rows between which the node serves clients.
PAGE_FILES = 64


class OwnFiles:
    """Reads them on behalf of a job. Other owners may have newer versions."""

    def __init__(self, cluster: Cluster, store: Store, job: Job) -> None:
        self._cluster, self._store, self._job = cluster, store, job

    def is_own(self, name: FileName) -> bool:
        """Return whether this node is the first owner of a name that is up."""
        return self._cluster.first_live_owner(file_hash(name.key)) == self._cluster.me

    async def begin(self, bucket: str) -> None:
        """Show the job's progress through a bucket from now on. Raises StoreError."""
        (usage,) = await self._store.count_files([bucket], b"\1" * COUNTED_SLICES)
        self._job.progress.begin("objects of a bucket", usage.files)

    async def under(
        self, bucket: str, prefix: str = "", *, with_markers: bool = False
    ) -> AsyncIterator[tuple[str, Version]]:
        """Yield the paths under a prefix with their newest versions. with_markers: also delete markers. Raises
        StoreError."""
        after, is_end = b"", False
        while not is_end:
            paths = PathRange(prefix, "", after, PAGE_FILES)
            (page,) = await self._store.list_ranges(bucket, [paths], with_markers=with_markers, is_bulk=True)
            for row in page.records:
                after = row.path.encode()
                if not self.is_own(FileName(bucket, row.path)):
                    continue
                newest = stored_record(row.data).newest
                if newest is not None and (newest.is_file or (with_markers and newest.is_marker)):
                    yield row.path, newest
            is_end = page.is_end
            self._job.progress.advance(len(page.records))
            await self._job.step()
