"""A node remembers that it must keep the losing versions of merges."""

import pytest

pytestmark = pytest.mark.everyday


@pytest.mark.parametrize("is_expected", [False, True])
async def test_merges_look_for_forks_after_a_restart_only_if_some_are_expected(make_cluster, is_expected):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    await cluster.nodes["n1"].services.forked_heads.expect(is_on=is_expected)
    await cluster.stop()
    await cluster.start()
    assert cluster.nodes["n1"].services.forked_heads.is_wary is is_expected
