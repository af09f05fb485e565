"""Idle peers of a node: members of its ring that connect to it, gossip, reply, and send the requests of an idle node.

All of them run in one process, each on its own loopback address.

    quiet_peers.py SETTINGS NODE    SETTINGS: the node's settings file; NODE: its name
"""

import asyncio
import random
import sys
from functools import partial
from pathlib import Path

import msgspec
import uvloop

from dynafs.cluster.membership.gossip import Gossip, GossipObserver, NodeInfo
from dynafs.config import Settings, load_settings, split_address
from dynafs.core.ring import leaves_per_partition
from dynafs.core.ring.transition import RingState
from dynafs.core.wire.handshake import WIRE_VERSION, Hello
from dynafs.core.wire.messages.codec import Request
from dynafs.core.wire.messages.records import (
    CountHints,
    HintCounts,
    PulledRecords,
    PullRecords,
    ReadRecord,
    RecordReply,
    ScannedRecords,
    ScanRecords,
)
from dynafs.core.wire.messages.ring import AskIntroduction, AskStatus, Introduction, NodeStatus, ReadRing, RingReply
from dynafs.core.wire.messages.trees import CompareTrees, Differing
from dynafs.core.wire.ring import encode_ring_state
from dynafs.errors import DynafsError, NotFound
from dynafs.local.peers import PeerListener, PeerPool
from dynafs.local.peers.credentials import Credentials
from dynafs.local.ports import Answer
from dynafs.node import ring_of
from dynafs.system import SystemClock

#: Intervals in which an idle node asks each peer for the ring state, and compares trees with it.
RING_INTERVAL_S, TREES_INTERVAL_S = 60.0, 600.0
NO_ROWS = msgspec.msgpack.encode([])
#: The tree sum of an empty partition.
NOTHING = bytes(16)
RECEIVE_BYTES_MAX = 1 << 20


class QuietPeer:
    """One member of the ring, with an empty disk."""

    def __init__(self, settings: Settings, state: RingState, document: bytes, name: str, beside: str) -> None:
        """document: the encoded ring state. beside: the node to connect to."""
        self._settings, self._document, self._name, self._beside = settings, document, name, beside
        self._version, self._epoch = state.version, state.newest.epoch
        self._digest, self._addresses = state.newest.digest, {m.node: m.address for m in settings.cluster.members}
        self._shared = [p for p, nodes in enumerate(state.newest.owners) if name in nodes and beside in nodes]
        self._span = leaves_per_partition(state.newest.partition_count)

    async def start(self) -> None:
        settings, name, clock = self._settings, self._name, SystemClock()
        secret = settings.cluster.secret.encode()
        hello = Hello(WIRE_VERSION, settings.cluster.id, name, "control", self._digest)
        credentials = Credentials(hello, [secret], clock, settings.peers)
        self._listener = PeerListener(credentials, settings.timeouts, self._handle, lambda *_: None, RECEIVE_BYTES_MAX)
        host, port = split_address(self._addresses[name])
        await self._listener.start(self._addresses[name])
        info = NodeInfo(port=str(port), ring=str(self._version), epoch=str(self._epoch), wire=str(WIRE_VERSION))
        self._gossip = Gossip(name, settings.cluster.id, [secret], b"", info, GossipObserver())
        await self._gossip.start(host, 0)
        others = {self._beside: self._addresses[self._beside]}
        self._pool = PeerPool(credentials, others, settings.timeouts, clock, settings.limits.peer_calls_max)

    def _handle(self, peer: str, request: Request, body: bytes | bytearray) -> Answer:  # noqa: ARG002
        cluster = self._settings.cluster
        match request:
            case ReadRing():
                return Answer(RingReply(self._version), self._document)
            case AskIntroduction():
                introduction = Introduction(
                    cluster.n,
                    cluster.r,
                    cluster.w,
                    cluster.partitions,
                    self._digest,
                    self._gossip.port,
                    self._addresses,
                )
                return Answer(introduction, self._document)
            case PullRecords():
                return Answer(PulledRecords(None, knows_other=False, generation=self._name), NO_ROWS)
            case CompareTrees():
                return Answer(Differing([]))
            case ScanRecords():
                return Answer(ScannedRecords(None), NO_ROWS)
            case CountHints():
                return Answer(HintCounts({}))
            case ReadRecord():
                return Answer(RecordReply(b""))
            case AskStatus():
                return Answer(NodeStatus(self._version, self._epoch, 0, SystemClock().wall_ms()))
            case _:
                print(f"{self._name}: {type(request).__name__} cannot be answered", file=sys.stderr, flush=True)
                raise NotFound("answer", type(request).__name__)

    async def live(self) -> None:
        """Send the requests of an idle node."""
        rows = [(partition * self._span).to_bytes(2, "big") for partition in self._shared]
        trees = msgspec.msgpack.encode([(first, NOTHING) for first in rows])
        compare = CompareTrees("chunks", self._span)
        await asyncio.gather(
            self._ask_always(RING_INTERVAL_S, partial(self._pool.call, self._beside, ReadRing(), timeout_s=4.0)),
            *(
                self._ask_always(
                    TREES_INTERVAL_S,
                    partial(self._pool.call, self._beside, compare, trees, timeout_s=4.0, is_bulk=True),
                )
                for compare in (CompareTrees("records", self._span), compare)
                if self._shared
            ),
        )

    async def _ask_always(self, interval_s: float, call: "partial[asyncio.Future[Answer]]") -> None:
        await asyncio.sleep(random.uniform(0, interval_s))
        while True:
            try:
                await call()
            except DynafsError as error:
                print(f"{self._name}: {error.message}", file=sys.stderr, flush=True)
            await asyncio.sleep(interval_s * random.uniform(0.5, 1.5))


async def main() -> None:
    """Run all members but the node until the process is killed."""
    settings = load_settings(Path(sys.argv[1]), {})
    beside = sys.argv[2]
    state = RingState.first(ring_of(settings))
    document = encode_ring_state(state)
    names = [member.node for member in settings.cluster.members if member.node != beside]
    peers = [QuietPeer(settings, state, document, name, beside) for name in names]
    for peer in peers:
        await peer.start()
    print("ready", flush=True)
    await asyncio.gather(*(peer.live() for peer in peers))


if __name__ == "__main__":
    uvloop.run(main())
