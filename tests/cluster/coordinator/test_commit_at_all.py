"""Writes that every owner has to store, while one of the owners is out."""

import pytest

from dynafs.core.causality import Stamp
from dynafs.core.wire.messages.records import PrepareRecord
from dynafs.errors import QuorumError
from tests.support.lost_nodes import run


@pytest.fixture
async def n1(cluster):
    await run(cluster, "mb demo")
    await cluster.stop("n3")
    await run(cluster, "ring out n3")
    return cluster.nodes["n1"].services


async def change_with(n1, monkeypatch, after_decision):
    async def decide(key, *rest):
        return await after_decision(key, await commit_if(key, *rest))

    commit_if = n1.committer.commit_if
    monkeypatch.setattr(n1.committer, "commit_if", decide)
    return await n1.bucket_settings.update("demo", lambda _: {"note": "new"}, at_all_owners=True)


async def test_a_change_that_begins_next_does_not_fail_the_write(n1, monkeypatch):
    async def promise_later(key, receipt):
        later = Stamp(receipt.version.stamp.time + 1, "other")
        await n1.cluster.call("n2", PrepareRecord(key, later, n1.cluster.view.version))
        return receipt

    assert (await change_with(n1, monkeypatch, promise_later))["note"] == "new"


async def test_an_owner_that_is_out_does_not_stand_in_for_another(cluster, n1, monkeypatch):
    async def hear_from_n3(_key, receipt):
        await cluster.stop("n2")
        return receipt._replace(stored_on=["n1", "n3"])

    with pytest.raises(QuorumError, match="n2"):
        await change_with(n1, monkeypatch, hear_from_n3)
