"""Buckets with other quorums than the default, on four nodes of which one is dead or full."""

import pytest
from botocore.exceptions import ClientError

from tests.support.ports import free_port
from tests.support.quorum_buckets import OBJECTS, lose, make_filled, refusals, said
from tests.support.s3.servers import S3Cluster
from tests.support.waiting import until


@pytest.fixture
async def four(make_cluster, monkeypatch):
    monkeypatch.setattr("dynafs.client.requests.retries.PAUSES_S", (0.01,))
    cluster = make_cluster(count=4)
    await cluster.launch("n1", s3={"listen": f"127.0.0.1:{free_port()}"})
    await cluster.start("n2", "n3", "n4")
    return cluster


@pytest.fixture
async def s3(four, monkeypatch):
    monkeypatch.delenv("AWS_PROFILE", raising=False)
    server = S3Cluster(four, f"http://{four.nodes['n1'].settings.s3.listen}", None)
    yield await server.client(rights={"*": ("admin",)}, retries={"total_max_attempts": 1})
    server.close()


async def start_n5(cluster):
    cluster.peer_ports["n5"], cluster.http_ports["n5"] = free_port(), free_port()
    await cluster.launch("n5", cluster={"members": (), "seeds": (f"127.0.0.1:{cluster.peer_ports['n1']}",)})


async def wait_for_ring(cluster):
    await until(lambda: all("n4" not in node.services.cluster.view.nodes for node in cluster.nodes.values()))


@pytest.mark.parametrize(("options", "is_versioned"), [("--w 3", False), ("--r 1 --w 3", False), ("--w 3", True)])
async def test_a_higher_w_costs_no_reads(four, s3, options, is_versioned):
    await make_filled(four, "offsite", options)
    if is_versioned:
        await said(four, "versioning offsite on")
        assert not await refusals(four, "PUT", "offsite")
    await lose(four, "n4")
    # Failed writes leave versions and promises behind, which must not stop reads either.
    assert await refusals(four, "PUT", "offsite")
    for node in four.nodes:
        assert not await refusals(four, "GET", "offsite", node)
    for path, body in OBJECTS.items():
        assert (await s3.head_object(Bucket="offsite", Key=path))["ContentLength"] == len(body)
    assert (await s3.list_objects_v2(Bucket="offsite"))["KeyCount"] == len(OBJECTS)
    versions = (await s3.list_object_versions(Bucket="offsite"))["Versions"]
    assert {one["Key"] for one in versions} == set(OBJECTS)
    for one in versions:
        await s3.head_object(Bucket="offsite", Key=one["Key"], VersionId=one["VersionId"])
    assert "file11" in await said(four, "ls offsite")


async def test_native_refusals_name_the_bucket(four):
    await make_filled(four, "offsite", "--w 3")
    await make_filled(four, "careful", "--r 3")
    await lose(four, "n4")
    unread = [path for path, body in OBJECTS.items() if await refusals(four, "GET", "careful", objects={path: body})]
    for method, bucket in (("PUT", "offsite"), ("GET", "careful"), ("DELETE", "careful")):
        for query in ({}, {"r": "3"}):  # a query keeps a request off the fast path
            messages = await refusals(four, method, bucket, params=query)
            assert {one.partition(": ")[0] for one in messages} - {"object not found"} == {f"bucket {bucket}"}

    assert "bucket careful: the read needs 3 nodes" in await said(four, "ls careful", None)
    assert "bucket careful" in await said(four, f"stat careful/{unread[0]}", None)
    assert "bucket careful" in await said(four, f"share careful/{unread[0]}", None)
    assert "bucket offsite: " in await said(four, "rm -r offsite --yes", None)


async def test_s3_refusals_name_the_bucket(four, s3):
    await make_filled(four, "careful", "--r 3")
    await said(four, "mb other")
    await lose(four, "n4")
    deleted = await s3.delete_objects(Bucket="careful", Delete={"Objects": [{"Key": path} for path in OBJECTS]})
    assert {one["Message"].partition(": ")[0] for one in deleted["Errors"]} == {"bucket careful"}
    name = {"Bucket": "careful", "Key": deleted["Errors"][0]["Key"]}
    for request in (s3.get_object, s3.put_object, s3.delete_object, s3.get_object_tagging):
        with pytest.raises(ClientError, match=r"ServiceUnavailable.*bucket careful: "):
            await request(**name)
    with pytest.raises(ClientError, match="bucket careful: "):
        await s3.list_objects_v2(Bucket="careful")
    with pytest.raises(ClientError, match="bucket careful or other: "):
        await s3.copy_object(Bucket="other", Key="copy", CopySource=name)


