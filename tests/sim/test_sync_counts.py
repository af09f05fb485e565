"""How many syncs a write waits for, one after the other. Each costs a hard disk about 10 ms.

Only syncs take time here, and all take equally long.
"""

import asyncio
from statistics import median_low

import pytest

from dynafs.core.files import FileName
from dynafs.core.files.history.changes import Purge, SetRetention, SetTags
from dynafs.core.files.history.locks import Retention, RetentionMode
from dynafs.core.files.quota import Quota
from dynafs.core.files.write_condition import IF_ABSENT, WriteCondition
from dynafs.errors import PreconditionFailed
from dynafs.local.storage.records.lane import RECORD_INTERVAL_S
from dynafs.objects.contents.outcomes import RequestKey
from dynafs.objects.gateway import BodyInfo, Write
from dynafs.objects.gateway.deletion import Removal
from dynafs.sim.environment.world import CHUNK_SIZE_BYTES
from tests.support.simulated.round_trips import PATHS, delete, prepare, put, seconds
from tools.bench.counted_cluster import with_cluster

SYNC_S = 0.01


def sdk_put(cluster, path, condition, bucket="demo"):
    request = RequestKey.of("client", f"{bucket}/{path} {condition}")._replace(is_from_sdk=True)
    return cluster.services.gateway.put(Write(FileName(bucket, path), condition, request), BodyInfo(1), b"y")


async def refused(work):
    with pytest.raises(PreconditionFailed):
        await work


async def begun(cluster, path, parts=0):
    uploads = cluster.services.multipart
    upload_id, session = await uploads.begin(Write(FileName("demo", path)), BodyInfo(), is_listed=True)
    for number in range(1, parts + 1):
        body = cluster.services.clock.random_bytes(CHUNK_SIZE_BYTES)
        await uploads.put_part(upload_id, number, session, BodyInfo(len(body)), body)
    return upload_id, session


class Entry:
    """Of a DeleteObjects request."""

    def __init__(self, path, version_id=None):
        self.path, self.version_id = path, version_id

    async def admit(self):
        name = FileName("versioned", self.path)
        return Write(name, marks_missing=True) if self.version_id is None else Removal(name, Purge(self.version_id))

    def end(self, outcome):
        assert not isinstance(outcome, Exception), outcome


async def hundred_versions(cluster, path):
    paths = [f"{path}/{number}" for number in range(100)]
    versions = await asyncio.gather(*(put(cluster, one, "versioned") for one in paths))
    return [Entry(one, version.version_id) for one, version in zip(paths, versions, strict=True)]


async def hundred_noncurrent(cluster, path):
    entries = await hundred_versions(cluster, path)
    await hundred_versions(cluster, path)
    return entries


async def two_versions(cluster, path):
    return [(await put(cluster, path, "versioned")).version_id for _ in range(2)]


def change(cluster, path, wanted):
    return cluster.services.gateway.change(FileName("versioned", path), wanted)


def retain(cluster, path, _):
    retention = Retention(RetentionMode.GOVERNANCE, cluster.services.clock.wall_ms() + 3_600_000)
    return change(cluster, path, SetRetention(None, retention))


def delete_many(cluster, _, entries):
    return cluster.services.deletion.delete_many("versioned", entries)


async def nothing(*_):
    pass


