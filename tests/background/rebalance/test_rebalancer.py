"""Ring changes between real nodes, and requests for changes that are rejected."""

import asyncio
import os

from aiohttp import ClientSession

from dynafs.core.files.name import FileName
from dynafs.core.ring import file_hash
from dynafs.core.ring.view import RingView
from dynafs.launch.node import Node
from tests.support.local_cluster import LocalCluster
from tests.support.operating.ring_requests import commit, post, wait_over
from tests.support.ports import free_port
from tests.support.returning_nodes import launch_prepared
from tests.support.waiting import until, until_equal

FILES = 24


async def grow(cluster: LocalCluster) -> Node:
    """Start a node that is not a member."""
    cluster.peer_ports["n4"], cluster.http_ports["n4"] = free_port(), free_port()
    cluster.nodes["n4"] = Node(cluster.settings("n4"))
    await cluster.nodes["n4"].start()
    return cluster.nodes["n4"]


async def test_node_joins_and_another_leaves_while_files_are_read_and_written(
    make_cluster, session: ClientSession, monkeypatch
) -> None:
    """No client request fails. The new node gets its share of the data, and the leaving one keeps nothing."""
    monkeypatch.setattr("dynafs.background.rebalance.rebalancer.MOVING_INTERVAL_S", 0.1)
    healing = {"collection_interval_s": 0.3, "collection_grace_s": 1.0}
    cluster = make_cluster(cluster={"partitions": 16}, healing=healing)
    await cluster.start()
    bodies = {f"f{number}": os.urandom(70_000 if number % 3 else 300) for number in range(FILES)}
    for path, body in bodies.items():
        async with session.put(cluster.file_url(f"demo/{path}"), data=body) as response:
            assert response.status == 201
    node = await grow(cluster)
    await until_equal(["n4"], lambda: list(cluster.nodes["n1"].services.newcomers.waiting))
    await until(lambda: node.services.readiness() == "ready")
    is_over = asyncio.Event()

    async def work() -> int:
        count = 0
        while not is_over.is_set():
            path = f"f{count % FILES}"
            bodies[path] = os.urandom(len(bodies[path]))
            async with session.put(cluster.file_url(f"demo/{path}", f"n{1 + count % 4}"), data=bodies[path]) as put:
                assert put.status == 201, await put.text()
            async with session.get(cluster.file_url(f"demo/{path}", f"n{1 + (count + 1) % 4}")) as got:
                assert (got.status, await got.read() == bodies[path]) == (200, True)
            count += 1
        return count

    task = asyncio.create_task(work())
    address = f"127.0.0.1:{cluster.peer_ports['n4']}"
    await commit(session, cluster.url(), kind="join", node="n4", address=address)
    await wait_over(session, cluster, 2)
    await commit(session, cluster.url("n4"), kind="leave", node="n1")
    await wait_over(session, cluster, 3)
    is_over.set()
    assert await task > 0
    assert node.store.segment_sizes()
    async with asyncio.timeout(60):
        while (
            await cluster.nodes["n1"].store.scan_chunks(b"", 1)
            or (await cluster.nodes["n1"].store.scan_records(b"", 1)).rows
        ):
            await asyncio.sleep(0.1)
    await cluster.stop("n1")
    for path, body in bodies.items():
        async with session.get(cluster.file_url(f"demo/{path}", "n4")) as response:
            assert (response.status, await response.read() == body) == (200, True)
    await cluster.stop("n4")
    cluster.nodes["n4"] = Node(cluster.settings("n4"))
    await cluster.nodes["n4"].start()
    assert cluster.nodes["n4"].services.ring.epoch == 3


