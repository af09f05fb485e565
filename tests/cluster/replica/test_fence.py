"""The fence: what a real peer hears if it sends a request by an older or newer ring."""

import msgspec
import pytest

from dynafs.core.wire.messages.records import ReadRecord
from dynafs.core.wire.messages.trees import CompareTrees
from dynafs.errors import PeerRefused
from tests.support.waiting import until_equal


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
