"""The check of a rolling restart foresees that the cluster cannot do without a node."""

import pytest

from tests.support.lost_nodes import run, wait_for
from tests.support.processes import PatientCluster

CHECK = "cluster restart --rolling --check"


@pytest.fixture
async def nodes(tmp_path, count):
    made = PatientCluster(tmp_path / "cluster", count)
    try:
        await made.start()
        await wait_for(made, "ring check", f"all {count} nodes are up and agree")
        yield made
    finally:
        await made.stop()


@pytest.mark.parametrize("count", [2])
async def test_two_nodes_need_each_other(nodes):
    said = await run(nodes, CHECK, code=2)
    assert "too few replicas available" in said
    assert "restart the nodes yourself" in said


@pytest.mark.parametrize("count", [3])
async def test_strict_bucket_is_named_but_an_interrupted_restart_can_be_repeated(nodes):
    await run(nodes, "node drain n1 --for-restart")
    await run(nodes, CHECK)
    await run(nodes, "node resume n1")
    await run(nodes, "mb strict --w 3")
    assert "would stop bucket strict" in await run(nodes, CHECK, code=2)