async def test_impossible_changes_are_rejected(cluster, session: ClientSession) -> None:
    """Nothing staged, another plan, a new node without an address, no change to cancel."""
    url = f"{cluster.url()}/v1/ring"
    status, reply = await post(session, f"{url}/commit", hash="0" * 16)
    assert (status, "dynafs ring stage" in reply["error"]["message"]) == (409, True)
    for body, problem in (({}, "hash"), ({"hash": 1}, "hash"), ({"hash": "", "hurry": True}, "hurry")):
        status, reply = await post(session, f"{url}/commit", **body)
        assert (status, problem in reply["error"]["message"]) == (400, True)
    status, reply = await post(session, f"{url}/stage", kind="join", node="n9")
    assert (status, "--address" in reply["error"]["message"]) == (409, True)
    status, reply = await post(session, f"{url}/stage", kind="join", node="n9", address="nowhere")
    assert (status, "HOST:PORT" in reply["error"]["message"]) == (400, True)
    status, plan = await post(session, f"{url}/stage", kind="weight", node="n1", weight=2)
    assert status == 200
    status, reply = await post(session, f"{url}/commit", hash="0" * 16)
    assert (status, reply["error"]["code"], plan["hash"] in reply["error"]["message"]) == (409, "plan_outdated", True)
    status, reply = await post(session, f"{url}/cancel")
    assert (status, "no ring change is under way" in reply["error"]["message"]) == (409, True)
    async with session.get(f"{url}/commit") as response:
        assert (response.status, response.headers["Allow"]) == (405, "POST, OPTIONS")


async def test_gateway_with_an_old_ring_uses_the_current_owner(make_cluster, session: ClientSession) -> None:
    """A write sent to a former owner is neither lost nor rejected: the current owner gets it."""
    cluster = make_cluster(n=1, r=1, w=1)
    await cluster.start()
    services = cluster.nodes["n2"].services
    paths = [f"f{number}" for number in range(64)]
    path = next(one for one in paths if services.cluster.owners(file_hash(FileName("demo", one).key)) == ("n1",))
    async with session.put(cluster.file_url("demo/first", "n2"), data=b"the bucket is known now") as response:
        assert response.status == 201
    before = services.consensus.state
    await commit(session, cluster.url(), kind="leave", node="n1")
    await wait_over(session, cluster, 2)
    services.register.view = RingView(before)
    async with session.put(cluster.file_url(f"demo/{path}", "n2"), data=b"contents") as response:
        assert response.status == 201, await response.text()
    assert services.cluster.view.version > before.version
    async with session.get(cluster.file_url(f"demo/{path}", "n3")) as response:
        assert await response.read() == b"contents"


async def test_former_member_cannot_bring_deleted_files_back(make_cluster, session: ClientSession) -> None:
    """It may join again once it has sent its old records to their owners, which refuse those of deleted files."""
    cluster = make_cluster(count=4, healing={"tombstone_grace_s": 0.1, "walk_interval_s": 0.5})
    await cluster.start()
    for number in range(FILES):
        async with session.put(cluster.file_url(f"demo/f{number}"), data=b"old") as response:
            assert response.status == 201
    former = cluster.nodes["n4"]
    await former.stop()
    await commit(session, cluster.url(), kind="leave", node="n4")
    del cluster.nodes["n4"]
    await wait_over(session, cluster, 2)
    for number in range(FILES - 1):
        async with session.delete(cluster.file_url(f"demo/f{number}")) as response:
            assert response.status == 204
    store = cluster.nodes["n1"].store
    await until(lambda: not any(store.read_record(FileName("demo", f"f{number}").key) for number in range(FILES - 1)))

    # Otherwise the walk may hand the records over before the first commit.
    await launch_prepared(cluster, "n4", lambda services: services.jobs["walk"].pause())
    walk = f"{cluster.url('n4')}/v1/jobs/walk"
    status, plan = await post(session, f"{cluster.url()}/v1/ring/stage", kind="join", node="n4")
    assert status == 200, plan
    refusals = 0
    async with asyncio.timeout(60):
        while (reply := await post(session, f"{cluster.url()}/v1/ring/commit", hash=plan["hash"]))[0] != 200:
            assert reply[1]["error"]["code"] == "newcomer_holds_records", reply
            refusals += 1
            await post(session, f"{walk}/resume")
            await asyncio.sleep(0.1)
    assert refusals
    await wait_over(session, cluster, 3)
    for name in cluster.nodes:
        async with session.get(f"{cluster.url(name)}/v1/files/demo") as response:
            assert [one["path"] for one in (await response.json())["files"]] == [f"f{FILES - 1}"]
