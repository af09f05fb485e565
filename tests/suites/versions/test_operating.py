"""What operators see and do in a versioned bucket: usage, quotas, census, explain, lifecycle, full disks, export."""

import asyncio
import os
import shutil
from itertools import count

import pytest

from dynafs.admin.export.restore_report import changes_undone
from dynafs.background.garbage_collection.candidates import Candidates
from dynafs.background.garbage_collection.manifest_scan import ManifestScan
from dynafs.background.garbage_collection.use_reader import UseReader
from dynafs.client import DynafsClient
from dynafs.core.files import FileName
from dynafs.core.files.history.changes import Purge
from dynafs.core.files.quota import Quota
from dynafs.core.files.versioning import VersioningMode
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import QuotaExceeded, ServerRefused
from dynafs.local.ports import Reference
from dynafs.objects.gateway import BodyInfo, Write
from dynafs.sim.client import pieces_of
from tests.support.cli.in_process import dynafs
from tests.support.operating.census import census
from tests.support.recovery.exports import export, files_in
from tests.support.recovery.references import QUICK, SINGLE
from tests.support.waiting import until, until_equal

LARGE = os.urandom(100_000)


class Bucket:
    """The versioned bucket demo on one node."""

    def __init__(self, cluster):
        self.cluster, self.url = cluster, cluster.url()

    @property
    def services(self):
        return self.cluster.nodes["n1"].services

    async def put(self, body, path="f"):
        write, pieces = Write(FileName("demo", path)), pieces_of(body, len(body), 0)
        return (await self.services.gateway.put(write, BodyInfo(len(body)), pieces)).receipt.version.version_id

    async def delete(self, path="f"):
        return (await self.services.gateway.delete(Write(FileName("demo", path)))).receipt.version.version_id

    async def purge(self, version_id, path="f"):
        await self.services.gateway.change(FileName("demo", path), Purge(version_id))

    async def ids(self, path="f"):
        found = await self.services.history.versions_of(FileName("demo", path), "", 1000)
        return [one.version_id for one in found.versions]

    async def usage(self):
        return (await self.services.usage.read(["demo"]))[0]

    async def run(self, name):
        job = self.services.jobs[name]
        runs = job.status.runs
        assert (await dynafs("jobs", "--start", name, url=self.url))[0] == 0
        await until(lambda: job.status.runs > runs or job.status.failures)
        assert not job.status.last_error


@pytest.fixture
async def bucket(make_cluster):
    """Its file f has the null version LARGE."""
    cluster = make_cluster(healing=QUICK, timeouts={"request_s": 30.0}, **SINGLE)
    await cluster.start()
    made = Bucket(cluster)
    await made.services.buckets.find_or_make("demo")
    await made.put(LARGE)
    await made.services.versioning.set_mode("demo", VersioningMode.ENABLED)
    return made


async def test_each_version_counts_once_and_markers_never(bucket):
    marker, newest = await bucket.delete(), await bucket.put(b"abc")
    assert await bucket.usage() == (2, 100_003)
    for version_id, left in ((newest, (1, 100_000)), (marker, (1, 100_000)), ("null", (0, 0))):
        await bucket.purge(version_id)
        await until_equal(left, bucket.usage)


async def test_overwrites_free_no_quota(bucket):
    await bucket.put(bytes(60))
    await bucket.services.quotas.set("demo", Quota(size_bytes_max=100_100))
    with pytest.raises(QuotaExceeded):
        await bucket.put(bytes(50))
    await bucket.delete()
    await bucket.services.versioning.set_mode("demo", VersioningMode.SUSPENDED)
    await bucket.put(LARGE)
    assert await bucket.usage() == (2, 100_060)


async def test_renames_may_fill_twice_the_quota(bucket):
    await bucket.services.quotas.set("demo", Quota(size_bytes_max=100_000))
    assert (await dynafs("mv", "demo/f", "demo/g", url=bucket.url))[0] == 0
    for command in ("cp", "mv"):
        code, _, err = await dynafs(command, "demo/g", "demo/h", url=bucket.url)
        assert (code, "quota" in err) == (1, True)


