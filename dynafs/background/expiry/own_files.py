"""Lists one node's share of the files that the expiry jobs examine.

Each file falls to the first of its owners that is up. So the nodes divide the work without coordination, and each finds
its share in its local index.
"""

from collections.abc import AsyncIterator
from typing import NamedTuple

from dynafs.cluster.jobs.job import Job
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.files import FileName, Version
from dynafs.core.ring import file_hash
from dynafs.core.wire.messages.listings import COUNTED_SLICES, PathRange
from dynafs.local.ports import Store
from dynafs.local.storage.index.stored import stored_record

#: Rows between which the node serves clients.
PAGE_FILES = 64


class OwnPage(NamedTuple):
    """One page of a node's share.

    files: the names with their newest local versions. It may be empty although more pages follow.
    after: the path after which the next page begins.
    """

    files: list[tuple[FileName, Version]]
    after: str


class OwnFiles:
    """Reads this node's share on behalf of a job. Other owners may have newer versions."""

    def __init__(self, cluster: Cluster, store: Store, job: Job) -> None:
        self._cluster = cluster
        self._store = store
        self._job = job

    def is_own(self, name: FileName) -> bool:
        """Return whether this node is the first live owner of a name."""
        return self._cluster.first_live_owner(file_hash(name.key)) == self._cluster.me

    async def begin(self, bucket: str) -> None:
        """Show the job's progress through a bucket from now on. Raises StoreError."""
        (usage,) = await self._store.count_files([bucket], b"\1" * COUNTED_SLICES)
        self._job.progress.begin("objects of a bucket", usage.files)

    async def pages(
        self, bucket: str, prefix: str, after: str, *, with_markers: bool = False
    ) -> AsyncIterator[OwnPage]:
        """Yield the files under a prefix and after a path, in at least one page. Raises StoreError.

        with_markers: whether to include files whose newest version is a delete marker.
        """
        is_end = False
        while not is_end:
            paths = PathRange(prefix, "", after.encode(), PAGE_FILES)
            (page,) = await self._store.list_ranges(bucket, [paths], with_markers=with_markers, is_bulk=True)
            files = []
            is_end = page.is_end
            for row in page.records:
                name = FileName(bucket, row.path)
                after = row.path
                newest = stored_record(row.data).newest if self.is_own(name) else None
                if newest is not None and (newest.is_file or (with_markers and newest.is_marker)):
                    files.append((name, newest))
            self._job.progress.advance(len(page.records))
            yield OwnPage(files, after)
