"""The width of a link: over how many connections the transfers to a distant peer are spread.

Problem: TCP takes each lost packet for congestion. At 1 % loss a connection carries about a dozen packets in a round
trip, whatever the rate of the link. Several connections carry that much each.

Rule: the width doubles while connections that have bytes to carry move few of them in a round trip, and pings show no
queue on the path: then TCP is the limit, not the link. It falls when a queue forms, when the connections crowd each
other out, and when one carries plenty. A full link behind a router that keeps its queue short looks like a lossy one.
There the node's total rate stays as it was, and so the width is not doubled again.

Alternatives: the kernel's count of retransmissions covers only what this end sends, and a full queue raises it too. BBR
ignores such loss, but a process without privileges can rarely choose it.
"""

from typing import NamedTuple

from dynafs.local.peers.link import DISTANT_S

#: Bytes of one connection in a round trip. Below this, too few packets follow a lost one for TCP to notice it without a
#: timeout.
CROWDED_BYTES = 6 << 10
#: What a loss of about 0.02 % allows.
HELD_BACK_BYTES = 128 << 10
PLENTY_BYTES = 256 << 10
#: Delays in a queue, as shares of the round trip without one.
SHORT_QUEUE_SHARE = 0.1
LONG_QUEUE_SHARE = 0.25
#: A total rate within this factor of an earlier one counts as the same.
SAME_FACTOR = 1.3
#: The share of the connections that must be in use before there are more.
USED_SHARE = 0.75
#: The share that is kept when there are too many.
KEPT_SHARE = 0.75
#: Periods without a doubling for each one with a queue, and at most, on a link that has never carried `HELD_BACK_BYTES`
#: in a round trip. Its queue drains whenever TCP backs off, and more connections would lose packets until one is stuck.
HELD_PERIODS = 2
HELD_PERIODS_MAX = 8


class Period(NamedTuple):
    """The measurements over several round trips in which bodies were under way.

    busy: the mean number of connections that carried a body.
    bytes_per_s: the throughput of each of those connections.
    total_bytes_per_s: the throughput between this node and all distant peers, which share its link.
    loaded_s: the current round-trip time.
    unloaded_s: the round-trip time without a queue.
    """

    busy: float
    bytes_per_s: float
    total_bytes_per_s: float
    loaded_s: float
    unloaded_s: float


class Width:
    """Decides the number of connections for the transfers to one peer. It does no I/O."""

    def __init__(self) -> None:
        self.count = 1
        #: the total rate at the last doubling or long queue: while it stays there, it may be that of the link
        self._ceiling_bytes_per_s = 0.0
        self._held_periods = 0
        self._peak_bytes_per_s = 0.0

    def adapt(self, period: Period, count_max: int) -> None:
        """Follow the evidence of a period."""
        trip_bytes = period.bytes_per_s * period.unloaded_s
        # A busy event loop delays pings by milliseconds, too.
        queue_share = (period.loaded_s - period.unloaded_s) / max(period.unloaded_s, 5 * DISTANT_S)
        if queue_share > LONG_QUEUE_SHARE:
            self._ceiling_bytes_per_s = period.total_bytes_per_s
        has_room = self._has_room(period, is_queued=queue_share > SHORT_QUEUE_SHARE)
        if queue_share > LONG_QUEUE_SHARE or not CROWDED_BYTES <= trip_bytes <= PLENTY_BYTES:
            self.count = max(int(KEPT_SHARE * self.count), 1)
        elif has_room and trip_bytes < HELD_BACK_BYTES and self._may_gain(period):
            self.count *= 2
            self._ceiling_bytes_per_s = period.total_bytes_per_s
        self.count = min(self.count, count_max)

    def _has_room(self, period: Period, *, is_queued: bool) -> bool:
        """Note whether a period had a queue; return whether the link may take more."""
        self._peak_bytes_per_s = max(self._peak_bytes_per_s, period.total_bytes_per_s)
        if is_queued:
            self._held_periods = min(self._held_periods + HELD_PERIODS, HELD_PERIODS_MAX)
            return False
        is_held = self._held_periods > 0 and self._peak_bytes_per_s * period.unloaded_s < HELD_BACK_BYTES
        self._held_periods = max(self._held_periods - 1, 0)
        return not is_held

    def _may_gain(self, period: Period) -> bool:
        ceiling = self._ceiling_bytes_per_s
        is_same = ceiling / SAME_FACTOR < period.total_bytes_per_s < ceiling * SAME_FACTOR
        return period.busy >= USED_SHARE * self.count and not is_same
