"""Which references may belong to an acknowledged version that only a member which is out has?

In most buckets none: a write needs more owners than can be out. But one owner may be enough for a bucket's writes, or
any one node. Such a version can return with its member, so its chunks stay.
"""

from collections.abc import Collection, Sequence

from dynafs.catalog.buckets import Buckets
from dynafs.coordinator.records import ReplicatedRecords
from dynafs.errors import DynafsError, NotFound, PeerUnreachable
from dynafs.files import FileName
from dynafs.jobs.job import Job
from dynafs.jobs.tasks import gather_bounded
from dynafs.membership.cluster import Cluster
from dynafs.ports import Reference
from dynafs.ring import file_hash

READS_AT_ONCE = 32


class HiddenVersions:
    """Judges references for which no member that is in has a version."""

    def __init__(self, cluster: Cluster, buckets: Buckets, records: ReplicatedRecords) -> None:
        self._cluster = cluster
        self._buckets = buckets
        self._records = records

    async def among(self, references: Sequence[Reference], out: Collection[str], job: Job) -> list[Reference]:
        """Return those that must not expire while these members are out, and note in the job why."""
        by_bucket: dict[str, list[Reference]] = {}
        for one in references:
            by_bucket.setdefault(FileName.from_key(one.key).bucket, []).append(one)
        kept: list[Reference] = []
        for bucket, some in by_bucket.items():
            try:
                hidden = await self._of_one_bucket(some)
            except DynafsError as error:
                job.note(error)
                kept += some
                continue
            if hidden:
                job.note(PeerUnreachable(min(out), f"it may have the only record of an object in bucket {bucket}"))
                kept += hidden
        return kept

    async def _of_one_bucket(self, references: list[Reference]) -> list[Reference]:
        try:
            quorum = await self._buckets.quorum_of(FileName.from_key(references[0].key))
        except NotFound:
            return []
        if not quorum.may_hide_writes(self._buckets.own_quorum, self._cluster.view.n):
            await self._repair({one.key for one in references})
            return []
        # An owner has seen the version replaced. In a strong bucket, it may have moved to a row instead.
        return [one for one in references if not (one.is_released and quorum.is_available)]

    async def _repair(self, keys: set[bytes]) -> None:
        """Bring the records of an owner that is out to a quorum without it: once the chunks are gone, its copy no
        longer counts."""
        view = self._cluster.view
        short = [key for key in sorted(keys) if not view.out.isdisjoint(view.owners(file_hash(key)))]
        reads = (self._records.read(key, self._buckets.own_quorum) for key in short)
        await gather_bounded(reads, min(len(short), READS_AT_ONCE))
