"""Discovery: a node joins its cluster through one seed and gossip, also after its address has changed."""

import asyncio
import shutil

import msgspec
import pytest
from aiohttp import ClientSession

from dynafs.cluster.membership.discovery import checked_introduction
from dynafs.cluster.membership.gossip import Gossip, GossipObserver, NodeInfo
from dynafs.config import TimeoutSettings
from dynafs.core.ring.transition import RingState
from dynafs.core.wire.handshake import WIRE_VERSION, Hello
from dynafs.core.wire.messages.message import Stored
from dynafs.core.wire.messages.ring import AskIntroduction, Introduction
from dynafs.errors import GossipFailed, PeerError, PeerUnreachable, RemoteProtocolError
from dynafs.local.peers.asking import ask_at
from dynafs.local.peers.credentials import Credentials
from dynafs.local.ports import Answer
from dynafs.system import SystemClock
from tests.support.local_cluster import SECRET, LocalCluster
from tests.support.lost_nodes import change_ring, run, wait_for
from tests.support.operating.new_nodes import newcomer
from tests.support.ports import free_port
from tests.support.waiting import until


async def join(session: ClientSession, cluster: LocalCluster, name: str) -> None:
    async with session.post(f"{cluster.url()}/v1/ring/stage", json={"kind": "join", "node": name}) as response:
        plan = await response.json()
        assert response.status == 200, plan
    async with session.post(f"{cluster.url()}/v1/ring/commit", json={"hash": plan["hash"]}) as response:
        assert response.status == 200, await response.text()
    await until(lambda: all(node.services.ring.epoch == 2 for node in cluster.nodes.values()))
    await until(lambda: all(node.services.cluster.view.is_stable for node in cluster.nodes.values()))


async def test_secret_address_and_one_seed_are_enough(cluster: LocalCluster, session: ClientSession) -> None:
    """A new node becomes visible to all members, can be staged by name alone, and may return at another address."""
    node = newcomer(cluster, "n4", seed="n2")
    await node.start()
    assert (node.settings.cluster.n, node.settings.cluster.w, node.settings.cluster.partitions) == (3, 2, 64)
    address = f"127.0.0.1:{cluster.peer_ports['n4']}"
    for name in ("n1", "n2", "n3"):
        await until(lambda name=name: cluster.nodes[name].services.newcomers.waiting == {"n4": address})
    for number in range(12):
        async with session.put(cluster.file_url(f"demo/f{number}"), data=bytes(100_000)) as response:
            assert response.status == 201
    await join(session, cluster, "n4")
    assert node.services.ring.zones["n4"] == "attic"
    assert node.store.segment_sizes()
    await cluster.stop("n4")
    moved = newcomer(cluster, "n4", seed="n3")
    await moved.start()
    await until(lambda: all(one.pool.is_up("n4") for name, one in cluster.nodes.items() if name != "n4"))
    await cluster.wait_connected()
    async with session.get(cluster.file_url("demo/f3", "n4")) as response:
        assert await response.read() == bytes(100_000)


@pytest.mark.parametrize("member", ["n1", "n2", "n3"])
async def test_started_node_can_be_staged_at_once_on_any_member(cluster, session, member):
    """A script starts a node, waits until it is ready, and stages it without a pause."""
    await newcomer(cluster, "n4", seed="n2").start()
    async with session.post(f"{cluster.url(member)}/v1/ring/stage", json={"kind": "join", "node": "n4"}) as response:
        assert response.status == 200, await response.text()
        assert "attic" in await response.text()


async def test_node_on_all_interfaces_gossips_its_member_address(make_cluster) -> None:
    """The interface of the default route need not be one that peers reach."""
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    port = cluster.peer_ports["n1"]
    cluster.addresses["n1", "n1"] = f"127.0.0.7:{port}"
    await cluster.launch("n1", node={"listen": f"0.0.0.0:{port}"})
    gossip = cluster.nodes["n1"].gossip
    # Checked first, so that the peer below never contacts another interface.
    assert gossip.address.startswith("127.0.0.7:")
    peer = Gossip("n2", "test", [SECRET.encode()], b"", NodeInfo(), GossipObserver())
    await peer.start("127.0.0.1", 0)
    try:
        assert await peer.join("127.0.0.7", gossip.port)
        assert peer.members["n1"].address == f"127.0.0.7:{port}"
    finally:
        await peer.close()


async def test_node_retries_until_a_seed_replies(make_cluster, session: ClientSession) -> None:
    """The cluster may start after the new node."""
    cluster = make_cluster()
    node = newcomer(cluster, "n4", seed="n1")
    starting = asyncio.create_task(node.start())
    await asyncio.sleep(0)
    await cluster.launch("n1", "n2", "n3")
    await asyncio.wait_for(starting, 60)
    await until(lambda: "n4" in cluster.nodes["n3"].services.newcomers.waiting)


