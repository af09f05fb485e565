"""Which process of a node a peer admits, and what it reports about the other one."""

import asyncio

import pytest

from dynafs.admin.status.link_problems import duplicate_problem
from dynafs.config import TimeoutSettings
from dynafs.core.wire.handshake import WIRE_VERSION, Hello
from dynafs.errors import RemoteProtocolError
from dynafs.local.peers.connection import FramedConnection
from dynafs.local.peers.duplicates import STARTED_TWICE, Duplicates, address_checksum

pytestmark = pytest.mark.everyday

PATIENT = TimeoutSettings(ping_timeout_s=60)
LISTED, ELSEWHERE = "n3:7400", "elsewhere:7400"


class Unclosed(FramedConnection):
    """Over loopback, the kernel would close the connection of a process that has vanished."""

    is_open = True

    def __init__(self, dialled=""):
        super().__init__()
        self.dialled = dialled
        self.address = "127.0.0.1:50000"

    def abort(self):
        self.is_open = False


def hello(process, **fields):
    return Hello(WIRE_VERSION, "test", "n3", "control", b"", process=process, address="127.0.0.1:7000", **fields)


async def test_duplicate_is_reported_only_once_the_first_process_is_heard_again():
    at_peer = Duplicates(PATIENT)
    at_successor = Duplicates(TimeoutSettings())
    first = Unclosed()
    at_peer.admit(hello(b"first"), first)

    def reports_after_a_call():
        # Without the mark, the caller would take the refusal for one of its key.
        with pytest.raises(RemoteProtocolError, match=STARTED_TWICE) as refusal:
            at_peer.admit(hello(b"second"), Unclosed())
        at_successor.note_refusal("n3", refusal.value.message)
        return at_peer.refusals() + at_successor.refusals()

    for _ in range(2):
        assert reports_after_a_call() == []
        await asyncio.sleep(0.01)
    assert at_successor.is_refused("n3")
    first.note_life()
    assert len(reports_after_a_call()) == 2


def connect(peer, process, dialled="", **fields):
    connection = Unclosed(dialled)
    peer.admit(hello(process, **fields), connection)
    return connection


def refuse(peer, process, dialled="", **fields):
    with pytest.raises(RemoteProtocolError, match=STARTED_TWICE):
        connect(peer, process, dialled, **fields)


@pytest.mark.parametrize(
    ("first_at", "second_at", "finding", "advice"),
    [
        (LISTED, ELSEWHERE, "the refused one is not", "stop the refused process"),
        (LISTED, LISTED, "both have answered", "find out which"),
        (ELSEWHERE, "", "neither has answered", "find out which"),
    ],
)
async def test_advice_blames_the_refused_process_only_on_evidence(first_at, second_at, finding, advice):
    peer = Duplicates(PATIENT, {"n3": LISTED})
    first = connect(peer, b"first", first_at)
    refuse(peer, b"second", second_at)
    await asyncio.sleep(0.01)
    first.note_life()
    refuse(peer, b"second", second_at)
    [problem] = map(duplicate_problem, peer.refusals())
    assert problem.text.endswith(f"{finding} at the listed address {LISTED}")
    assert problem.action.startswith(advice)


async def test_a_displaced_copy_of_an_earlier_release_stays_out():
    peer = Duplicates(PATIENT, {"n3": LISTED})
    copy = connect(peer, b"copy", ELSEWHERE)
    original = connect(peer, b"original", LISTED)
    assert not copy.is_open
    original.abort()
    refuse(peer, b"copy", ELSEWHERE)


async def test_a_declared_copy_gains_nothing_from_its_own_address_in_the_ring():
    """A node that has joined has no `cluster.members`, and must still agree with the founders."""
    peer = Duplicates(PATIENT, in_ring=lambda: {"n3": ELSEWHERE})
    connect(peer, b"copy", ELSEWHERE).abort()
    refuse(peer, b"copy", ELSEWHERE, lost_address=address_checksum(LISTED))
    connect(peer, b"original")


async def test_a_peer_that_learns_of_a_move_late_leaves_the_former_machine():
    ring = {"n3": LISTED}
    peer = Duplicates(PATIENT, in_ring=lambda: ring)
    former = connect(peer, b"former", LISTED)
    ring["n3"] = ELSEWHERE
    connect(peer, b"moved", ELSEWHERE)
    assert not former.is_open