TAGS = SetTags(None, "a=b")
#: {kind: (what prepares a path, the request, the most syncs on one node, and on three)}
WRITES = {
    "PUT": (nothing, lambda on, path, _: put(on, path), 1, 1),
    "PUT of a chunk": (nothing, lambda on, path, _: put(on, path, size_bytes=CHUNK_SIZE_BYTES), 2, 2),
    "delete": (put, lambda on, path, _: delete(on, path), 1, 1),
    "PUT if absent": (nothing, lambda on, path, _: sdk_put(on, path, IF_ABSENT), 1, 2),
    "PUT if match": (put, lambda on, path, old: sdk_put(on, path, WriteCondition(f'"{old.etag}"')), 1, 2),
    "refused PUT": (put, lambda on, path, _: refused(sdk_put(on, path, IF_ABSENT)), 1, 1),
    "versioned PUT if absent": (nothing, lambda on, path, _: sdk_put(on, path, IF_ABSENT, "versioned"), 1, 2),
    "tags": (put, lambda on, path, _: on.services.gateway.change(FileName("demo", path), TAGS), 1, 2),
    "tags of a version": (two_versions, lambda on, path, _: change(on, path, TAGS), 1, 2),
    "retention": (two_versions, retain, 1, 2),
    "first versioned PUT": (nothing, lambda on, path, _: put(on, path, "versioned"), 1, 2),
    "removal of a noncurrent version": (two_versions, lambda on, path, ids: change(on, path, Purge(ids[0])), 1, 3),
    "removal of the current version": (two_versions, lambda on, path, ids: change(on, path, Purge(ids[1])), 1, 3),
    "versioned overwrite": (two_versions, lambda on, path, _: put(on, path, "versioned"), 2, 3),
    "delete marker": (two_versions, lambda on, path, _: delete_many(on, path, [Entry(path)]), 2, 3),
    "new upload": (nothing, lambda on, path, _: begun(on, path), 2, 3),
    "abort": (lambda on, path: begun(on, path, 2), lambda on, _, upload: on.services.multipart.abort(upload[0]), 2, 3),
    "completion": (
        lambda on, path: begun(on, path, 2),
        lambda on, path, upload: on.services.multipart.complete(*upload, Write(FileName("demo", path))),
        3,
        4,
    ),
    "100 delete markers": (
        hundred_versions,
        lambda on, path, entries: delete_many(on, path, [Entry(one.path) for one in entries]),
        3,
        4,
    ),
    "removal of 100 versions": (hundred_noncurrent, delete_many, 4, 6),
}


def counting(nodes, use):
    """Run an async function with a cluster on which only syncs take time."""

    async def test(cluster):
        await prepare(cluster, 0.00002)
        await cluster.services.versioning.set_lock("versioned", None)
        for node in cluster.world.nodes.values():
            node.disk_conditions.write_s = node.disk_conditions.read_s = 0.000001
            node.disk_conditions.sync_s = SYNC_S
            node.disk.latency_s = lambda mean_s: mean_s
        return await use(cluster)

    return with_cluster(nodes, test, partitions=16)


async def usual_syncs(cluster, kind, pause_s=1.13, paths=PATHS[:5]):
    """Return the median: now and then a request meets a sync of the node's own state."""
    before, request, *_ = WRITES[kind]
    counts = []
    for path in paths:
        prepared = await before(cluster, path)
        await asyncio.sleep(pause_s)
        counts.append(round(await seconds(request(cluster, path, prepared)) / (SYNC_S + RECORD_INTERVAL_S)))
    return median_low(counts)


@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.parametrize("kind", WRITES)
def test_write_waits_for_few_syncs(kind, nodes):
    *_, alone, among_three = WRITES[kind]
    paths = PATHS[: 3 if "100" in kind else 5]
    assert 1 <= counting(nodes, lambda on: usual_syncs(on, kind, paths=paths)) <= (alone if nodes == 1 else among_three)


@pytest.mark.parametrize("kind", ["PUT", "PUT if absent", "first versioned PUT"])
@pytest.mark.parametrize(("nodes", "pause_s", "extra"), [(1, 10.1, 0), (1, 100.1, 0), (3, 10.1, 0), (3, 100.1, 1)])
def test_first_write_after_a_pause(kind, nodes, pause_s, extra):
    """After a minute, a cluster stops renewing the ceilings of its clocks, so that its disks may spin down."""
    *_, alone, among_three = WRITES[kind]
    assert counting(nodes, lambda on: usual_syncs(on, kind, pause_s)) == (alone if nodes == 1 else among_three) + extra


@pytest.mark.parametrize("nodes", [1, 3])
def test_disks_rest_soon_after_the_last_write(nodes):
    async def test(cluster):
        await sdk_put(cluster, "last", IF_ABSENT)
        await asyncio.sleep(1 if nodes == 1 else 70)
        indexes = [node.platter.index for node in cluster.world.nodes.values()]
        written = [one.applied_count for one in indexes]
        await asyncio.sleep(200)
        assert [one.applied_count for one in indexes] == written

    counting(nodes, test)


@pytest.mark.parametrize("nodes", [1, 3])
def test_removal_frees_its_quota_before_the_response(nodes):
    async def test(cluster):
        await cluster.services.quotas.set("versioned", Quota(files_max=3))
        oldest, _ = await two_versions(cluster, "f")
        await change(cluster, "f", Purge(oldest))
        await put(cluster, "g", "versioned")

    counting(nodes, test)
