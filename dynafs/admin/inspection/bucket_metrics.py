"""The size and quota of buckets as metrics. Every node exports the figures of the whole cluster."""

import asyncio
import math
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from dynafs.cluster.jobs.tasks import BoundedTasks
from dynafs.core.files.quota import COUNTS_UPLOADS, Quota
from dynafs.core.quorum import QuorumPolicy
from dynafs.errors import DynafsError
from dynafs.local.observe import metrics
from dynafs.local.observe.bucket_traffic import BUCKETS_MAX
from dynafs.local.ports import Clock, Usage
from dynafs.objects.catalog.listing import ListingReader
from dynafs.objects.catalog.upload_usage import UploadUsage
from dynafs.objects.catalog.usage import UsageReader

PAGE_BUCKETS = 256
#: A scrape waits this long for a count, and otherwise shows the one before.
WAIT_S = 0.5
#: The pause after a count is a multiple of its duration, so that many buckets cost no more than few.
PAUSE_FACTOR = 50
PAUSE_S_MIN = 10.0
PAUSE_S_MAX = 600.0
#: From this share of its quota on, a bucket gets series before larger ones do.
NEAR_QUOTA = 0.5


class _Counted(NamedTuple):
    """A bucket's usage and quota.

    share: the share of the quota that is used; see `Quota.share_of`.
    """

    bucket: str
    usage: Usage
    quota: Quota
    share: float | None

    def importance(self) -> tuple[float, int]:
        return self.share if self.share and self.share >= NEAR_QUOTA else 0, self.usage.size_bytes


class BucketMetrics:
    """Counts only when the metrics are scraped."""

    def __init__(
        self, lister: ListingReader, usage: UsageReader, uploads: UploadUsage, policy: QuorumPolicy, clock: Clock
    ) -> None:
        """Prepare to count the usage of buckets.

        policy: the quorum with which the buckets' own records are read.
        """
        self._lister = lister
        self._usage = usage
        self._uploads = uploads
        self._policy = policy
        self._clock = clock
        self.tasks = BoundedTasks("count of buckets", 1)
        self._due_s = -math.inf

    async def update(self) -> None:
        """Set the gauges anew, if that is due."""
        if not self.tasks.is_full and self._clock.monotonic_s() >= self._due_s:
            await asyncio.wait([self.tasks.begin(self._refresh())], timeout=WAIT_S)

    async def _refresh(self) -> None:
        began_s = self._clock.monotonic_s()
        with suppress(DynafsError):  # the last figures stay, with their time
            _export(await self._count())
            metrics.buckets_time.set(self._clock.wall_ms() / 1000)
        ended_s = self._clock.monotonic_s()
        self._due_s = ended_s + min(max(PAUSE_FACTOR * (ended_s - began_s), PAUSE_S_MIN), PAUSE_S_MAX)

    async def _count(self) -> list[_Counted]:
        quotas: dict[str, Quota] = {}
        with_uploads: set[str] = set()
        after: bytes | None = b""
        while after is not None:
            page = await self._lister.page("", "", "", after, PAGE_BUCKETS, self._policy)
            quotas |= {bucket: Quota.of(record.metadata) for bucket, record in page.files}
            with_uploads |= {bucket for bucket, record in page.files if COUNTS_UPLOADS in record.metadata}
            after = page.after
        metrics.bucket_traffic.keep_only(quotas)
        uploads = await self._uploads.read() if with_uploads else Counter[str]()
        found = []
        for (bucket, quota), usage in zip(quotas.items(), await self._usage.read(list(quotas)), strict=True):
            size_bytes = usage.size_bytes + (uploads[bucket] if bucket in with_uploads else 0)
            found.append(_Counted(bucket, usage, quota, quota.share_of(usage.files, size_bytes)))
        return found


def _export(buckets: Sequence[_Counted]) -> None:
    metrics.buckets.set(len(buckets))
    gauges = (
        metrics.bucket_objects,
        metrics.bucket_size_bytes,
        metrics.bucket_quota_objects,
        metrics.bucket_quota_bytes,
        metrics.bucket_quota_used,
    )
    for gauge in gauges:
        gauge.clear()
    for bucket, usage, quota, share in sorted(buckets, key=_Counted.importance, reverse=True)[:BUCKETS_MAX]:
        values = (usage.files, usage.size_bytes, quota.files_max, quota.size_bytes_max, share)
        for gauge, value in zip(gauges, values, strict=True):
            if value is not None:
                gauge.labels(bucket).set(value)