async def test_unknown_node_cannot_be_staged(cluster: LocalCluster, session: ClientSession) -> None:
    """Without an address, no member could connect to it."""
    async with session.post(f"{cluster.url()}/v1/ring/stage", json={"kind": "join", "node": "n9"}) as response:
        reply = await response.json()
    assert (response.status, "no address of n9 is known" in reply["error"]["message"]) == (409, True)


async def test_mistyped_name_gets_the_waiting_nodes(cluster):
    await newcomer(cluster, "d", seed="n1").start()
    await until(lambda: cluster.nodes["n1"].services.newcomers.announced)
    assert "no address of D is known; waiting to join: d" in await run(cluster, "ring stage join D", code=1)


async def test_name_of_a_removed_node_is_used_again_as_advised(cluster, session):
    """A StatefulSet gives a new pod, with a new disk and key, the name of the last one that was removed."""
    await newcomer(cluster, "n4", seed="n1").start()
    newcomers = cluster.nodes["n1"].services.newcomers
    await until(lambda: newcomers.announced)
    await join(session, cluster, "n4")
    await change_ring(cluster, "leave n4")
    await cluster.stop("n4")
    await until(lambda: not newcomers.kin("n4"))
    shutil.rmtree(cluster.path / "n4")
    starting = asyncio.create_task(newcomer(cluster, "n4", seed="n1").start())
    advice = await wait_for(cluster, "ring stage join n4", r"presents key .*`dynafs (ring trust n4 \w+)`")
    await run(cluster, advice[1])
    await starting
    # Gossip takes half a minute to accept a name that has only just left at another address.
    await change_ring(cluster, f"join n4 --address 127.0.0.1:{cluster.peer_ports['n4']}")
    assert "n4" in cluster.nodes["n1"].services.ring.zones


async def test_reads_avoid_suspected_and_draining_nodes(cluster: LocalCluster, session: ClientSession) -> None:
    """Reads try such a node last although it can still be called, and return to it when it resumes."""
    one = cluster.nodes["n1"]
    await until(lambda: set(one.gossip.members) == {"n2", "n3"})
    order = one.services.cluster.membership.nearest_first
    assert order(["n2", "n3"]) == ["n2", "n3"]
    async with session.post(f"{cluster.url('n3')}/v1/nodes/n2/drain") as response:
        assert response.status == 202
    await until(lambda: order(["n2", "n3"]) == ["n3", "n2"])
    async with session.post(f"{cluster.url('n3')}/v1/nodes/n2/resume") as response:
        assert response.status == 202
    await until(lambda: order(["n2", "n3"]) == ["n2", "n3"])
    await cluster.nodes["n2"].discovery.close()
    await cluster.nodes["n2"].gossip.close()
    await until(lambda: order(["n2", "n3"]) == ["n3", "n2"])
    assert one.pool.is_up("n2")
    async with session.get(f"{cluster.url()}/readyz") as response:
        assert response.status == 200


async def test_invalid_node_names_are_rejected(cluster: LocalCluster, session: ClientSession, events) -> None:
    """Names are shown on operators' terminals, so even a node with the secret needs a valid one."""
    for name in ("\x1b[2J", "../x", "n 9", ""):
        me = Credentials(Hello(WIRE_VERSION, "test", name, "control", b""), [SECRET.encode()], SystemClock())
        address = f"127.0.0.1:{cluster.peer_ports['n1']}"
        with pytest.raises(PeerUnreachable, match="is no name of a node"):
            await ask_at(address, me, AskIntroduction(), TimeoutSettings())
    stranger = Gossip("n\x1b9", "test", [SECRET.encode()], b"", NodeInfo(port="7400"), GossipObserver())
    await stranger.start("127.0.0.1", 0)
    try:
        assert await stranger.join("127.0.0.1", cluster.nodes["n1"].gossip.port)
        await until(lambda: any(event["event"] == "gossip.name_refused" for event in events))
    finally:
        await stranger.close()
    async with session.get(f"{cluster.url()}/v1/ring/status") as response:
        assert (await response.json())["waiting"] == {}


async def test_invalid_gossip_fields_are_dropped(cluster: LocalCluster, session: ClientSession) -> None:
    """No invalid port, zone or version reaches operators or a staged change."""
    stranger = Gossip(
        "n9", "test", [SECRET.encode()], b"", NodeInfo(port="99999", zone="\x1b[2J", ring="9" * 30), GossipObserver()
    )
    await stranger.start("127.0.0.1", 0)
    try:
        assert await stranger.join("127.0.0.1", cluster.nodes["n1"].gossip.port)
        await until(lambda: "n9" in cluster.nodes["n1"].gossip.members)
        member = cluster.nodes["n1"].gossip.members["n9"]
        assert (member.address, member.info.zone, member.ring_version) == ("", "", 0)
        async with session.post(f"{cluster.url()}/v1/ring/stage", json={"kind": "join", "node": "n9"}) as response:
            reply = await response.json()
        assert (response.status, "--address HOST:PORT" in reply["error"]["message"]) == (409, True)
    finally:
        await stranger.close()


