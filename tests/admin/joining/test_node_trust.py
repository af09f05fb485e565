"""Keys of nodes: which node may use a name, and what is left to a stolen one that has the secret."""

import asyncio
import os
import shutil

import pytest
from aiohttp import ClientSession

from dynafs.config import TimeoutSettings
from dynafs.core.files import FileName
from dynafs.core.ring.node_keys import fingerprint
from dynafs.core.wire.handshake import WIRE_VERSION, Hello
from dynafs.core.wire.identity import Identity
from dynafs.core.wire.messages.operations import SetDraining
from dynafs.core.wire.messages.records import ReadRecord
from dynafs.core.wire.messages.ring import AddStoreKey, AskIntroduction, PrepareRing, ShareKeptKeys
from dynafs.errors import PeerRefused, PeerUnreachable
from dynafs.launch.node import Node
from dynafs.local.peers.asking import ask_at
from dynafs.local.peers.credentials import Credentials
from dynafs.system import SystemClock
from tests.support.local_cluster import SECRET, LocalCluster
from tests.support.ports import free_port
from tests.support.returning_nodes import PATIENT
from tests.support.waiting import until, until_equal


async def post(session: ClientSession, url: str, **body: object) -> dict:
    async with session.post(url, json=body) as response:
        found = await response.json()
        assert response.status == 200, found
        return found


async def status(session: ClientSession, cluster: LocalCluster, node: str = "n1") -> dict:
    async with session.get(f"{cluster.url(node)}/v1/ring/status") as response:
        return await response.json()


async def start_more(cluster: LocalCluster, name: str) -> Node:
    cluster.peer_ports[name], cluster.http_ports[name] = free_port(), free_port()
    cluster.nodes[name] = Node(cluster.settings(name))
    await cluster.nodes[name].start()
    return cluster.nodes[name]


async def change_ring(session: ClientSession, cluster: LocalCluster, **change: object) -> dict:
    """Stage and commit a change; return its plan when the ring is stable again."""
    plan = await post(session, f"{cluster.url()}/v1/ring/stage", **change)
    await post(session, f"{cluster.url()}/v1/ring/commit", hash=plan["hash"])
    services = cluster.nodes["n1"].services
    await until(lambda: services.ring.epoch == plan["epoch"] + 1 and services.cluster.view.is_stable)
    return plan


async def test_ring_change_pins_the_keys_that_operators_see(make_cluster, session: ClientSession) -> None:
    """Goal: another node cannot take a member's name. Method: a node joins, then its disk, and with it its key, is
    replaced; it is refused until its new key is accepted."""
    cluster = make_cluster()
    await cluster.start()
    newcomer = await start_more(cluster, "n4")
    key_file = cluster.path / "n4/node.key"
    assert key_file.stat().st_mode & 0o777 == 0o600
    services = cluster.nodes["n1"].services
    await until(lambda: services.newcomers.waiting.get("n4") and "n4" in services.trust.fingerprints)
    await until(lambda: newcomer.pool.is_up("n1"))
    for order in (SetDraining(is_on=True), AddStoreKey("fingerprint"), ShareKeptKeys()):
        with pytest.raises(PeerRefused, match="not approved"):
            await newcomer.pool.call("n1", order, timeout_s=20)
    shown = (await status(session, cluster))["keys"]["n4"]
    plan = await change_ring(session, cluster, kind="join", node="n4")
    assert plan["keys"] == {"n4": shown}
    pinned = cluster.nodes["n1"].services.register.state.keys.pinned
    assert set(pinned) == {"n1", "n2", "n3", "n4"}
    assert fingerprint(pinned["n4"]) == shown

    await newcomer.stop()
    shutil.rmtree(cluster.path / "n4")
    cluster.nodes["n4"] = Node(cluster.settings("n4"))
    await cluster.nodes["n4"].start()
    keys = cluster.nodes["n1"].services.trust
    await until(lambda: any("dynafs ring trust n4" in problem.text for problem in keys.problems()))
    assert not cluster.nodes["n1"].pool.is_up("n4")
    (problem,) = (one for one in (await status(session, cluster))["problems"] if "ring trust n4" in one)
    assert shown in problem
    await post(session, f"{cluster.url()}/v1/ring/trust", node="n4", fingerprint=problem.rstrip("`").split()[-1])
    await until(lambda: cluster.nodes["n1"].pool.is_up("n4"))
    assert keys.problems() == []


