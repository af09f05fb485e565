"""The fence: requests with an older or newer ring, and writes accepted before a ring change."""

import asyncio
from types import SimpleNamespace

import msgspec
import pytest

from dynafs.cluster.replica.fence import Fence
from dynafs.core.ring import file_hash
from dynafs.core.wire.messages.records import ReadRecord
from dynafs.core.wire.messages.trees import CompareTrees
from dynafs.errors import PeerRefused, ReplicaIncomplete, RingBehind
from tests.support.waiting import until_equal

pytestmark = pytest.mark.everyday


async def test_requests_with_another_ring_are_rejected(cluster) -> None:
    """A request with an older ring is rejected where it matters, and one with a newer ring where the peer must have
    it."""
    peers = cluster.nodes["n1"].services.cluster
    consensus = cluster.nodes["n1"].services.consensus
    await consensus.amend(lambda state: state.cleared())
    await until_equal(2, lambda: cluster.nodes["n2"].services.consensus.state.version)
    for request, code in (
        (ReadRecord(b"b\0p", ring_version=1), "ring_outdated"),
        (CompareTrees("records", 64, ring_version=3), "ring_behind"),
    ):
        with pytest.raises(PeerRefused) as raised:
            await peers.call("n2", request, msgspec.msgpack.encode([]))
        assert raised.value.remote_code == code
    await peers.call("n2", ReadRecord(b"b\0p", ring_version=2))


async def test_fence_waits_for_accepted_writes(cluster) -> None:
    """Before a node lists what it stores, everything that it accepted under an older ring is durable."""
    services = cluster.nodes["n1"].services
    fence = Fence("n1", services.register, services.disk)
    loop = asyncio.get_running_loop()
    stored = fence.track(loop.create_future())
    waiting = asyncio.create_task(fence.wait_for_writes(1))
    for _ in range(3):
        await asyncio.sleep(0)
    assert not waiting.done()
    stored.set_result(None)
    await waiting
    with pytest.raises(RingBehind):
        await fence.wait_for_writes(2)


async def test_refilling_node_answers_for_a_key_once_it_has_copied_all_its_other_owners(make_cluster) -> None:
    cluster = make_cluster(count=3, n=2, r=1, w=2)
    await cluster.start()
    register = cluster.nodes["n1"].services.register
    fence = Fence("n1", register, SimpleNamespace(is_complete=False, pulled=("n2",)))
    key_of = {frozenset(register.view.owners(file_hash(key))): key for key in (b"b\0%d" % one for one in range(99))}
    fence.check_held(key_of[frozenset({"n1", "n2"})])
    with pytest.raises(ReplicaIncomplete, match="n3"):
        fence.check_held(key_of[frozenset({"n1", "n3"})])
