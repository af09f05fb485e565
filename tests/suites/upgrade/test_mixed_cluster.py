"""Nodes of the last release beside nodes of this checkout, as during a rolling upgrade."""

import asyncio
import os
from contextlib import asynccontextmanager
from datetime import date

import pytest

from dynafs import __version__
from dynafs.api.files import FilePage
from dynafs.cli.operating.census import take_census
from dynafs.client import DynafsClient, FileToDelete
from dynafs.client.requests.pages import pages
from dynafs.cluster.jobs.tasks import gather_bounded
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from dynafs.core.files.policy import MIB
from dynafs.errors import ServerRefused
from tests.support.lost_nodes import add_nodes, change_ring, request, run, wait_for
from tests.support.processes import PatientCluster
from tests.support.quorum_buckets import OBJECTS, make_filled, refusals, said
from tests.support.releases import RELEASES, release
from tests.support.s3.servers import S3Client
from tests.support.stored_files import read_back, store
from tests.support.waiting import first, until

NEW, OLD = "n1", "n2"


@asynccontextmanager
async def mixed(tmp_path, count=3, **options):
    """Yield connected nodes, of which those with even numbers run the last release."""
    nodes = PatientCluster(tmp_path / "cluster", count, **options)
    try:
        await nodes.launch(*nodes.names[1::2], source=release(RELEASES[-1], tmp_path))
        await nodes.launch(*nodes.names[::2])
        await nodes.wait_ready()
        await until_connected(nodes)
        yield nodes
    finally:
        await nodes.stop()


async def until_connected(nodes):
    for name in nodes.names:
        await wait_for(nodes, "ring check", f"all {len(nodes.names)} nodes are up and agree", name)


def client_of(nodes, name):
    return DynafsClient(nodes.url(name), is_ring_aware=False)


async def test_no_link_is_stored_while_a_node_would_read_it_as_a_key(tmp_path):
    async with mixed(tmp_path, 2) as nodes, client_of(nodes, NEW) as new, client_of(nodes, OLD) as old:
        await new.put("photos", "trip/a", b"a")
        keys = await old.keys()
        with pytest.raises(ServerRefused, match=f"upgrade {OLD} first"):
            await new.create_link("photos", "trip/")
        assert (await new.links(), await old.keys()) == ([], keys)


async def test_nodes_are_upgraded_one_by_one_and_taken_back(tmp_path):
    old, nodes = release(RELEASES[-1], tmp_path), PatientCluster(tmp_path / "cluster")
    nodes.postpone_upgrade()
    try:
        await nodes.start(source=old)
        await until_connected(nodes)
        files = await store(nodes, {"first": os.urandom(200_000)})
        for way, code in (("up", {}), ("back", {"source": old})):
            for name in nodes.names:
                await nodes.stop(name)
                await nodes.start(name, **code)
                await until_connected(nodes)
                files |= await store(nodes, {f"{way}/{name}": os.urandom(200_000), f"{way}/small-{name}": b"small"})
                if name == "n1":
                    # Each release must take the ring states of the other for descendants of its own.
                    await change_ring(nodes, f"zone n1 {way}", at="n3")
                for node in nodes.names:
                    await read_back(nodes, files, node)
            await wait_for(nodes, "status", "^healthy")
            if way == "up":
                await wait_for(nodes, "status", "Upgrade: postponed until node.postpone_upgrade is removed from n1;")
    finally:
        await nodes.stop()
    logs = "".join(nodes.log(name).read_text() for name in nodes.names)
    assert [event for event in ("ring.merged", "ring.split", "node.rolled_back") if event in logs] == []


async def test_deletes_expiry_and_removal_of_versions(tmp_path):
    async def paths():
        return [file.path async for file in client.list(bucket)]

    async def have_expired():
        return await paths() == ["kept"]

    async with mixed(tmp_path) as nodes:
        for name, bucket in ((OLD, "by-old"), (NEW, "by-new")):
            async with client_of(nodes, name) as client:
                expiring = sorted(f"old/{number}" for number in range(20))
                for path in ("a", "b", "kept", *expiring):
                    await client.put(bucket, path, b"contents", w=3)
                results = await client.delete_many(
                    bucket, ["a", "b", "a", FileToDelete("kept", if_match="0"), ""], allow_errors=True
                )
                assert [one.status for one in results] == [204, 204, 404, 412, 400]
                assert await paths() == ["kept", *expiring]

                rule = LifecycleRule(id="old", prefix="old/", expire_on=date(2020, 1, 1))
                await client.set_lifecycle(bucket, Lifecycle((rule,)))
                await run(nodes, f"lifecycle {bucket} --now", name)
                for node in nodes.names:
                    await client.act_on_job("lifecycle", "start", node=node)
                await until(have_expired)

                await client.set_versioning(bucket, "enabled")
                stored = [await client.put(bucket, path, b"contents") for path in "aaaabb"]
                results = await client.delete_many(bucket, [FileToDelete(one.path, one.version_id) for one in stored])
                assert [one.status for one in results] == [204] * 6
                assert [one.path async for one in client.list_versions(bucket)] == ["kept"]


