"""The gateway for imported versions."""

import asyncio
from uuid import UUID

from dynafs.core.causality.stamp import hybrid_time
from dynafs.core.files import BucketPolicy, FileName, Version, VersionKind
from dynafs.core.files.history.origins import Origin
from dynafs.core.files.version import UNSTAMPED
from dynafs.objects.catalog.versions import START


async def test_first_versions_of_an_import_may_arrive_together(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    services = cluster.nodes["n1"].services
    await services.versioning.make_locked("docs", BucketPolicy(r=1, w=1))
    marker = Version(UNSTAMPED, VersionKind.TOMBSTONE)
    origin = Origin(hybrid_time(1_600_000_000_000), str(UUID(int=1)))
    await asyncio.gather(*(services.imports.add(FileName("docs", f"k{one}"), origin, marker, b"") for one in range(32)))
    assert len((await services.history.list_versions("docs", "", "", START, 100)).versions) == 32
