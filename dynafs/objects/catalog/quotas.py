"""Quotas: limits on the files and bytes of a bucket.

Problem: every node accepts writes, and none can ask all others before each of them.

Rule: before a node commits a file, it compares the bucket's usage with its quota. Far below the quota it uses a usage
that is up to `USAGE_LIFETIME_S` old, and counts its own writes since then as if every other node had written as much.
Close to the quota it reads the usage again for each write. Only a write that makes the bucket larger than its quota is
rejected, so deletes and smaller versions are always possible. In a versioned bucket every version counts as a file, so
an overwrite or a rename frees nothing, except for the null version that it replaces while versioning is suspended.
On request, the parts of incomplete uploads count towards the size. Completing an upload then adds nothing.

So a quota is a soft limit. A bucket can exceed it by
- one file for each request that is committed at the same moment,
- what nodes accept with their earlier usage if the bucket fills up within `USAGE_LIFETIME_S`: together less than the
  room that there was, since each node uses at most its share of it,
- the writes that the counting owner has not stored yet.
If the usage cannot be read, the write is accepted: whether it succeeds depends on its own quorum.

Alternatives: reserving shares of the quota for each node makes the limit exact, but rejects writes while there is room
at other nodes.
"""

from collections import OrderedDict
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass

from dynafs.cluster.coordinator.history.noncurrent import read_version
from dynafs.cluster.coordinator.records import ReplicatedRecords
from dynafs.cluster.jobs.tasks import SharedTasks
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.causality import Context
from dynafs.core.causality.version_set import covers
from dynafs.core.files import FileName
from dynafs.core.files.counters import upload_of_part
from dynafs.core.files.history.ids import NULL_ID
from dynafs.core.files.name import SYSTEM_BUCKETS, UPLOADS_BUCKET
from dynafs.core.files.quota import COUNTS_UPLOADS, SETTING, UNLIMITED, Quota
from dynafs.core.files.write_condition import WriteCondition
from dynafs.core.quorum import QuorumPolicy
from dynafs.errors import NotFound, QuorumError, QuotaExceeded
from dynafs.local.ports import Usage
from dynafs.objects.catalog.bucket_settings import BucketSettings
from dynafs.objects.catalog.buckets import Buckets
from dynafs.objects.catalog.upload_usage import UploadUsage
from dynafs.objects.catalog.usage import UsageReader

#: Seconds for which a node uses a quota without reading it again.
QUOTA_LIFETIME_S = 5.0
#: Seconds for which a node uses the usage of a bucket that is far below its quota.
USAGE_LIFETIME_S = 1.0
#: Cached quotas; the least recently read one is dropped.
CACHED_MAX = 10_000
#: Restores and renames may fill this multiple of a quota, so that each version fits once more. They store no new
#: contents, and a quota would otherwise stop them halfway through a folder.
RESTORE_FACTOR = 2


@dataclass(slots=True)
class _Known:
    """What a node has cached about a bucket's quota and usage.

    usage: the usage as it was last read, or None until it is needed.
    files, size_bytes: the objects and bytes that this node has accepted since it read the usage.
    """

    quota: Quota
    until_s: float
    counts_uploads: bool = False
    #: If the quota could not be read, the members that were down. It is read again as soon as one of them is back.
    awaited: tuple[str, ...] = ()
    usage: Usage | None = None
    usage_until_s: float = 0.0
    files: int = 0
    size_bytes: int = 0


