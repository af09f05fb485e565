"""Trouble for one node at a time: it is killed, stopped for a while, or cut off, so that all messages arrive late."""

import asyncio
import random
import signal
from collections import Counter
from itertools import permutations

from tests.support.processes import ProcessCluster
from tests.support.proxy import Proxy

CALM_S = (0.2, 2.0)
TROUBLE_S = (0.2, 5.0)


class Trouble:
    """Breaks the nodes of a cluster, one after another."""

    def __init__(self, cluster: ProcessCluster, seed: int, *, has_kills_only: bool = False) -> None:
        self._cluster, self._rng = cluster, random.Random(seed)
        self._kinds = (self._kill,) if has_kills_only else (self._kill, self._stop, self._cut)
        #: {(node, peer that it calls): the proxy between them}
        self._links: dict[tuple[str, str], Proxy] = {}
        #: {kind of trouble: how often}
        self.counts: Counter[str] = Counter()

    async def connect(self) -> None:
        """Put a proxy between all nodes, which have not been started yet."""
        for node, peer in permutations(self._cluster.names, 2):
            link = self._links[node, peer] = Proxy(self._cluster.peer_port(peer))
            self._cluster.set_peer_address(node, peer, await link.start())

    async def make(self, ended: asyncio.Event) -> None:
        """Break nodes until an event is set. All nodes work again when this returns."""
        while not ended.is_set():
            await asyncio.sleep(self._rng.uniform(*CALM_S))
            break_node = self._rng.choice(self._kinds)
            self.counts[break_node.__name__.strip("_")] += 1
            await break_node(self._rng.choice(self._cluster.names), self._rng.uniform(*TROUBLE_S))

    async def _kill(self, node: str, lasts_s: float) -> None:
        await self._cluster.kill(node)
        await asyncio.sleep(lasts_s / 5)
        await self._cluster.start(node)

    async def _stop(self, node: str, lasts_s: float) -> None:
        process = self._cluster.processes[node]
        process.send_signal(signal.SIGSTOP)
        await asyncio.sleep(lasts_s)
        process.send_signal(signal.SIGCONT)

    async def _cut(self, node: str, lasts_s: float) -> None:
        links = [link for ends, link in self._links.items() if node in ends]
        for link in links:
            link.delay_s = lasts_s
        await asyncio.sleep(lasts_s)
        for link in links:
            link.delay_s = 0.0