async def test_census_and_explain_find_damage_in_an_old_version(bucket, session, monkeypatch):
    monkeypatch.setattr("dynafs.admin.census.copy_count.PAUSES_S", [0.0])
    old_marker, _, marker = await bucket.delete(), await bucket.put(b"x"), await bucket.delete()
    bucket.cluster.rows("n1").delete("chunks", chunk_id_of(LARGE))
    report = await census(session, bucket.url)
    assert (report["files"], report["noncurrent"], report["deleted"]) == ({"1": 2}, 2, 2)
    name, _, internal_id = report["lacking"][0]["path"].removesuffix(")").partition(" (version ")
    assert name == "demo/f"
    _, out, _ = await dynafs("explain", name, url=bucket.url)
    assert (f"delete marker {marker}" in out, "of the object: 3" in out, "tombstone" in out) == (True, True, False)
    async with DynafsClient(bucket.url) as client:
        for version_id in (internal_id, "null"):
            found = await client.explain("demo", "f", version_id)
            assert (found.bucket, found.path, found.version_id) == ("demo", "f", "null")
            assert found.chunk_copies == {"missing": 1}
        assert (await client.explain("demo", "f", old_marker)).is_delete_marker
        assert not (await client.explain("demo", "f", "0" * 48)).versions
        with pytest.raises(ServerRefused, match="48 hexadecimal"):
            await client.explain("demo", "f", "yesterday")


async def test_command_limits_the_number_of_versions(bucket, monkeypatch):
    monkeypatch.setattr("dynafs.background.expiry.versions.PAGE_VERSIONS", 2)
    ids = [await bucket.put(b"x") for _ in range(6)]
    others = [await bucket.put(b"x", "other") for _ in range(5)]
    only, _ = await bucket.put(b"x", "former"), await bucket.delete("former")
    await bucket.purge(only, "former")

    async def rule(*options):
        return (await dynafs("lifecycle", "demo", "--prefix", "f", *options, url=bucket.url))[1]

    shown = await rule("--keep-noncurrent", "3", "--expire-markers")
    assert shown == "f  noncurrent versions beyond the newest 3 removed at once, expired delete markers removed\n"
    await bucket.run("lifecycle")
    assert [await bucket.ids(path) for path in ("f", "other", "former")] == [ids[:-5:-1], others[::-1], []]
    assert "after 30 days" in await rule("--noncurrent-days", "30")
    assert "no rules" in await rule("--noncurrent-days", "none", "--keep-markers")


@pytest.mark.parametrize("reserve_mark", [1.0, 1e-9], ids=["hard mark", "reserve"])
async def test_full_disk_removes_versions_and_frees_their_chunks(bucket, session, reserve_mark):
    kept, newest = await bucket.put(bytes(3000)), await bucket.put(b"x")
    await bucket.put(b"x", "g")
    await bucket.cluster.stop()
    await bucket.cluster.start(storage={"soft_mark": 1e-9, "hard_mark": 1e-9, "reserve_mark": reserve_mark})
    for method, status in (("PUT", 507), ("DELETE", 204)):
        async with session.request(method, bucket.cluster.file_url("demo/g")) as response:
            assert response.status == status
    await bucket.purge("null")
    await bucket.purge(newest)
    assert await bucket.ids() == [kept]
    await until(lambda: bucket.cluster.nodes["n1"].store.chunk_state(chunk_id_of(LARGE)) == "missing")


async def test_recount_finds_the_versions_that_survived(bucket):
    store = bucket.cluster.nodes["n1"].store
    names = {path: FileName("demo", path) for path in ("f", "stale", "rewritten", "lost version", "whole")}
    ids = {path: [await bucket.put(b"1", path)] for path in names}
    stale = store.read_record(names["stale"].key)
    for path, some in ids.items():
        some += [await bucket.delete(path), await bucket.put(b"3", path)]
    for path, head in {"f": b"", "stale": stale, "rewritten": b""}.items():
        await store.put_record(names[path].key, head)
        ids[path].pop()
    await store.put_record(names["lost version"].noncurrent(ids["lost version"].pop(0)).key, b"")
    ids["rewritten"].append(await bucket.put(b"4", "rewritten"))
    ids["f"].insert(0, "null")
    for _ in range(2):
        await bucket.run("recount")
        assert bucket.services.jobs["recount"].status.mended == 4
    for path, some in ids.items():
        assert await bucket.ids(path) == some[::-1]
        for version_id in some:
            await bucket.purge(version_id, path)
    assert await bucket.usage() == (0, 0)