class Quotas:
    """Sets quotas, and rejects writes that exceed them."""

    def __init__(
        self,
        cluster: Cluster,
        records: ReplicatedRecords,
        settings: BucketSettings,
        usage: UsageReader,
        buckets: Buckets,
        uploads: UploadUsage,
    ) -> None:
        self._cluster = cluster
        self._records = records
        self._settings = settings
        self._buckets = buckets
        self._usage = usage
        self._now_s = cluster.loop.time
        self._known: OrderedDict[str, _Known] = OrderedDict()
        self._reads = SharedTasks[_Known]()
        self._uploads = uploads
        #: until a quota has been seen to count uploads, nobody looks up the bucket of a part
        self._checks_parts = False
        buckets.on_deletion.append(self.drop)

    async def find(self, bucket: str) -> Quota:
        """Return a bucket's quota, up to `QUOTA_LIFETIME_S` old."""
        return (await self._find(bucket)).quota

    async def is_limited(self, bucket: str) -> bool:
        """Return whether a bucket has a quota, as `find` knows it."""
        return not (await self.find(bucket)).is_unlimited

    async def set(
        self, bucket: str, quota: Quota, *, counts_uploads: bool | None = None, only_if: WriteCondition | None = None
    ) -> None:
        """Replace a bucket's quota. Other nodes apply it within `QUOTA_LIFETIME_S`.

        counts_uploads: whether incomplete multipart uploads count towards the size. None leaves that unchanged.
        only_if: a condition on the current `Quota.etag`.
        Raises the errors of `BucketSettings.change`.
        """

        def changes(settings: Mapping[str, str]) -> dict[str, str]:
            current = Quota.of(settings)
            if only_if is not None and current != quota and (failure := only_if.failure_of_etag(current.etag)):
                raise failure
            is_on = COUNTS_UPLOADS in settings if counts_uploads is None else counts_uploads
            return {SETTING: quota.stored, COUNTS_UPLOADS: "true" if is_on else ""}

        await self._settings.update(bucket, changes)
        self.drop(bucket)

    def drop(self, bucket: str) -> None:
        """Read a bucket's quota again for the next request."""
        self._known.pop(bucket, None)

    async def check(
        self,
        name: FileName,
        size_bytes: int,
        policy: QuorumPolicy,
        seen: Context | None = None,
        *,
        is_renamed: bool = False,
        is_restored: bool = False,
        with_uploads: bool = False,
    ) -> None:
        """Raise QuotaExceeded if a new version of an object makes its bucket larger than its quota.

        seen: the context of the versions that the new one replaces, or None if it replaces all of them.
        is_renamed: whether the write is part of a rename, which deletes another name in the same bucket.
        is_restored: whether the new version is a copy of one of the object's own versions.
        with_uploads: whether to count incomplete uploads, if the quota includes them. It is false for an object that is
            assembled from their parts.
        """
        if name.bucket in SYSTEM_BUCKETS:
            if self._checks_parts and name.bucket == UPLOADS_BUCKET and (upload_id := upload_of_part(name.path)):
                with suppress(QuorumError):
                    await self._check_part(await self._uploads.bucket_of(upload_id), name, size_bytes, policy)
            return
        known = await self._find(name.bucket)
        if known.quota.is_unlimited or self._is_far_below(known, size_bytes):
            return
        try:
            if is_renamed and not (await self._buckets.versioning(name.bucket)).is_versioned:
                return
            usage = (await self._usage.read([name.bucket]))[0]
            before = await self._replaced(name, policy, seen)
        except QuorumError:
            return
        files = 1 - before.files
        more_bytes = size_bytes - before.size_bytes
        quota = known.quota.times(RESTORE_FACTOR) if is_restored or is_renamed else known.quota
        exceeds_files = files > 0 and not quota.allows(usage.files + files, 0)
        exceeds_size = more_bytes > 0 and not quota.allows(0, usage.size_bytes + more_bytes)
        if exceeds_files or exceeds_size:
            raise QuotaExceeded(name.bucket, known.quota.files_max, known.quota.size_bytes_max, *usage)
        if known.counts_uploads:
            if not with_uploads:
                return
            usage = await self._with_uploads(name.bucket, quota, usage, more_bytes)
        self._keep(known, usage, size_bytes)

    async def _check_part(self, bucket: str, part: FileName, size_bytes: int, policy: QuorumPolicy) -> None:
        known = await self._find(bucket) if bucket else None
        if known is None or not known.counts_uploads or self._is_far_below(known, size_bytes):
            return
        usage = (await self._usage.read([bucket]))[0]
        before_bytes = sum(one.size_bytes for one in (await self._records.read(part.key, policy)).files)
        self._keep(known, await self._with_uploads(bucket, known.quota, usage, size_bytes - before_bytes), size_bytes)

    async def _with_uploads(self, bucket: str, quota: Quota, usage: Usage, more_bytes: int) -> Usage:
        """Return a usage with the bucket's incomplete uploads. Raises QuotaExceeded if it cannot grow by so much."""
        # The parts of a completed upload stay for a moment, so the cache is no reason to refuse.
        for rereading in ("", bucket):
            uploads_bytes = (await self._uploads.read(rereading=rereading))[bucket]
            if more_bytes <= 0 or quota.allows(0, usage.size_bytes + uploads_bytes + more_bytes):
                return Usage(usage.files, usage.size_bytes + uploads_bytes)
        raise QuotaExceeded(bucket, quota.files_max, quota.size_bytes_max, *usage, uploads_bytes)

    def _keep(self, known: _Known, usage: Usage, size_bytes: int) -> None:
        known.usage = usage
        known.usage_until_s = self._now_s() + USAGE_LIFETIME_S
        known.files = 1
        known.size_bytes = size_bytes

    def _is_far_below(self, known: _Known, size_bytes: int) -> bool:
        """Return whether the bucket stays below its quota even if every node writes as much as this one."""
        if known.usage is None or self._now_s() >= known.usage_until_s:
            return False
        known.files += 1
        known.size_bytes += size_bytes
        nodes = len(self._cluster.view.nodes)
        return known.quota.allows(
            known.usage.files + nodes * known.files, known.usage.size_bytes + nodes * known.size_bytes
        )

    async def _replaced(self, name: FileName, policy: QuorumPolicy, seen: Context | None) -> Usage:
        """Return the usage of the versions that a write replaces. Together they count as at most one object."""
        versioning = await self._buckets.versioning(name.bucket)
        if versioning.is_enabled:
            return Usage(0, 0)
        if versioning.is_versioned:
            try:
                null = await read_version(self._records, name, NULL_ID, policy)
            except NotFound:
                return Usage(0, 0)
            return Usage(1 if null.is_file else 0, null.size_bytes)
        files = [one for one in (await self._records.read(name.key, policy)).versions if one.is_file]
        gone = [one for one in files if seen is None or covers(seen, one.stamp)]
        return Usage(min(len(files), 1), sum(one.size_bytes for one in gone))

    async def _find(self, bucket: str) -> _Known:
        known = self._known.get(bucket)
        if known is not None and self._now_s() < known.until_s:
            may_be_readable = known.awaited and any(map(self._cluster.is_up, known.awaited))
            if not may_be_readable:
                return known
        return await self._reads.run(bucket, self._read)

    async def _read(self, bucket: str) -> _Known:
        began_s = self._now_s()
        before = self._known.pop(bucket, None)
        were_up = set(filter(self._cluster.is_up, self._cluster.others))
        awaited: tuple[str, ...] = ()
        try:
            settings = await self._settings.read(bucket)
            quota = Quota.of(settings)
            counts_uploads = COUNTS_UPLOADS in settings and quota.size_bytes_max is not None
        except NotFound:
            quota = UNLIMITED
            counts_uploads = False
        except QuorumError:
            quota, counts_uploads = (UNLIMITED, False) if before is None else (before.quota, before.counts_uploads)
            awaited = tuple(one for one in self._cluster.others if not (one in were_up and self._cluster.is_up(one)))
        self._checks_parts |= counts_uploads
        known = self._known[bucket] = _Known(quota, began_s + QUOTA_LIFETIME_S, counts_uploads, awaited)
        if len(self._known) > CACHED_MAX:
            self._known.popitem(last=False)
        return known
