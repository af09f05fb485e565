"""What the commands that change the ring tell an operator."""

import json
import os

import pytest

from dynafs.background.rebalance.policy_survey import PolicySurvey
from dynafs.client import DynafsClient
from dynafs.errors import ReadQuorumLost
from tests.support.lost_nodes import run

MAY_BE_MADE = "the change may have been made: look at `dynafs ring status`"


async def test_a_commit_that_was_decided_is_no_error(cluster, monkeypatch) -> None:
    await run(cluster, "ring stage zone n1 attic")
    in_use = PolicySurvey.in_use

    async def overloaded(self):
        if not cluster.nodes["n1"].services.cluster.view.is_stable:
            raise ReadQuorumLost(2, [], {"n2": "peer_timeout", "n3": "peer_timeout"})
        return await in_use(self)

    monkeypatch.setattr(PolicySurvey, "in_use", overloaded)
    assert "from epoch 1 to 2" in await run(cluster, "ring commit --yes")


async def test_an_undecided_change_says_that_it_may_take_effect(cluster) -> None:
    assert MAY_BE_MADE not in await run(cluster, "ring stage leave nobody", code=1)
    await run(cluster, "ring stage zone n1 attic")
    await cluster.stop("n2", "n3")
    assert MAY_BE_MADE in await run(cluster, "ring clear", code=1)


async def test_the_estimate_counts_the_data_of_all_nodes(make_cluster) -> None:
    cluster = make_cluster(n=1, r=1, w=1)
    await cluster.start()
    body = os.urandom(1 << 20)
    async with DynafsClient(cluster.url()) as client:
        await client.put("files", "one chunk", body)
    await run(cluster, "ring stage copies 3")
    for name in cluster.names:
        plan = json.loads(await run(cluster, "ring plan --json", name))
        assert plan["moves_bytes"] == pytest.approx(2 * len(body), rel=0.2)
