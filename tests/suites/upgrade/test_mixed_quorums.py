"""Buckets with W = 3 beside nodes of 0.6.0, whose reads ask only R owners."""

from tests.support.processes import PatientCluster
from tests.support.quorum_buckets import OBJECTS, make_filled, refusals, said
from tests.support.releases import release
from tests.support.waiting import until


async def test_reads_stay_correct_and_a_change_waits_for_the_last_upgrade(tmp_path):
    nodes = PatientCluster(tmp_path / "cluster", 3)
    buckets = {"offsite": "--w 3", "quick": "--r 1 --w 3"}

    async def is_whole():
        return not any([await refusals(nodes, "PUT", "offsite", node, latest) for node in nodes.names])

    try:
        await nodes.launch("n1", "n2", source=release("18197327", tmp_path))
        await nodes.launch("n3")
        await nodes.wait_ready()
        for bucket, options in buckets.items():
            await make_filled(nodes, bucket, options)
        assert "R = 2 and W = 3" in await said(nodes, "quorum offsite")
        assert "upgrade" in await said(nodes, "quorum offsite --w 2", 1)
        for old in ("n1", "n2"):
            assert f"upgrade {old}" in await said(nodes, "quorum offsite --w 2", 2, "n3")
            assert "0 for reads" in await said(nodes, "quorum offsite", node="n3")
            for writer, reader in ((old, "n3"), ("n3", old)):
                latest = dict.fromkeys(OBJECTS, f"{writer} to {reader}".encode())
                for bucket in buckets:
                    assert not await refusals(nodes, "PUT", bucket, writer, latest)
                    assert not await refusals(nodes, "GET", bucket, reader, latest)
            await nodes.kill(old)
            await nodes.start(old)
            await until(is_whole)
        await nodes.kill("n1")
        for bucket in buckets:
            assert not await refusals(nodes, "GET", bucket, "n3", latest)
        await said(nodes, "quorum offsite --w 2", node="n3")
        assert not await refusals(nodes, "PUT", "offsite", "n2")
    finally:
        await nodes.stop()