async def test_export_writes_old_versions_on_request(bucket, tmp_path):
    await bucket.purge(await bucket.put(b"purged"))
    promoted, deleted = await bucket.put(b"current"), await bucket.put(b"deleted", "f/g")
    await bucket.purge(await bucket.put(b"purged"))
    marker, out = await bucket.delete("f/g"), tmp_path / "out"
    await bucket.cluster.stop()
    code, report = await export(out, bucket.cluster.path / "n1")
    assert (code, [(one["outcome"], one["name"]) for one in report]) == (
        0,
        [("exported", "demo/f"), ("skipped", "demo")],
    )
    code, report = await export(out, bucket.cluster.path / "n1", options=["--versions"])
    assert [(one["name"], one["version_id"], files_in(out).get(one.get("file"))) for one in report] == [
        ("demo/f", promoted, b"current"),
        ("demo/f/g", marker, None),
        ("demo/f", "null", LARGE),
        ("demo/f/g", deleted, b"deleted"),
    ]
    assert (code, files_in(out / "demo")) == (0, {"f": b"current"})


async def test_scan_finds_versions_that_move_to_a_node_it_has_read(make_cluster, monkeypatch):
    cluster = make_cluster(**SINGLE | {"count": 2}, cluster={"inline_limit_bytes": 0})
    await cluster.start()
    bucket, services = Bucket(cluster), cluster.nodes["n1"].services
    await services.buckets.find_or_make("demo")
    await services.versioning.set_mode("demo", VersioningMode.ENABLED)
    paths, steps = [f"f{number}" for number in range(32)], count()
    await asyncio.gather(*(bucket.put(path.encode(), path) for path in paths))

    slow, store = cluster.nodes["n2"].store, cluster.nodes["n1"].store
    scan_slowly, scan_quickly, is_read = slow.sift_records, store.sift_records, asyncio.Event()

    async def note_the_first_node(*arguments):
        page = await scan_quickly(*arguments)
        is_read.set()
        return page

    async def delete_after_the_first_node(*arguments):
        if next(steps) == 0:
            await is_read.wait()
            await asyncio.gather(*map(bucket.delete, paths))
        return await scan_slowly(*arguments)

    monkeypatch.setattr(store, "sift_records", note_the_first_node)
    monkeypatch.setattr(slow, "sift_records", delete_after_the_first_node)
    reader = UseReader(services.cluster, store, services.chunks)
    scan = ManifestScan(services.cluster, store, reader, services.collector.job)
    references, candidates = sorted(Reference(chunk_id_of(path.encode()), b"", b"", 0) for path in paths), Candidates()
    for one in references:
        candidates.add(one)
    await scan.note_uses(candidates)
    assert all(candidates.is_used(one.chunk_id) for one in references)


async def test_going_back_names_only_the_versions_that_are_lost(bucket, tmp_path):
    data = bucket.cluster.path / "n1"
    await bucket.cluster.stop()
    shutil.copytree(data / "index", tmp_path / "then/index")
    await bucket.cluster.start()
    lost, _ = await bucket.put(b"1"), await bucket.put(b"2")
    await bucket.cluster.stop()
    found = list(changes_undone(data, data, tmp_path / "then"))
    assert found == [("reverted", "demo/f"), ("lost", f"demo/f (version {lost})")]


async def test_going_back_names_groups_and_policies_as_such(bucket, tmp_path):
    data = bucket.cluster.path / "n1"
    await bucket.cluster.stop()
    shutil.copytree(data / "index", tmp_path / "then/index")
    await bucket.cluster.start()
    teams = bucket.cluster.nodes["n1"].services.teams
    await teams.make_group("staff")
    await teams.put_policy("empty", '{"Statement": []}', from_minio=True)
    await bucket.cluster.stop()
    assert [name for _, name in changes_undone(data, data, tmp_path / "then")] == ["group staff", "policy empty"]
