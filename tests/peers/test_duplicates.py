"""A quick restart looks like a clone until the former process is heard, or stays silent."""

import asyncio

import pytest

from dynafs.config import TimeoutSettings
from dynafs.errors import RemoteProtocolError
from dynafs.peers.connection import FramedConnection
from dynafs.peers.duplicates import STARTED_TWICE, Duplicates
from dynafs.wire.handshake import WIRE_VERSION, Hello


class Unclosed(FramedConnection):
    """Over loopback, the kernel would close the connection of a process that has vanished."""

    is_open = True

    def __init__(self):
        super().__init__()
        self.address = "127.0.0.1:50000"


def hello(process):
    return Hello(WIRE_VERSION, "test", "n3", "control", b"", process=process, address="127.0.0.1:7000")


@pytest.mark.everyday
async def test_duplicate_is_reported_only_once_the_first_process_is_heard_again():
    at_peer = Duplicates(TimeoutSettings(ping_timeout_s=60))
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
