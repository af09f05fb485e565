"""A restart that would stop requests is refused unless it is forced, and the check of a rolling one foresees that."""

import json

import pytest

from tests.support.lost_nodes import request, run, wait_for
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


async def starts(nodes):
    return {one["node"]: one["started_unix_ms"] for one in json.loads(await run(nodes, "ring status --json"))["nodes"]}


@pytest.mark.parametrize("count", [3])
async def test_node_restarts_only_by_force_while_another_is_down(nodes):
    assert "n2 is back" in await run(nodes, "node restart n2 --yes")
    await nodes.kill("n3")
    before = await starts(nodes)
    status, body = await request(nodes, "n1", "/v1/nodes/n2/restart", "POST")
    assert (status, b"n3 is down" in body, b"force=true" in body) == (409, True, True)
    assert "n3 is down" in await run(nodes, "node restart n2 --yes", code=2)
    assert "n9 is not a member" in await run(nodes, "node restart n9 --yes --force", code=2)
    assert (await request(nodes, "n1", "/v1/files/demo/f", "PUT", data=b"x"))[0] == 201
    assert await starts(nodes) == before
    assert "requests will fail" in await run(nodes, "node restart n2 --yes --force")
    assert (await starts(nodes))["n2"] != before["n2"]


@pytest.mark.parametrize("count", [1])
async def test_only_node_restarts_by_force_or_after_the_question_of_the_command(nodes):
    status, body = await request(nodes, "n1", "/v1/nodes/n1/restart", "POST")
    assert (status, b"no node is left" in body) == (409, True)
    assert "requests will fail" in await run(nodes, "cluster restart --rolling", code=1, text="n\n")
    assert "n1 is back" in await run(nodes, "cluster restart --rolling --yes")


async def test_only_node_needs_no_force_while_it_can_go_back_to_the_last_release(tmp_path):
    nodes = PatientCluster(tmp_path / "cluster", 1)
    nodes.postpone_upgrade()
    try:
        await nodes.start()
        assert (await request(nodes, "n1", "/v1/nodes/n1/restart", "POST"))[0] == 202
    finally:
        await nodes.stop()


@pytest.mark.parametrize("count", [2])
async def test_two_nodes_need_each_other(nodes):
    said = await run(nodes, CHECK, code=2)
    assert "too few replicas available" in said
    assert "force the restart (--force)" in said
    before = await starts(nodes)
    assert "requests will fail" in await run(nodes, "cluster restart --rolling --force --yes")
    assert all(started != before[node] for node, started in (await starts(nodes)).items())


@pytest.mark.parametrize("count", [3])
async def test_strict_bucket_is_named_but_an_interrupted_restart_can_be_repeated(nodes):
    await run(nodes, "node drain n1 --for-restart")
    await run(nodes, CHECK)
    await run(nodes, "node resume n1")
    await run(nodes, "mb strict --w 3")
    assert "would stop bucket strict" in await run(nodes, CHECK, code=2)