async def test_listings_reports_and_traces_cover_all_nodes_and_an_old_one_can_leave(tmp_path):
    paths, states = [f"{number:03}" for number in range(150)], {}
    async with mixed(tmp_path, 5) as nodes:
        async with client_of(nodes, NEW) as client:
            await client.make_bucket("demo")
            await gather_bounded((client.put("demo", path, b"x") for path in paths), 8)
            await client.delete_many("demo", paths[::5])
        del paths[::5]
        followed = dict.fromkeys(nodes.names, "followed")
        for name in (OLD, NEW):
            async with client_of(nodes, name) as client:
                listed = pages(client, "/v1/files/demo", {"limit": "50"}, FilePage)
                assert [file.path async for page in listed for file in page.files] == paths
                report = await take_census(client, lambda _: None)
                assert (sum(report.files.values()), report.deleted) == (120, 30)
                states.clear()
                async with client.trace() as updates:
                    await first(updates, lambda update: states.update(update.nodes) or states == followed)
            await wait_for(nodes, "status", f"Release: \\S+ on n2, n4 {__version__} on n1, n3, n5", name)
            for line in ("logs", "config show"):
                await run(nodes, line, name)

        await wait_for(nodes, "status", f"Upgrade: not finished until {__version__} runs on n2.* n4;", NEW)
        await change_ring(nodes, "leave n4")
        assert str(nodes.data("n4")) in await run(nodes, "ring transfers --wait")
        await nodes.stop("n4")
        await read_back(nodes, dict.fromkeys(paths, b"x"))


async def test_each_release_completes_an_upload_with_a_part_that_the_other_has_copied(tmp_path):
    async with mixed(tmp_path, 2, has_s3=True) as nodes:
        async with client_of(nodes, NEW) as client:
            await client.put("demo", "source", b"contents")
            made = await client.make_key("s3", grants={"demo": ("admin",)})
        new, old = (S3Client(nodes.s3_url(name), made.key.id, made.secret) for name in (NEW, OLD))
        for path, beginner, finisher in (("a", new, old), ("b", old, new)):
            copy = {"Bucket": "demo", "Key": path}
            begun = await beginner.create_multipart_upload(**copy, ChecksumAlgorithm="SHA256")
            upload = {**copy, "UploadId": begun["UploadId"]}
            copied = await beginner.upload_part_copy(**upload, PartNumber=1, CopySource="demo/source")
            part = {"PartNumber": 1, "ETag": copied["CopyPartResult"]["ETag"]}
            await finisher.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
            assert (await beginner.get_object(**copy))["Body"] == b"contents"
        for s3 in (old, new):
            await s3.close()


async def test_upload_that_both_releases_complete_at_once_becomes_one_version(tmp_path):
    """The last release goes by the completion's key alone, and would overlook the other node's attempt."""
    async with mixed(tmp_path, 2, has_s3=True) as nodes:
        async with client_of(nodes, NEW) as client:
            made = await client.make_key("s3", grants={"*": ("admin",)})
        both = new, old = [S3Client(nodes.s3_url(name), made.key.id, made.secret) for name in (NEW, OLD)]
        await new.create_bucket(Bucket="demo")
        await new.put_bucket_versioning(Bucket="demo", VersioningConfiguration={"Status": "Enabled"})
        paths = [f"file{number}" for number in range(8)]
        for path in paths:
            upload = {"Bucket": "demo", "Key": path}
            upload["UploadId"] = (await new.create_multipart_upload(**upload))["UploadId"]
            parts = [{"PartNumber": 1, "ETag": (await new.upload_part(**upload, PartNumber=1, Body=b"x"))["ETag"]}]
            completions = [s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts}) for s3 in both]
            assert any(isinstance(one, dict) for one in await asyncio.gather(*completions, return_exceptions=True))
        assert [one["Key"] for one in (await old.list_object_versions(Bucket="demo"))["Versions"]] == paths
        for s3 in both:
            await s3.close()


async def test_quorums_of_a_bucket_hold_and_can_be_changed(tmp_path):
    buckets = {"offsite": "--w 3", "quick": "--r 1 --w 3"}
    async with mixed(tmp_path) as nodes:
        for bucket, options in buckets.items():
            await make_filled(nodes, bucket, options)
        for writer, reader in ((OLD, NEW), (NEW, OLD)):
            latest = dict.fromkeys(OBJECTS, f"{writer} to {reader}".encode())
            for bucket in buckets:
                assert not await refusals(nodes, "PUT", bucket, writer, latest)
                assert not await refusals(nodes, "GET", bucket, reader, latest)
        await nodes.kill("n3")
        for bucket in buckets:
            assert not await refusals(nodes, "GET", bucket, NEW, latest)
        await said(nodes, "quorum offsite --w 2", node=NEW)
        assert not await refusals(nodes, "PUT", "offsite", OLD)


async def test_large_bodies_cross_sealed_connections(tmp_path):
    async with mixed(tmp_path, 2, peers={"seal": '"always"'}) as nodes:
        for writer, reader in ((NEW, OLD), (OLD, NEW)):
            # Enough for the send window to grow to the size that allows large records.
            body = os.urandom(24 * MIB + 1)
            async with client_of(nodes, writer) as client:
                await client.put("demo", writer, body, w=2)
            await read_back(nodes, {writer: body}, reader)


async def test_old_node_that_drives_a_join_does_not_end_it_without_the_dead_joiner(tmp_path):
    nodes = PatientCluster(tmp_path / "cluster", healing={"out_after_s": 2.0, "rebuild_after_s": 2.0})
    try:
        await nodes.launch("n1", source=release(RELEASES[-1], tmp_path))
        await nodes.launch("n2", "n3")
        await nodes.wait_ready()
        await add_nodes(nodes, "n4")
        await run(nodes, "ring healing on", "n2")
        await request(nodes, "n4", "/v1/jobs/ring/pause", "POST")
        await run(nodes, "ring stage join n4")
        await run(nodes, "ring commit --yes")
        await nodes.kill("n4")
        assert "the last change was cancelled" in await run(nodes, "ring transfers --wait --keep-disks", "n2")
    finally:
        await nodes.stop()
