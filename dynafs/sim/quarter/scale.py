"""What differs from a real node, beyond what the simulator always leaves out.

All of `healing` and `timeouts` is default. Sizes are not: chunks have 16 KiB and segments 1 MiB, and the ring has 16
partitions. The scrub has no slowest pace, so that it plans a week for a few megabytes, as it would for terabytes.

An idle hour consists almost entirely of polls that find nothing. So nodes send no pings, which no fault here needs, and
while no node starts or stops and no client is active, the polls in `POLLS` slow down. The ring never changes, and
nodes ask each other for it every 25 minutes instead of every minute.
"""

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from types import ModuleType

from dynafs.admin.census import loss_watch
from dynafs.background.rebalance import rebalancer
from dynafs.background.resync import refill
from dynafs.cluster.membership import peer_watch, rollback_watch
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.peers import SimPeers
from dynafs.sim.environment.world import KIB, World

CHUNK_BYTES = 16 * KIB
#: (module, its constant): the looks for peers that came up, changes of the disk to report, and lost chunks
POLLS = (
    (peer_watch, "CHECK_INTERVAL_S"),
    (refill, "RETRY_S_MAX"),
    (rollback_watch, "BUSY_S"),
    (loss_watch, "RECHECK_S"),
)
SLOW_POLL_S = 300.0
RING_POLL_S = 1500.0


def options_for(nodes: int, seed: int = 0) -> WorldOptions:
    """Return a world in which every node has a replica."""
    majority = nodes // 2 + 1
    return WorldOptions(
        seed=seed,
        nodes=nodes,
        n=nodes,
        r=majority,
        w=majority,
        chunk_kib=CHUNK_BYTES // KIB,
        has_busy_files=True,
        caps={"RATE_BYTES_PER_S_MIN": 1},
    )


def start_quietly(world: World, name: str) -> None:
    """Start a node that sends no pings, and seldom asks for the ring."""
    with _replaced([(rebalancer, "INTERVAL_S")], RING_POLL_S):
        world.start(name)
    peers = world.nodes[name].peers
    assert isinstance(peers, SimPeers)
    peers.is_pinging = False


def slow_polls() -> AbstractContextManager[None]:
    """Slow the polls down. They are back to normal `SLOW_POLL_S` after the end of the context."""
    return _replaced(POLLS, SLOW_POLL_S)


@contextmanager
def _replaced(constants: Sequence[tuple[ModuleType, str]], value: float) -> Iterator[None]:
    originals = [(module, name, getattr(module, name)) for module, name in constants]
    for module, name in constants:
        setattr(module, name, value)
    try:
        yield
    finally:
        for module, name, original in originals:
            setattr(module, name, original)
