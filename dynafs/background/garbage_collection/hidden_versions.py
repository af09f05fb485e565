"""Protects the chunks of versions that only an absent member may know of.

Garbage collection does not ask a member that is out. In most buckets that is safe, since a write needs more owners than
can be out. But a bucket may have a smaller write quorum, such as W = 1, or be *available*, so that nodes other than the
owners count too. The only record of a version may then be on the absent member. Such a *hidden* version can return with
that member, so the references to its chunks must stay.
"""

from collections.abc import Collection, Sequence

from dynafs.cluster.coordinator.records import ReplicatedRecords
from dynafs.cluster.jobs.job import Job
from dynafs.cluster.jobs.tasks import gather_bounded
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.files import FileName
from dynafs.core.ring import file_hash
from dynafs.errors import DynafsError, NotFound, PeerUnreachable
from dynafs.local.ports import Reference
from dynafs.objects.catalog.buckets import Buckets

READS_AT_ONCE = 32


class HiddenVersions:
    """Judges the chunk references for which the remaining members have no version."""

    def __init__(self, cluster: Cluster, buckets: Buckets, records: ReplicatedRecords) -> None:
        self._cluster = cluster
        self._buckets = buckets
        self._records = records

    async def among(self, references: Sequence[Reference], out: Collection[str], job: Job) -> list[Reference]:
        """Return the references that must not expire while the members `out` are absent, and note in the job why."""
        by_bucket: dict[str, list[Reference]] = {}
        for reference in references:
            by_bucket.setdefault(FileName.from_key(reference.key).bucket, []).append(reference)
        kept: list[Reference] = []
        for bucket, in_bucket in by_bucket.items():
            try:
                hidden = await self._of_one_bucket(in_bucket)
            except DynafsError as error:
                job.note(error)
                kept += in_bucket
                continue
            if hidden:
                job.note(PeerUnreachable(min(out), f"it may have the only record of an object in bucket {bucket}"))
                kept += hidden
        return kept

    async def _of_one_bucket(self, references: list[Reference]) -> list[Reference]:
        """Return those references of one bucket that may belong to a hidden version. Raises DynafsError."""
        try:
            quorum = await self._buckets.quorum_of(FileName.from_key(references[0].key))
        except NotFound:
            return []
        if not quorum.may_hide_writes(self._buckets.own_quorum, self._cluster.view.n):
            await self._repair({reference.key for reference in references})
            return []
        # In an available bucket, a release means that an owner has seen the version replaced, so the reference may go.
        # In other buckets it may live on as an old version, in a separate record that only the absent member has.
        return [reference for reference in references if not (reference.is_released and quorum.is_available)]

    async def _repair(self, keys: set[bytes]) -> None:
        """Read-repair the records that have an absent owner, so that they reach a quorum without it.

        Once the chunks are gone, that owner's copy no longer counts.
        """
        view = self._cluster.view
        affected_keys = [key for key in sorted(keys) if not view.out.isdisjoint(view.owners(file_hash(key)))]
        reads = (self._records.read(key, self._buckets.own_quorum) for key in affected_keys)
        await gather_bounded(reads, min(len(affected_keys), READS_AT_ONCE))
