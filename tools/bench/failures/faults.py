"""The ways in which the last node fails and comes back."""

import asyncio
import signal
import time
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from tools.bench.deployed.store import Store
from tools.bench.failures.disk import Disk

#: A node or disk that is slow stands still and runs in turn, for this long.
STALLED_S = 0.9
RUNNING_S = 0.1


class FailingNode(NamedTuple):
    """The node that fails. Each method is a fault, and returns when the fault ends."""

    store: Store
    number: int
    disk: Disk | None

    async def stay_healthy(self, duration_s: float) -> None:
        await asyncio.sleep(duration_s)

    async def restart(self, duration_s: float) -> None:
        await self._end(signal.SIGTERM, duration_s)

    async def kill(self, duration_s: float) -> None:
        await self._end(signal.SIGKILL, duration_s)

    async def _end(self, how: signal.Signals, duration_s: float) -> None:
        self.store.send_signal(self.number, how)
        await asyncio.sleep(duration_s)
        await asyncio.to_thread(self.store.restart, self.number)

    async def freeze(self, duration_s: float) -> None:
        self.store.send_signal(self.number, signal.SIGSTOP)
        try:
            await asyncio.sleep(duration_s)
        finally:
            self.store.send_signal(self.number, signal.SIGCONT)

    async def stutter(self, duration_s: float) -> None:
        await _intermittently(self.freeze, duration_s)

    async def hang_disk(self, duration_s: float) -> None:
        assert self.disk is not None
        await self.disk.hang(duration_s)

    async def slow_disk(self, duration_s: float) -> None:
        await _intermittently(self.hang_disk, duration_s)


async def _intermittently(stall: Callable[[float], Awaitable[None]], duration_s: float) -> None:
    end_s = time.monotonic() + duration_s
    while time.monotonic() < end_s:
        await stall(STALLED_S)
        await asyncio.sleep(RUNNING_S)


class Fault(NamedTuple):
    """A row of the table. is_busy: further clients write as fast as they can when the fault begins."""

    inject: Callable[[FailingNode, float], Awaitable[None]]
    needs_disk: bool = False
    is_busy: bool = False


FAULTS = {
    "none": Fault(FailingNode.stay_healthy),
    "restart": Fault(FailingNode.restart),
    "kill": Fault(FailingNode.kill),
    "freeze": Fault(FailingNode.freeze),
    "stutter": Fault(FailingNode.stutter),
    "disk_slow": Fault(FailingNode.slow_disk, needs_disk=True),
    "disk_hang": Fault(FailingNode.hang_disk, needs_disk=True),
    "busy_none": Fault(FailingNode.stay_healthy, is_busy=True),
    "busy_kill": Fault(FailingNode.kill, is_busy=True),
}
