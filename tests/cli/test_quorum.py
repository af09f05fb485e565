"""Showing and changing R and W: `mb`, `quorum` and `apply`."""

import pytest

from tests.support.cli.in_process import dynafs
from tests.support.local_cluster import shares_cluster
from tests.support.lost_nodes import request
from tests.support.quorum_buckets import lose, make_filled, refusals, said


@shares_cluster
@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("", "1 for reads, 1 for writes"),
        ("--w 3", "1 for reads, 0 for writes"),
        ("--r 1 --w 3", "a read needs 2 failed nodes tolerated with 3 replicas: 1 for reads, 0 for writes"),
        ("--r 3", "0 for reads, 0 for writes"),
        ("--r 3 --w 1", "lost with a single node while this bucket exists, no dead node is rebuilt automatically"),
        ("--available --r 1 --w 3", "2 for reads, 0 for writes each node beyond"),
        ("--available --w 1", "1 for writes each node beyond"),
    ],
)
async def test_mb_and_quorum_say_what_survives(cluster, own_bucket, options, expected):
    assert expected in await said(cluster, f"mb {own_bucket} {options}")
    assert expected in await said(cluster, f"quorum {own_bucket}")


@shares_cluster
async def test_quorums_that_are_too_small_name_the_bucket_that_allows_them(cluster, own_bucket):
    assert "`dynafs mb --available`" in await said(cluster, f"mb {own_bucket} --r 1 --w 1", None)
    await said(cluster, f"mb {own_bucket}")
    for w, is_named in ((1, True), (4, False)):
        _, body = await request(cluster, "n1", f"/v1/files/{own_bucket}/a?w={w}", "PUT", data=b"a")
        assert (b"`dynafs mb --available`" in body) == is_named


async def test_a_single_replica_is_lost_with_its_disk(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    await request(cluster, "n1", "/v1/files/demo/a", "PUT", data=b"a")
    for command in ("explain demo/a", "census"):
        assert "object is lost if its disk fails" in await said(cluster, command)
    assert "losing one disk would lose data." in await said(cluster, "status")


@shares_cluster
async def test_a_refused_change_says_why_and_changes_nothing(cluster, own_bucket):
    await said(cluster, f"mb {own_bucket}")
    for options, reason in (
        ("--w 1", "do not overlap"),
        ("--r 3 --w 1", "has been read with r=2"),
        ("--w 4", "use 1 to 3"),
        ("--r 0", "r: "),
    ):
        assert reason in await said(cluster, f"quorum {own_bucket} {options}", None)
    assert "R = 2 and W = 2" in await said(cluster, f"quorum {own_bucket}")
    assert "bucket not found" in await said(cluster, "quorum mistyped --w 3", None)


@shares_cluster
async def test_w_can_go_to_1_where_reads_always_asked_all_but_r_stays_then(cluster, own_bucket):
    await make_filled(cluster, own_bucket, "--r 3 --w 2")
    assert "R = 3 and W = 1" in await said(cluster, f"quorum {own_bucket} --w 1")
    assert not await refusals(cluster, "GET", own_bucket, "n2")
    assert "can never be lowered" in await said(cluster, f"quorum {own_bucket} --w 2")
    assert "written with w=1" in await said(cluster, f"quorum {own_bucket} --r 2", 1)


async def test_quorums_from_before_more_replicas_do_not_limit_a_change(make_cluster):
    cluster = make_cluster(n=1, r=1, w=1)
    await cluster.start()
    await make_filled(cluster, "early", "")
    await said(cluster, "ring stage copies 3")
    await said(cluster, "ring commit --yes")
    await said(cluster, "ring transfers --wait")
    text = await said(cluster, "quorum early --w 3")
    assert "R = 2 and W = 3" in text
    assert "W = 1" not in text
    await lose(cluster, "n3")
    assert not await refusals(cluster, "GET", "early", "n2")
    assert await refusals(cluster, "PUT", "early", "n2")


async def test_apply_changes_only_the_quorums_that_it_names(cluster, tmp_path):
    async def apply(text, options="", code=0):
        (tmp_path / "spec.toml").write_text(text)
        return await said(cluster, f"apply -f {tmp_path / 'spec.toml'} {options}", code)

    await apply("[buckets.offsite]")
    both = "[buckets.offsite]\nr = 1\nw = 3"
    assert "buckets.offsite.w" in await apply(both, "--dry-run", None)
    assert "do not overlap" in await apply("[buckets.first]\n[buckets.offsite]\nw = 1", code=None)
    assert "first" not in await said(cluster, "ls")
    assert "R = 2 and W = 2" in await said(cluster, "quorum offsite")
    await apply(both)
    await apply("[buckets.offsite]", "--prune --yes")
    await apply("[buckets.offsite]\nr = 3\nw = 3\nfor_copies = 5", code=None)
    assert "R = 1 and W = 3" in await said(cluster, "quorum offsite", node="n2")
    _, exported, _ = await dynafs("export", url=cluster.url())
    await said(cluster, "quorum offsite --r 2 --w 2")
    await apply(exported)
    await lose(cluster, "n3")
    await apply(exported)
    assert "R = 1 and W = 3" in await said(cluster, "quorum offsite")
    await apply("[buckets.offsite]\nr = 2\nw = 2")
    assert not await refusals(cluster, "PUT", "offsite", "n2")
