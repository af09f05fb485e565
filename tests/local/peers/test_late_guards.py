"""A node that was composed without one of its guards fails, instead of running unprotected."""

import pytest

from dynafs.cluster.coordinator.commit_gate import CommitGate
from dynafs.core.files import FileName
from dynafs.core.wire.handshake import WIRE_VERSION, Hello
from dynafs.local.peers.credentials import Credentials
from dynafs.system import SystemClock

pytestmark = pytest.mark.everyday

HELLO = Hello(WIRE_VERSION, "test", "n1", "control", b"ring")


async def test_no_commit_passes_a_gate_that_cannot_look_up_its_bucket():
    with pytest.raises(AssertionError, match="look_up was called before it was set"):
        await CommitGate().enter(FileName("demo", "file").key)


def test_node_with_a_ring_accepts_no_peer_before_it_knows_the_oldest_safe_wire_version():
    member = Credentials(HELLO, [b"secret"], SystemClock(), judge=lambda *_: "")
    handshake = member.calling("n2", "control")
    handshake.theirs = HELLO
    with pytest.raises(AssertionError, match="wire_version_min was called before it was set"):
        member.check(handshake)
    member.wire_version_min = lambda: WIRE_VERSION
    member.check(handshake)
