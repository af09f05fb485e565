"""The load on one store: requests start at a fixed pace, whether or not earlier ones have ended."""

import asyncio
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import count

from tools.bench.failures.client import Client, new_session
from tools.bench.failures.faults import FailingNode, Fault
from tools.bench.failures.kinds import KINDS, fill, put
from tools.bench.failures.results import Request
from tools.bench.machine import MIB
from tools.bench.peers.results import CaseFailed

#: Requests run for this long before the fault. Those of the warm-up, before that, count only if they fail.
WARM_UP_S = 1
BEFORE_S = 3
BUSY_WRITERS = 8
#: The busy writers stop this long after the fault began.
BUSY_S = 3


class Load:
    """Sends those of the chosen kinds that a store supports to its first node."""

    def __init__(self, node: FailingNode, kinds: Sequence[str]) -> None:
        self._node = node
        self._store = node.store
        self._kinds = [name for name in kinds if isinstance(node.store, KINDS[name].systems)]
        self._numbers: dict[str, Iterator[int]] = defaultdict(count)

    async def prepare(self) -> None:
        async with new_session(self._store.authority) as session:
            await fill(self._store, Client(session, self._store.url, self._store.signer, []), self._kinds)

    async def during(self, fault: Fault, fault_s: float, after_s: float) -> list[Request]:
        """Inject a fault, and return the requests from before it until `after_s` after its end."""
        requests: list[Request] = []
        async with new_session(self._store.authority) as session, asyncio.TaskGroup() as tasks:
            began_s = time.monotonic()
            fault_at_s = began_s + WARM_UP_S + BEFORE_S
            client = Client(session, self._store.url, self._store.signer, requests, fault_at_s=fault_at_s)
            for index, kind in enumerate(self._kinds):
                # The kinds are staggered, so that they do not arrive in bursts.
                first = replace(client, kind=kind, due_s=began_s + index / len(self._kinds) / KINDS[kind].per_s)
                tasks.create_task(self._pace(first, fault_at_s + fault_s + after_s))
            for _ in range(BUSY_WRITERS if fault.is_busy else 0):
                tasks.create_task(self._keep_busy(replace(client, kind="busy", due_s=began_s)))
            await asyncio.sleep(fault_at_s - time.monotonic())
            await fault.inject(self._node, fault_s)
        return [request for request in requests if request.error or request.start_s >= -BEFORE_S]

    async def _pace(self, first: Client, end_s: float) -> None:
        due_s = first.due_s
        async with asyncio.TaskGroup() as tasks:
            while due_s < end_s:
                await asyncio.sleep(due_s - time.monotonic())
                tasks.create_task(self._send(replace(first, due_s=due_s)))
                due_s += 1 / KINDS[first.kind].per_s

    async def _send(self, client: Client) -> None:
        with suppress(CaseFailed):  # the client has noted it
            await KINDS[client.kind].send(client, next(self._numbers[client.kind]))

    async def _keep_busy(self, client: Client) -> None:
        while time.monotonic() < client.fault_at_s + BUSY_S:
            with suppress(CaseFailed):
                await put(MIB, client, next(self._numbers[client.kind]))
