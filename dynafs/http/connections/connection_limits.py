"""Limits of client connections, and which connection is closed when a limit is reached.

Rule: a connection without a request holds nothing that its client would miss, so at a limit the oldest of them is
closed for the new one: first those that never sent a whole request, then those that wait between requests. Next is
the slowest of the transfers that are behind the minimum rate. Only when every connection has a request that keeps up,
the new one is refused. Header sections under way share one budget of bytes.

Pure bookkeeping: `ClientConnection` reports what happens to it, and closes when its `drop` is called.
"""

import ipaddress
from dataclasses import dataclass, field
from typing import Protocol

from dynafs.cluster.admission.reservation import LAG_S_MAX, Transfer, slowness
from dynafs.config import network_of

#: Refused connections that are not closed yet, besides those that are counted.
REFUSED_MAX = 64
#: A new connection has this long for its first request; then it is closed before connections that had one.
FIRST_REQUEST_GRACE_S = 1.0
#: Transfers are ranked at most this often, so that a flood of new connections does not sort thousands for each.
RANKING_INTERVAL_S = 0.5


class Limited(Protocol):
    """A connection, as far as the limits use it."""

    def drop(self, reason: str) -> None:
        """Close it at once."""
        ...


@dataclass(slots=True)
class _Group:
    """Connections that a limit counts together. The dictionaries have the oldest first."""

    count: int = 0
    #: {connection that has sent no whole request yet: when it was accepted}
    fresh: dict[Limited, float] = field(default_factory=dict)
    #: connections between two requests
    idle: dict[Limited, None] = field(default_factory=dict)
    #: {connection whose request has had to wait for the client: its progress}
    transfers: dict[Limited, Transfer] = field(default_factory=dict)
    #: those that were too slow at the last ranking, the slowest last
    _ranking: list[Limited] = field(default_factory=list)
    _next_ranking_s: float = 0.0

    def first_to_close(self, now_s: float) -> Limited | None:
        """Return the connection to close first, None when all have requests that keep up."""
        fresh = next(iter(self.fresh), None)
        if fresh is not None and now_s - self.fresh[fresh] >= FIRST_REQUEST_GRACE_S:
            return fresh
        return next(iter(self.idle), None) or self._slowest(now_s) or fresh

    def _slowest(self, now_s: float) -> Limited | None:
        if now_s >= self._next_ranking_s:
            self._next_ranking_s = now_s + RANKING_INTERVAL_S
            slow = filter(self._is_too_slow, self.transfers)
            self._ranking = sorted(slow, key=lambda one: slowness(self.transfers[one]))
        while self._ranking:
            if self._is_too_slow(connection := self._ranking.pop()):
                return connection
        return None

    def _is_too_slow(self, connection: Limited) -> bool:
        transfer = self.transfers.get(connection)
        return transfer is not None and transfer.is_waited_for and transfer.lag_s() >= LAG_S_MAX


