"""Finds a node's cluster from a few known addresses (its seeds), and joins the node to the cluster's gossip.

A node without members in its settings asks its seeds, until one replies, for the parameters of the cluster, its ring
state and the addresses of its members. Each node also asks every connected peer that is missing from gossip for its
gossip port, and contacts it there. Host names are resolved again at each attempt, because containers change addresses.

Machines may swap addresses. So a node that cannot reach a member also tries its *leads*: its own former address, and
each address at which an unexpected node has answered. One contact is enough: gossip then shows where the others are.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Any

import msgspec

from dynafs.cluster.membership.gossip import Gossip
from dynafs.core.ring import PARTITION_COUNT_MAX
from dynafs.core.ring.names import PORT_MAX, is_address, is_node_name
from dynafs.core.wire.messages.ring import AskIntroduction, Introduction
from dynafs.core.wire.ring import decode_ring_state
from dynafs.errors import DynafsError, PeerUnreachable, RemoteProtocolError
from dynafs.local.observe.events import get_logger
from dynafs.local.observe.supervision import cancel_and_wait, supervised
from dynafs.local.ports import Answer

log = get_logger()

#: Pause between two rounds of contacting peers that are missing from gossip.
RETRY_S = 1.0
#: Pause between two rounds of contacting the seeds, once gossip has other members.
SEEDS_INTERVAL_S = 30.0
#: Longest pause between two rounds of looking for members at other addresses.
SEARCH_INTERVAL_S = 4.0

#: Sends AskIntroduction to HOST:PORT. Returns the reply and the address that the host name resolved to.
AskAt = Callable[[str], Awaitable[tuple[Answer[Any], str]]]
OnAddresses = Callable[[Mapping[str, str]], None]


class ClusterParameters(msgspec.Struct, frozen=True):
    """The parameters a cluster was founded with, fetched from a seed and stored in the data directory."""

    n: int
    r: int
    w: int
    partitions: int
    ring_digest: bytes


async def find_cluster(seeds: Sequence[str], ask_at: AskAt) -> tuple[Introduction, bytes]:
    """Return the introduction and the encoded ring state of the first seed that replies. Retries until one does."""
    logged: dict[str, str] = {}
    while True:
        for seed in seeds:
            try:
                answer, _ = await ask_at(seed)
                decode_ring_state(answer.body)
                return checked_introduction(answer), bytes(answer.body)
            except (DynafsError, OSError) as error:
                # Log only the reason of PeerUnreachable: its message would name the node, which is not known yet.
                reason = error.reason if isinstance(error, PeerUnreachable) else str(error) or type(error).__name__
                if logged.get(seed) != reason:
                    logged[seed] = reason
                    log.warning("seed.unanswered", address=seed, reason=reason)
        await asyncio.sleep(RETRY_S)


def checked_introduction(answer: Answer[Any]) -> Introduction:
    """Return the introduction in a peer's reply, without invalid addresses.

    Raises RemoteProtocolError for another kind of reply, or for parameters that no cluster can have.
    """
    intro = answer.message
    if not isinstance(intro, Introduction):
        raise RemoteProtocolError(f"expected Introduction, got {type(intro).__name__}")
    count = intro.partitions
    has_valid_quorums = all(1 <= copies <= intro.n for copies in (intro.n, intro.r, intro.w))
    has_valid_partitions = 1 <= count <= PARTITION_COUNT_MAX and count.bit_count() == 1  # a power of two
    has_valid_port = 0 <= intro.gossip_port <= PORT_MAX
    if not (has_valid_quorums and has_valid_partitions and has_valid_port):
        raise RemoteProtocolError(
            f"invalid cluster parameters: n={intro.n} r={intro.r} w={intro.w} partitions={count} "
            f"gossip_port={intro.gossip_port}"
        )
    usable = {node: address for node, address in intro.addresses.items() if is_node_name(node) and is_address(address)}
    return msgspec.structs.replace(intro, addresses=usable)


class Discovery:
    """Connects one node to its cluster's gossip, and announces the node's own state there."""

    def __init__(
        self,
        gossip: Gossip,
        call: Callable[[str, AskIntroduction], Awaitable[Answer[Any]]],
        host_of: Callable[[str], str],
        peers: Callable[[], Sequence[str]],
        info: Callable[[], Mapping[str, str]],
    ) -> None:
        """Create the discovery of a node. Nothing is contacted before `start`.

        call: sends a request to a connected peer.
        host_of: returns a connected peer's host, and "" for any other node.
        peers: returns the nodes that gossip should include.
        info: returns current values for fields of NodeInfo.
        """
        self._gossip = gossip
        self._call = call
        self._host_of = host_of
        self._peers = peers
        self._info = info
        self._tasks: list[asyncio.Task[None]] = []
        #: set once each seed has replied or failed
        self.seeds_tried = asyncio.Event()

    def start(self, seeds: Sequence[str], ask_at: AskAt, on_addresses: OnAddresses) -> None:
        """Start contacting peers and seeds.

        on_addresses: called with {node: HOST:PORT} as reported by a seed.
        """
        self._tasks.append(supervised("introduction to peers", self._join_peers))
        if seeds:
            join_seeds = partial(self._join_seeds, seeds, ask_at, on_addresses)
            self._tasks.append(supervised("introduction to seeds", join_seeds))
        else:
            self.seeds_tried.set()

    def search(self, leads: Callable[[], Collection[str]], ask_at: AskAt, on_addresses: OnAddresses) -> None:
        """Start looking for members that may have moved to another address.

        leads: returns the addresses to try.
        """

        async def follow_leads() -> None:
            pause_s = RETRY_S
            while True:
                await asyncio.sleep(pause_s)
                addresses = leads()
                await asyncio.gather(*(self._join_at(address, ask_at, on_addresses) for address in addresses))
                pause_s = min(2 * pause_s, SEARCH_INTERVAL_S) if addresses else RETRY_S

        self._tasks.append(supervised("search for moved members", follow_leads))

    async def greet_peers(self) -> None:
        """Tell each connected peer about this node now; gossip would take some rounds to reach them all."""
        hosts = [(node, self._host_of(node)) for node in self._peers()]
        await asyncio.gather(*(self._join_peer(node, host) for node, host in hosts if host))

    async def _join_peers(self) -> None:
        """Keep announcing this node's state, and contact each connected peer that is missing from gossip."""
        while True:
            await self._gossip.announce(**self._info())
            for node in self._peers():
                if node not in self._gossip.members and (host := self._host_of(node)):
                    await self._join_peer(node, host)
            await asyncio.sleep(RETRY_S)

    async def _join_peer(self, node: str, host: str) -> None:
        try:
            intro = checked_introduction(await self._call(node, AskIntroduction()))
        except DynafsError as error:
            log.debug("gossip.unanswered", host=host, port=0, reason=error.message)
            return
        await self._gossip.join(host, intro.gossip_port)

    async def _join_at(self, address: str, ask_at: AskAt, on_addresses: OnAddresses) -> None:
        """Ask the node at an address for the addresses of the members, and join gossip through it."""
        try:
            answer, host = await ask_at(address)
            intro = checked_introduction(answer)
        except (DynafsError, OSError) as error:
            log.debug("gossip.unanswered", host=address, port=0, reason=str(error))
            return
        on_addresses(intro.addresses)
        await self._gossip.join(host, intro.gossip_port)

    async def _join_seeds(self, seeds: Sequence[str], ask_at: AskAt, on_addresses: OnAddresses) -> None:
        while True:
            await asyncio.gather(*(self._join_at(seed, ask_at, on_addresses) for seed in seeds))
            self.seeds_tried.set()
            await asyncio.sleep(SEEDS_INTERVAL_S if self._gossip.members else RETRY_S)

    async def close(self) -> None:
        """Stop contacting nodes."""
        await cancel_and_wait(*self._tasks)
