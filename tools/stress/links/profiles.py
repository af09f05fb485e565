"""The networks that can be emulated. Every host has a link to one switch, with the same rate in both directions."""

from typing import NamedTuple

#: The share of a packet of 1,500 bytes that is left after the headers of IP and TCP with timestamps.
PAYLOAD_SHARE = 1448 / 1500


class Link(NamedTuple):
    """delay_ms: one way between the host and the switch, so a quarter of a round trip between equal hosts."""

    mbit_per_s: float
    delay_ms: float

    @property
    def bytes_per_s(self) -> float:
        return self.mbit_per_s * 1e6 / 8


class Profile(NamedTuple):
    """links: of the first hosts; further hosts get the last one. queue_ms: what a link holds before it drops packets.
    loss: the share of packets that are lost at random, in each direction."""

    summary: str
    links: tuple[Link, ...]
    queue_ms: float
    loss: float = 0

    def link(self, host: int) -> Link:
        """Return the link of a host, counted from 0."""
        return self.links[min(host, len(self.links) - 1)]

    def limit_ms(self, round_trips: int, size_bytes: int, *, is_third_cut_off: bool = False) -> float:
        """Return the time for round trips from the first host to the second, and for copies over the first's uplink.

        That is two copies, or one where the third host is too slow to take a share of the uplink. Loss is ignored.
        """
        first, second, third = map(self.link, range(3))
        copies = 1 if is_third_cut_off or third.mbit_per_s < first.mbit_per_s / 10 else 2
        sending_s = copies * size_bytes / (first.bytes_per_s * PAYLOAD_SHARE)
        return round_trips * 2 * (first.delay_ms + second.delay_ms) + sending_s * 1e3


PROFILES = {
    "sites": Profile("100 Mbit/s, a round trip of 50 ms", (Link(100, 12.5),), 50),
    "far": Profile(
        "two nodes on a LAN, the third at 20 Mbit/s and 150 ms", (Link(1000, 0.1), Link(1000, 0.1), Link(20, 74.9)), 50
    ),
    "lan": Profile("1 Gbit/s", (Link(1000, 0.05),), 10),
    "home": Profile("20 Mbit/s, a round trip of 30 ms, a queue of 300 ms", (Link(20, 7.5),), 300),
    "thin": Profile("5 Mbit/s, a round trip of 300 ms, a queue of 2 s", (Link(5, 75),), 2000),
    "lossy": Profile("20 Mbit/s, a round trip of 100 ms, 1 % loss", (Link(20, 25),), 100, loss=0.01),
    "remote": Profile(
        "three nodes 80 ms apart, a fourth host at 30 Mbit/s and 100 ms", (*3 * [Link(1000, 20)], Link(30, 30)), 100
    ),
}