@pytest.mark.parametrize(("option", "failing"), [("--w", "written"), ("--r", "read or written")])
async def test_status_names_the_bucket_and_the_quorum_that_works(four, option, failing):
    await make_filled(four, "offsite", f"{option} 3")
    await lose(four, "n4")
    for command in ("status", "ring check"):
        text = await said(four, command, 2)
        assert "reads and writes go on" not in text
        assert f"cannot be {failing} without n4" in text
        assert f"`dynafs quorum offsite {option} 2`" in text
    await said(four, f"quorum offsite {option} 2")
    for node in four.nodes:
        assert not await refusals(four, "GET", "offsite", node)
        assert not await refusals(four, "PUT", "offsite", node)
    assert "reads and writes go on" in await said(four, "status", 1)
    assert "n4" in await said(four, "quorum offsite --w 3", 2)


@pytest.mark.parametrize("change", ["leave n4", "replace n4 n5"])
async def test_a_dead_member_can_be_removed(four, change):
    buckets = {"offsite": "--w 3", "careful": "--r 3", "quick": "--r 1 --w 3"}
    for bucket, options in buckets.items():
        await make_filled(four, bucket, options)
    await lose(four, "n4")
    if "n5" in change:
        await start_n5(four)
        change += f" --address 127.0.0.1:{four.peer_ports['n5']}"
    await said(four, f"ring stage {change}")
    await said(four, "ring commit --yes")
    await wait_for_ring(four)
    for bucket in buckets:
        assert not await refusals(four, "GET", bucket)
        assert not await refusals(four, "PUT", bucket)


@pytest.mark.parametrize("options", ["--w 3", "--r 3"])
async def test_an_empty_bucket_can_be_deleted_once_the_member_is_out(four, options):
    await said(four, f"mb offsite {options}")
    await make_filled(four, "used", options)
    await lose(four, "n4")
    await said(four, "ring out n4")
    await said(four, "rb offsite")
    assert "file0" in await said(four, "rb used", 1)
    for command in ("quorum used --r 2 --w 2", "rm -r used --yes", "rb used"):
        await said(four, command)


async def test_giving_up_the_only_copy_takes_a_recovery_that_names_the_buckets(four):
    await make_filled(four, "thin", "--r 3 --w 1")
    await make_filled(four, "offsite", "--w 3")
    await lose(four, "n4")
    for command in ("ring stage leave n4", "status"):
        text = await said(four, command, 2)
        assert "`dynafs ring recover`" in text
        assert "the latest writes to bucket thin" in text
    assert "n4 may have the only copy of objects in these buckets: thin." in await said(four, "ring recover --yes")
    await wait_for_ring(four)
    assert not await refusals(four, "PUT", "thin")
    assert not await refusals(four, "GET", "offsite")


@pytest.mark.parametrize("change", ["leave n4", "replace n4 n5"])
async def test_a_bucket_that_was_made_without_a_member_does_not_block_its_removal(four, change):
    await make_filled(four, "offsite", "--w 3")
    await lose(four, "n4")
    for command in ("ring out n4", "mb thin --r 3 --w 1", "quorum thin --w 2"):
        await said(four, command)
    assert await refusals(four, "PUT", "thin")
    assert "ring recover" not in await said(four, "status", 2)
    # Where n4 is no owner, writes have succeeded, and any of the three may have the only copy.
    services = four.nodes["n1"].services
    ring = services.cluster.ring
    assert (await services.policies.in_use()).sources_by_partition(ring) == [3 - ("n4" in one) for one in ring.owners]
    if "n5" in change:
        await start_n5(four)
        change += f" --address 127.0.0.1:{four.peer_ports['n5']}"
    await said(four, f"ring stage {change}")
    await said(four, "ring commit --yes")
    await wait_for_ring(four)
    assert not await refusals(four, "GET", "offsite")
    assert not await refusals(four, "PUT", "thin")


@pytest.mark.parametrize("option", ["--available", "--keep-both"])
async def test_the_plan_warns_of_available_buckets_with_one_copy(four, option):
    await said(four, f"mb thin {option} --w 1")
    await said(four, f"mb safe {option}")
    await lose(four, "n4")
    assert "only replica of the latest writes to bucket thin" in await said(four, "ring stage leave n4")


@pytest.mark.parametrize("options", ["--w 3", "--r 3"])
async def test_a_refused_drain_names_the_bucket(four, options):
    await said(four, f"mb offsite {options}")
    assert "would stop bucket offsite" in await said(four, "node drain n4", 2)


async def test_a_full_disk_stops_only_the_uploads_that_need_it(four):
    await make_filled(four, "offsite", "--w 3")
    await lose(four, "n4")
    await four.start("n4", storage={"soft_mark": 1e-9, "hard_mark": 1e-9})
    status = await said(four, "status", 2)
    assert "uploads to bucket offsite (r=2, w=3) fail while the disk of n4 is full" in status
    assert "`dynafs quorum offsite --w 2`" in status
    assert {one.partition(": ")[0] for one in await refusals(four, "PUT", "offsite")} == {"bucket offsite"}
    assert not await refusals(four, "GET", "offsite")
    await said(four, "quorum offsite --w 2")
    assert not await refusals(four, "PUT", "offsite")