class ConnectionLimits:
    """All client connections of a node and what they may use together."""

    def __init__(
        self, count_max: int, per_address_max: int, descriptor_max: int, headers_pending_size_bytes_max: int
    ) -> None:
        """Start without any connections.

        per_address_max: how many connections one address may have, or 0 for no limit.
        descriptor_max: the file descriptor number from which an accepted socket is over the limit. It leaves the rest
            of the process the descriptors that it needs.
        """
        self._count_max = count_max
        self._per_address_max = per_address_max
        self._descriptor_max = descriptor_max
        self._pending_max = headers_pending_size_bytes_max
        self.total = _Group()
        #: {address: its connections}; without loopback, where a proxy may stand for any number of clients
        self.by_address: dict[str, _Group] = {}
        #: {address, or "" for none: the groups in which its connections count}
        self._groups: dict[str, tuple[_Group, ...]] = {"": (self.total,)}
        #: {connection: the address it counts for, "" for none}
        self._members: dict[Limited, str] = {}
        #: {connection: bytes of its unfinished header section}, the oldest first
        self._pending: dict[Limited, int] = {}
        self.pending_size_bytes = 0
        #: what responses other than downloads keep in memory for their clients; see `ReadingWatch`
        self.unread_size_bytes = 0
        self._refused: dict[Limited, None] = {}
        #: connections with a request whose body was still to come when it began
        self.receiving: set[Limited] = set()

    @property
    def count(self) -> int:
        """Open connections."""
        return self.total.count

    @property
    def lowest_count_max(self) -> int:
        """The connections that one address can have at most."""
        return min(self._count_max, self._per_address_max or self._count_max)

    def admit(self, connection: Limited, host: str, descriptor: int, now_s: float) -> str:
        """Count a new connection and return "", or return the name of the limit that rejects it.

        The limits are "connections", "descriptors" and "address".
        descriptor: the file descriptor of the connection's socket.
        now_s: the current monotonic time.
        """
        address = counted_address(host) if self._per_address_max else ""
        if descriptor >= self._descriptor_max and not self._make_room(self.total, now_s):
            return "descriptors"
        if self.total.count >= self._count_max and not self._make_room(self.total, now_s):
            return "connections"
        group = self.by_address.get(address)
        if group is not None and group.count >= self._per_address_max and not self._make_room(group, now_s):
            return "address"
        self._members[connection] = address
        if address:
            self._groups[address] = (self.total, self.by_address.setdefault(address, _Group()))
        for one in self._groups[address]:
            one.count += 1
            one.fresh[connection] = now_s
        return ""

    def begin_request(self, connection: Limited) -> None:
        """Count the connection as busy: it sent a whole header section."""
        address = self._members.get(connection)
        if address is None:
            return
        if self._pending:
            self._forget_pending(connection)
        for group in self._groups[address]:
            group.idle.pop(connection, None)
            group.fresh.pop(connection, None)

    def begin_body(self, connection: Limited) -> None:
        """Count the connection as receiving, until it is idle."""
        if connection in self._members:
            self.receiving.add(connection)

    def add_transfer(self, connection: Limited, transfer: Transfer) -> None:
        """Judge the connection by this transfer, until it is idle or has another."""
        if (address := self._members.get(connection)) is not None:
            for group in self._groups[address]:
                group.transfers[connection] = transfer

    def end_request(self, connection: Limited) -> None:
        """Count the connection as idle, the youngest of them: all its requests have responses."""
        address = self._members.get(connection)
        if address is None:
            return
        if self.receiving:
            self.receiving.discard(connection)
        for group in self._groups[address]:
            group.idle[connection] = None
            if connection in group.transfers:
                del group.transfers[connection]

    def add_pending(self, connection: Limited, size_bytes: int) -> None:
        """Count a part of a header section; close the oldest such connections while all parts are too large."""
        if connection not in self._members:
            return
        self._pending[connection] = self._pending.get(connection, 0) + size_bytes
        self.pending_size_bytes += size_bytes
        while self.pending_size_bytes > self._pending_max:
            self._drop(next(iter(self._pending)), "headers_pending")

    def remove(self, connection: Limited) -> None:
        """Remove a connection that is closed or closing. Safe to repeat."""
        address = self._members.pop(connection, None)
        if address is None:
            return
        self._forget_pending(connection)
        self.receiving.discard(connection)
        for group in self._groups[address]:
            group.count -= 1
            group.transfers.pop(connection, None)
            group.fresh.pop(connection, None)
            group.idle.pop(connection, None)
        if address and not self.by_address[address].count:
            del self.by_address[address]
            del self._groups[address]

    def add_refused(self, connection: Limited) -> None:
        """Keep a rejected connection until its client has read the reason, or newer ones replace it."""
        self._refused[connection] = None
        if len(self._refused) > REFUSED_MAX:
            oldest = next(iter(self._refused))
            del self._refused[oldest]
            oldest.drop("refused")

    def remove_refused(self, connection: Limited) -> None:
        """Remove a rejected connection."""
        self._refused.pop(connection, None)

    def _forget_pending(self, connection: Limited) -> None:
        self.pending_size_bytes -= self._pending.pop(connection, 0)

    def _make_room(self, group: _Group, now_s: float) -> bool:
        """Close the connection of the group that is the first to go; return whether there was one."""
        first = group.first_to_close(now_s)
        if first is not None:
            self._drop(first, "made_room")
        return first is not None

    def _drop(self, connection: Limited, reason: str) -> None:
        self.remove(connection)
        connection.drop(reason)


def counted_address(host: str) -> str:
    """Return what an address counts as: itself, its /64 for IPv6, "" (not limited) for loopback and unknown ones."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return ""
    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped is not None:
        address = address.ipv4_mapped
    return "" if address.is_loopback else network_of(host)
