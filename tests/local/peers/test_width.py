"""The number of connections to a distant peer follows the evidence."""

import pytest

from dynafs.core.wire.frames import FrameKind
from dynafs.http.connections.descriptors import NODE_COUNT_MIN, PER_PEER_COUNT
from dynafs.local.peers.outbox import RECEIPT_BYTES_MIN, Outbox, Outgoing
from dynafs.local.peers.spreader import WIDTH_MAX, SharedUplink
from dynafs.local.peers.width import Period, Width

pytestmark = pytest.mark.everyday

ROUND_TRIP_S = 0.1


def settle(width, each_bytes_per_s, link_bytes_per_s, queue_s=0.0, transfers=100):
    """Return the width after many periods on a link. queue_s: the delay while it is full."""
    for _ in range(20):
        busy = min(width.count, transfers)
        total = min(busy * each_bytes_per_s, link_bytes_per_s)
        loaded_s = ROUND_TRIP_S + (queue_s if total == link_bytes_per_s else 0.0)
        width.adapt(Period(busy, total / busy, total, loaded_s, ROUND_TRIP_S), WIDTH_MAX)
    return width.count


@pytest.mark.parametrize(
    ("link", "counts"),
    [
        pytest.param((150e3, 10e6), [8], id="loss"),
        pytest.param((150e3, 10e6, 0.0, 1), [1, 2], id="loss and a single transfer"),
        pytest.param((150e3, 500e3, 0.3), [2, 3, 4], id="loss until the link is full"),
        pytest.param((10e6, 600e3, 0.3), [1], id="long queue"),
        pytest.param((10e6, 600e3), [2], id="full link that shows no queue"),
        pytest.param((2e6, 100e6), [1], id="fast enough"),
        pytest.param((20e3, 10e6), [1], id="nearly stuck"),
    ],
)
def test_width_on_a_link(link, counts):
    assert settle(Width(), *link) in counts


def test_queue_that_drains_for_a_moment_is_no_evidence():
    width = Width()
    assert settle(width, 10e6, 600e3, 0.3) == 1
    width.adapt(Period(1, 250e3, 250e3, ROUND_TRIP_S, ROUND_TRIP_S), WIDTH_MAX)
    assert width.count == settle(width, 10e6, 600e3) == 1


@pytest.mark.parametrize("link", [(10e6, 600e3, 0.3), (10e6, 100e6)])
def test_width_falls_when_the_loss_ends(link):
    width = Width()
    assert settle(width, 150e3, 10e6) == WIDTH_MAX
    assert settle(width, *link) == 1


def test_widest_links_fit_into_the_reserve_of_descriptors():
    """Each peer has a control connection and bulk ones in each direction, and one for gossip."""
    uplink = SharedUplink()
    for count in range(1, 100):
        uplink.peer_count = count
        needed = count * (2 * (1 + uplink.width_max) + 1)
        assert needed <= PER_PEER_COUNT * max(NODE_COUNT_MIN, count + 1)


@pytest.mark.parametrize("sharers", [1, 3, 8, 100])
def test_a_full_window_always_earns_a_receipt(sharers):
    """A late receipt shrinks a shared window below what the peer confirms of whole frames."""
    outbox = Outbox(0.5, lambda: sharers)
    outbox.add(Outgoing(FrameKind.REQUEST, 1, b"", bytes(100)), is_transfer=True)
    outbox.take(0.0)
    outbox.confirm(100, 40.0)
    for request_id, size_bytes in enumerate([150] * 40 + [1 << 20], 2):
        outbox.add(Outgoing(FrameKind.REQUEST, request_id, b"", bytes(size_bytes)), is_transfer=True)
    sent = list(iter(lambda: outbox.take(40.0), None))
    assert sent[-1].kind is FrameKind.PART or sum(len(one.body) for one in sent) >= RECEIPT_BYTES_MIN
