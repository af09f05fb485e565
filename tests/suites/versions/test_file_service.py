"""Versions and locks through the file service of real nodes."""

import asyncio
import random
from itertools import cycle

import pytest

from dynafs import errors
from dynafs.core.files import FileName
from dynafs.core.files.history.changes import Purge, RequiredState, SetLegalHold, SetRetention, SetTags
from dynafs.core.files.history.locks import NO_LOCK, Lock, Retention, RetentionMode
from dynafs.core.files.name import PATH_SIZE_BYTES_MAX
from dynafs.core.files.version import TAGS_FIELD
from dynafs.core.files.versioning import DefaultRetention, VersioningMode
from dynafs.core.files.write_condition import IF_ABSENT, WriteCondition
from dynafs.objects.contents.outcomes import RequestKey
from dynafs.objects.gateway import UNCHANGED, BodyInfo, CopySource, QuorumOverride, Write
from tests.support.clocks import let_time_pass

BUCKET = "b" * 63
NAME = FileName(BUCKET, "é" * (PATH_SIZE_BYTES_MAX // 2))
DAY_MS = 86_400_000


class Files:
    """Sends each request to the next node."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.nodes = cycle([node.services for node in cluster.nodes.values()])

    @property
    def services(self):
        return next(self.nodes)

    @property
    def gateway(self):
        return self.services.gateway

    async def put(self, body, name=NAME, metadata=None, **options):
        info = BodyInfo(len(body), metadata=metadata or {})
        return (await self.gateway.put(Write(name, **options), info, stream(body))).receipt.version

    async def delete(self, **options):
        return (await self.gateway.delete(Write(NAME, **options))).receipt.version

    async def get(self, version_id=None):
        return await self.gateway.newest(NAME, version_id)

    async def change(self, change):
        return await self.gateway.change(NAME, change)

    async def ids(self):
        return [one.version_id for one in (await self.services.history.versions_of(NAME, "", 1000)).versions]

    async def refuses(self, error, change):
        for _ in self.cluster.nodes:
            with pytest.raises(error):
                await self.change(change)


async def stream(body):
    yield body


@pytest.fixture
async def files(make_cluster):
    """A bucket that was versioned after NAME was written, on four nodes: one of them does not own the file."""
    # The last of fifty writers waits for its turn within this timeout.
    cluster = make_cluster(count=4, timeouts={"request_s": 90.0})
    await cluster.start()
    files = Files(cluster)
    await files.put(b"plain", creates_bucket=True)
    await files.services.versioning.set_mode(BUCKET, VersioningMode.ENABLED)
    return files


async def test_random_changes_agree_with_a_list_of_versions(files):
    chance, model = random.Random(1), {"null": (b"plain", None)}
    modes = cycle([VersioningMode.SUSPENDED, VersioningMode.ENABLED])
    for step in range(1, 60):
        if step % 20 == 0:
            await files.services.versioning.set_mode(BUCKET, next(modes))
        action = chance.choice(["put", "put", "delete", "purge", "purge", "purge", "tag"] if model else ["delete"])
        if action in ("put", "delete"):
            body = b"%d" % step if action == "put" else None
            version = await (files.put(body) if body else files.delete(marks_missing=True))
            assert (version.version_id == "null") == (step // 20 % 2 == 1)
            model.pop(version.version_id, None)
            model[version.version_id] = (body, None)
        elif action == "purge":
            chosen = chance.choice(list(model))
            assert (await files.change(Purge(chosen))).is_marker == (model.pop(chosen)[0] is None)
            with pytest.raises(errors.NotFound, match="version not found"):
                await files.get(chosen)
        elif model[chosen := chance.choice(list(model))][0] is None:
            await files.refuses(errors.VersionIsMarker, SetTags(chosen, ""))
        else:
            model[chosen] = (model[chosen][0], f'{{"step":"{step}"}}')
            await files.change(SetTags(chosen, model[chosen][1]))
        assert await files.ids() == list(reversed(model))
        for version_id, (body, tags) in model.items():
            if body is not None:
                version = await files.get(version_id)
                assert (version.inline, version.metadata.get(TAGS_FIELD)) == (body, tags)


async def test_concurrent_writers_all_succeed_and_each_leaves_one_version(files):
    bodies = [b"%d" % number for number in range(50)]
    writing = asyncio.gather(*map(files.put, bodies))

    async def read():
        while not writing.done():
            await files.get()

    written, *_ = await asyncio.gather(writing, *(read() for _ in range(4)))
    assert await files.ids() == [*sorted(one.version_id for one in written), "null"]
    assert [(await files.get(one.version_id)).inline for one in written] == bodies

    condition = WriteCondition(f'"{(await files.get()).etag}"')
    racing = (files.put(b"if " + body, condition=condition) for body in bodies[:8])
    results = await asyncio.gather(*racing, return_exceptions=True)
    assert sum(isinstance(one, errors.PreconditionFailed) for one in results) == 7
    assert len(await files.ids()) == 52


async def test_every_kind_of_write_adds_one_version_even_if_repeated(files):
    plain, metadata = await files.get(), {"long": "m" * 60_000}
    options = {"metadata": metadata, "request": RequestKey.of("", "put"), "quorum": QuorumOverride(w=3)}
    large, again = [await files.put(bytes(200_000), **options) for _ in range(2)]
    assert large.version_id == again.version_id
    assert (await files.get("null")).modified_ms == plain.modified_ms
    marker, again = [await files.delete(request=RequestKey.of("", "delete")) for _ in range(2)]
    assert (again.version_id, again.is_marker) == (marker.version_id, True)
    with pytest.raises(errors.NotFound) as caught:
        await files.get()
    assert caught.value.marker_id == marker.version_id
    with pytest.raises(errors.VersionIsMarker):
        await files.get(marker.version_id)

    source = CopySource(NAME, version_id=large.version_id)
    as_listed = Write(NAME, WriteCondition(upload_id=marker.upload_id))
    copy = await files.gateway.copy(source, as_listed, UNCHANGED)
    assert (copy.source_version_id, (await files.get()).metadata) == (large.version_id, metadata)
    with pytest.raises(errors.PreconditionFailed):
        await files.gateway.copy(source, as_listed, UNCHANGED)
    await files.gateway.copy(CopySource(NAME, is_moved=True), Write(FileName(BUCKET, "moved")), UNCHANGED)

    multipart = files.services.multipart
    upload_id, upload = await multipart.begin(Write(NAME), BodyInfo())
    await multipart.copy_part(upload_id, 1, upload, NAME, await files.get(large.version_id), 0, 200_000)
    (done, _), (again, _) = [await multipart.complete(upload_id, upload, Write(NAME, IF_ABSENT)) for _ in range(2)]
    completed, _moved, *older = await files.ids()
    assert completed == done.version_id == again.version_id
    assert older == [copy.receipt.version.version_id, marker.version_id, large.version_id, "null"]


@pytest.mark.parametrize("numbers", [{"r": 1, "w": 3}, {"r": 3, "w": 1}, {"count": 1, "n": 1, "r": 1, "w": 1}])
async def test_history_is_kept_with_any_quorum(make_cluster, numbers):
    cluster = make_cluster(**numbers)
    await cluster.start()
    files = Files(cluster)
    await files.put(b"plain", creates_bucket=True)
    await files.services.versioning.set_mode(BUCKET, VersioningMode.ENABLED)
    kept, removed = await files.put(b"kept"), await files.put(b"removed")
    await files.change(Purge(removed.version_id))
    assert ((await files.get()).inline, await files.ids()) == (b"kept", [kept.version_id, "null"])


async def test_refused_changes_change_nothing(files):
    marker = (await files.delete()).version_id
    await files.refuses(errors.VersionIdInvalid, Purge("../x"))
    await files.refuses(errors.NotFound, Purge("f" * 48))
    await files.refuses(errors.NotFound, SetTags(None, ""))
    await files.refuses(errors.LockNotEnabled, SetLegalHold("null", is_on=True))
    await files.refuses(errors.PreconditionFailed, Purge(marker, required_state=RequiredState.LONE_MARKER))
    await files.refuses(errors.PreconditionFailed, Purge(marker, required_state=RequiredState.NONCURRENT))
    await files.refuses(errors.PreconditionFailed, Purge("null", condition=WriteCondition('"other"')))
    await files.refuses(errors.PreconditionFailed, Purge("null", revision=1))
    with pytest.raises(errors.LockNotEnabled):
        await files.put(b"x", lock=Lock(legal_hold=True))
    with pytest.raises(errors.PolicyRefused):
        await files.put(b"x", quorum=QuorumOverride(consistency="available"))
    assert await files.ids() == [marker, "null"]
    await files.change(Purge("null", required_state=RequiredState.NONCURRENT))
    await files.change(Purge(marker, required_state=RequiredState.LONE_MARKER))
    assert await files.ids() == []


async def test_locks_hold_against_every_change(files):
    await files.services.versioning.set_lock(BUCKET, DefaultRetention(RetentionMode.GOVERNANCE, days=1))
    until_ms = files.services.clock.wall_ms() + DAY_MS
    shorter, strict, longer = (Retention(RetentionMode.COMPLIANCE, until_ms + more) for more in (-1, 0, 1))
    governed = (await files.put(b"default", lock=Lock(legal_hold=True))).version_id
    kept = (await files.put(b"explicit", lock=Lock(strict))).version_id
    copy = await files.gateway.copy(CopySource(NAME), Write(FileName("plain", "f"), creates_bucket=True), UNCHANGED)
    assert (copy.receipt.version.version_id, copy.receipt.version.lock) == ("", NO_LOCK)
    for _ in ("current", "noncurrent"):
        await files.refuses(errors.VersionLocked, Purge(kept, bypasses_governance=True))
        for weaker in (None, shorter, Retention(RetentionMode.GOVERNANCE, until_ms + DAY_MS)):
            await files.refuses(errors.VersionLocked, SetRetention(kept, weaker, bypasses_governance=True))
        assert (await files.delete(marks_missing=True)).lock == NO_LOCK
    await files.refuses(errors.RetentionInvalid, SetRetention("null", Retention(RetentionMode.COMPLIANCE, 1)))
    await files.change(SetRetention(kept, longer))
    await files.change(SetTags(kept, '{"a":"b"}'))
    assert (await files.get(kept)).lock == Lock(longer)

    await files.refuses(errors.VersionLocked, Purge(governed, bypasses_governance=True))
    await files.change(SetLegalHold(governed, is_on=False))
    await files.refuses(errors.VersionLocked, Purge(governed))
    await files.change(Purge(governed, bypasses_governance=True))
    assert governed not in await files.ids()


async def test_one_wrong_clock_neither_ends_a_lock_nor_stops_writes(files, monkeypatch):
    def shift(patch, node, by_ms):
        patch.setattr(node.clock, "wall_ms", lambda read=node.clock.wall_ms: read() + by_ms)

    await files.services.versioning.set_lock(BUCKET, DefaultRetention(RetentionMode.COMPLIANCE, days=1))
    first = await files.put(b"first")
    for node in files.cluster.nodes.values():
        for by_ms in (2 * DAY_MS, -2 * DAY_MS):
            with monkeypatch.context() as patch:
                shift(patch, node, by_ms)
                await files.refuses(errors.VersionLocked, Purge(first.version_id))
                assert 0 <= (await files.put(b"x")).lock.retention.until_ms - first.lock.retention.until_ms < DAY_MS
    let_time_pass(monkeypatch, files.cluster, 2 * DAY_MS)
    await files.change(Purge(first.version_id))
