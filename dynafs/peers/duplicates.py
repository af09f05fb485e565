"""Admits one process of each node, so that a cloned machine cannot take part beside its original.

Both have the node's name and key, but each would lack the writes that the other has acknowledged. So the process that
is connected keeps its place until it stops or falls silent. Its successor is checked like any copied disk
(`membership.rollback_watch`). That check runs at the start, so a process that was succeeded must restart.

A process that has vanished without closing its connections looks connected for a few seconds. Its successor waits like
a clone, but the status reports a duplicate only if the former process is heard after that.
"""

import asyncio
import math
from collections import defaultdict, deque
from dataclasses import dataclass, field
from weakref import WeakSet

from dynafs.config import TimeoutSettings, split_address
from dynafs.config.time_limits import LinkLimits
from dynafs.errors import RemoteProtocolError
from dynafs.peers.connection import FramedConnection
from dynafs.wire.handshake import Hello

#: Marks the reason of a refusal, also for the process that receives it.
STARTED_TWICE = "was started twice"
#: Marks a refusal that a quick restart explains too. It includes the other mark, which earlier releases look for.
_UNPROVEN = f"has restarted or {STARTED_TWICE}"


@dataclass
class _Seat:
    #: the latest processes that were admitted; the last one has the address and the connections
    processes: deque[bytes] = field(default_factory=lambda: deque(maxlen=100))
    address: str = "another address"
    connections: WeakSet[FramedConnection] = field(default_factory=WeakSet)
    #: {process that was refused: the loop time at which it first found the seat free}
    waiting: dict[bytes, float] = field(default_factory=dict)
    #: {process: the loop time of its first refusal}
    refused_s: dict[bytes, float] = field(default_factory=dict)


class Duplicates:
    """Decides which process speaks for each peer."""

    def __init__(self, timeouts: TimeoutSettings) -> None:
        self._silence_s = LinkLimits.of(timeouts).down_after_s
        #: A running process connects again within this time.
        self._return_s = 2 * (timeouts.connect_s + timeouts.reconnect_max_s)
        self._now_s = asyncio.get_running_loop().time
        self._seats = defaultdict[str, _Seat](_Seat)
        #: {node: loop time of its latest refusal}
        self._refused_s: dict[str, float] = {}
        #: {node: (loop time, reason)} of its latest refusal that no restart explains
        self._reports: dict[str, tuple[float, str]] = {}

    def admit(self, peer: Hello, connection: FramedConnection) -> None:
        """Count a new connection. Raises RemoteProtocolError if another process speaks for its node."""
        if not peer.process:
            return
        seat = self._seats[peer.node]
        if peer.is_duplicate and not seat.processes:
            # This node has just started, and would otherwise choose the process that the others refuse.
            seat.waiting.setdefault(peer.process, self._now_s())
        if not seat.processes or peer.process != seat.processes[-1]:
            # A clone may advertise the address of its original.
            host = split_address(connection.address)[0]
            address = peer.address if peer.address.startswith(f"{host}:") else f"{peer.address} (host {host})"
            if peer.process in seat.processes or self._must_wait(seat, peer.process):
                seat.refused_s.setdefault(peer.process, self._now_s())
                finding = _UNPROVEN if _may_be_restart(seat, peer.process) else STARTED_TWICE
                reason = f"{peer.node} {finding}: at {seat.address}, and at {address}, which is refused"
                self.note_refusal(peer.node, reason)
                raise RemoteProtocolError(reason)
            for former in list(seat.connections):
                former.abort()
            seat.processes.append(peer.process)
            seat.address = address
            self._refused_s.pop(peer.node, None)
            self._reports.pop(peer.node, None)
        seat.connections.add(connection)

    def _must_wait(self, seat: _Seat, process: bytes) -> bool:
        now_s = self._now_s()
        if any(one.is_open and now_s < one.heard_at + self._silence_s for one in seat.connections):
            seat.waiting[process] = math.inf
        elif seat.waiting.get(process) == math.inf:
            # After a network failure both call again, and the clone may be first.
            seat.waiting[process] = now_s
        return now_s < seat.waiting.get(process, -math.inf) + self._return_s

    def note_refusal(self, node: str, reason: str) -> None:
        """Note that a process was refused, which may be this one."""
        self._refused_s[node] = self._now_s()
        if _UNPROVEN not in reason:
            self._reports[node] = self._now_s(), reason

    def is_refused(self, node: str) -> bool:
        """Return whether a refused process of a node is still calling."""
        return self._now_s() < self._refused_s.get(node, -math.inf) + self._return_s

    def refusals(self) -> list[str]:
        """Return a sentence for each node of which a duplicate is still calling."""
        return [reason for at_s, reason in self._reports.values() if self._now_s() < at_s + self._return_s]


def _may_be_restart(seat: _Seat, process: bytes) -> bool:
    """Return whether a refused process is new, and the seated one has been silent since its first refusal."""
    if not seat.processes or process in seat.processes:
        return False
    return not any(one.is_open and one.heard_at > seat.refused_s[process] for one in seat.connections)