async def test_second_node_with_a_members_name_is_no_lost_disk(make_cluster, session: ClientSession) -> None:
    """While the member itself is up, operators are not asked to accept the other key, which would shut it out."""
    # A refused key is reported for about this long after its last attempt.
    cluster = make_cluster(timeouts={"connect_s": 20.0})
    await cluster.start()
    pinned = (await status(session, cluster))["keys"]["n2"]
    await post(session, f"{cluster.url()}/v1/ring/trust", node="n2", fingerprint=pinned)

    async def problems() -> list[str]:
        return (await status(session, cluster))["problems"]

    # Nodes that have just started may report something of their own.
    await until_equal([], problems)
    hello = Hello(WIRE_VERSION, "test", "n2", "control", b"")
    double = Credentials(hello, [SECRET.encode()], SystemClock(), identity=Identity(os.urandom(32)))
    with pytest.raises(PeerUnreachable, match="presents key"):
        await ask_at(f"127.0.0.1:{cluster.peer_ports['n1']}", double, AskIntroduction(), TimeoutSettings())
    (problem,) = await problems()
    assert ("change node.name there" in problem, "ring trust" in problem) == (True, False), problem


async def test_stolen_node_is_out_though_it_has_the_secret(make_cluster, session: ClientSession) -> None:
    """It cannot read, gossip or vote, neither by its name nor by another. No new file reaches it. The others heal what
    it held."""
    cluster = make_cluster(count=4)
    await cluster.start()
    bodies = {f"f{number}": os.urandom(100_000) for number in range(6)}
    for path, body in bodies.items():
        async with session.put(cluster.file_url(f"demo/{path}?w=3"), data=body) as response:
            assert response.status == 201
    one, stolen = cluster.nodes["n1"], cluster.nodes["n4"]
    await until(lambda: set(stolen.gossip.members) == {"n1", "n2", "n3"})
    await post(session, f"{cluster.url()}/v1/ring/expel", node="n4")
    request = ReadRecord(FileName("demo", "f0").key, whole=True)
    await until(lambda: not any(stolen.pool.is_up(name) for name in ("n1", "n2", "n3")))
    for name in ("n1", "n2", "n3"):
        for message in (request, PrepareRing(99, 1, "n4 x")):
            with pytest.raises(PeerUnreachable):
                await stolen.pool.call(name, message, timeout_s=20)
        await until(lambda name=name: "n4" not in cluster.nodes[name].gossip.members)
        await until(lambda name=name: not cluster.nodes[name].pool.is_up("n4"))
    for number in range(6):
        async with session.put(cluster.file_url(f"demo/later{number}"), data=b"unseen") as response:
            assert response.status == 201
        assert stolen.store.read_record(FileName("demo", f"later{number}").key) == b""

    (cluster.path / "n4/node.key").unlink()
    cluster.peer_ports["n9"], cluster.http_ports["n9"] = free_port(), free_port()
    disguised = cluster.nodes["n9"] = Node(cluster.settings("n9"))
    await disguised.start()
    await until(lambda: disguised.pool.is_up("n1"))
    for message in (request, PrepareRing(99, 1, "n9 x")):
        with pytest.raises(PeerRefused) as caught:
            await disguised.pool.call("n1", message, timeout_s=20)
        assert caught.value.remote_code == "not_approved"
    # It may have joined while the former keys of gossip were still understood.
    await asyncio.sleep(3)
    await until(lambda: "n9" not in one.gossip.members and not {"n1", "n2", "n3"} & disguised.gossip.members.keys())

    await cluster.stop("n4")
    await change_ring(session, cluster, kind="leave", node="n4")
    for path, body in bodies.items():
        async with session.get(f"{cluster.url()}/v1/metadata/demo/{path}") as response:
            (chunk,) = (await response.json())["chunks"]
        assert chunk["copies"] == dict.fromkeys(("n1", "n2", "n3"), "present")
        async with session.get(cluster.file_url(f"demo/{path}", "n2")) as response:
            assert await response.read() == body


async def test_secret_is_replaced_while_the_cluster_serves(make_cluster, session: ClientSession) -> None:
    """Goal: no downtime. Method: each node is restarted with both secrets, then with the new one alone."""
    cluster = make_cluster(timeouts=PATIENT)
    await cluster.start()
    new = {"secret": "another secret for tests only", "secret_previous": cluster.settings("n1").cluster.secret}

    async def check(number: int) -> None:
        for name in cluster.names:
            async with session.put(cluster.file_url(f"demo/{name}", name), data=b"%d" % number) as response:
                assert response.status == 201, await response.text()

    for number, name in enumerate(cluster.names):
        await cluster.stop(name)
        await cluster.start(name, cluster=new)
        await cluster.wait_connected()
        await check(number)
    await until(lambda: all(node.services.secret_change.is_done for node in cluster.nodes.values()))
    assert any("remove secret_previous" in problem for problem in (await status(session, cluster))["problems"])
    for number, name in enumerate(cluster.names):
        await cluster.stop(name)
        await cluster.start(name, cluster={"secret": new["secret"]})
        await cluster.wait_connected()
        await check(3 + number)
    await until(lambda: all(len(node.gossip.members) == 2 for node in cluster.nodes.values()))