VALID = Introduction(3, 2, 2, 64, b"digest", 7401, {"n1": "n1:7400"})


@pytest.mark.parametrize(
    "changes",
    [
        {"n": 0}, {"r": 0}, {"w": 4}, {"partitions": 0}, {"partitions": 63}, {"partitions": 1 << 17},
        {"gossip_port": -1}, {"gossip_port": 70_000},
    ],
    ids=str,
)  # fmt: skip
def test_introduction_with_invalid_parameters_is_rejected(changes: dict[str, int]) -> None:
    """A new node stores these parameters, so it checks them first."""
    assert checked_introduction(Answer(VALID)) == VALID
    with pytest.raises(RemoteProtocolError, match="invalid cluster parameters"):
        checked_introduction(Answer(msgspec.structs.replace(VALID, **changes)))


def test_invalid_addresses_of_an_introduction_are_dropped() -> None:
    addresses = {"n1": "n1:7400", "n2": "a..b:1", "n/3": "n3:1", "n4": "n4:0"}
    assert checked_introduction(Answer(msgspec.structs.replace(VALID, addresses=addresses))).addresses == {
        "n1": "n1:7400"
    }
    with pytest.raises(RemoteProtocolError, match="expected Introduction, got Stored"):
        checked_introduction(Answer(Stored()))


async def test_address_of_another_machine_names_the_setting() -> None:
    """As behind address translation, when cluster.members has the public address and node.listen is not set."""
    gossip = Gossip("n1", "test", [SECRET.encode()], b"", NodeInfo(), GossipObserver())
    with pytest.raises(GossipFailed, match=r"192\.0\.2\.1 .*node\.listen sets the host"):
        await gossip.start("192.0.2.1", 0)


@pytest.mark.parametrize(
    ("secret", "cluster_id", "problem"), [(b"x" * 20, "test", "secret"), (b"", "other", "cluster")]
)
async def test_introduction_needs_the_secret_and_the_cluster_id(
    cluster, secret: bytes, cluster_id: str, problem: str
) -> None:
    """A caller with a wrong secret or cluster id gets neither the members nor the ring."""
    hello = Hello(WIRE_VERSION, cluster_id, "n9", "control", b"")
    me = Credentials(hello, [secret or SECRET.encode()], SystemClock())
    address = f"127.0.0.1:{cluster.peer_ports['n1']}"
    with pytest.raises(PeerUnreachable, match=problem):
        await ask_at(address, me, AskIntroduction(), TimeoutSettings())
    with pytest.raises((PeerError, OSError)):
        await ask_at(f"127.0.0.1:{free_port()}", me, AskIntroduction(), TimeoutSettings())


async def test_a_taken_name_is_logged_once_per_address(events) -> None:
    """Every exchange repeats the claim, for half a minute after a node has come back on another port."""
    names = ("one", "twin", "twin", "last")
    one, twin, other, last = nodes = [
        Gossip(name, "test", [SECRET.encode()], b"", NodeInfo(port="7400"), GossipObserver()) for name in names
    ]
    try:
        for node in nodes:
            await node.start("127.0.0.1", 0)
        for node in (twin, *[other] * 20, last):
            await node.join("127.0.0.1", one.port)
        await until(lambda: "last" in one.members)
    finally:
        for node in nodes:
            await node.close()
    assert 1 <= [event["event"] for event in events].count("gossip.name_taken") <= len(nodes)


def overtake_next_proposal(cluster, rival):
    """Let `rival` run to its end just before n1 makes its next proposal."""
    consensus = cluster.nodes["n1"].services.consensus

    async def propose_late(state):
        del consensus.propose
        await rival()
        await consensus.propose(state)

    consensus.propose = propose_late


async def test_commit_outlasts_a_version_that_changes_nothing(cluster):
    """A node with a new disk proposes such a version, often just after its join was staged."""
    await run(cluster, "ring stage zone n1 attic")
    overtake_next_proposal(cluster, lambda: cluster.nodes["n2"].services.consensus.amend(RingState.renewed))
    await run(cluster, "ring commit --yes")
    await run(cluster, "ring transfers --wait")
    assert cluster.nodes["n3"].services.ring.zones["n1"] == "attic"


async def test_commit_is_refused_once_more_was_staged(cluster):
    await run(cluster, "ring stage zone n1 attic")
    overtake_next_proposal(cluster, lambda: run(cluster, "ring stage zone n2 cellar", "n2"))
    assert "plan again" in await run(cluster, "ring commit --yes", code=1)
    assert "cellar" in await run(cluster, "ring plan")
