"""Hedged requests: when a response is late, the next address is asked too, and the first good response counts.

The wait grows with the time that responses usually take, so that a slow link or an overloaded cluster does not get
every request twice.
"""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from typing import Any

from aiohttp import ClientResponse

#: No response is late before this time, which exceeds a retransmission by TCP and a node's own hedge.
WAIT_S_MIN = 0.5
#: A response is late after this multiple of the usual time.
LATE_FACTOR = 3
#: Weight of the latest response in the usual time.
SMOOTHING = 0.1

Attempt = Callable[[], Coroutine[Any, Any, ClientResponse]]


class Hedging:
    """Hedges the requests of one client. Only for requests that may be sent twice."""

    def __init__(self) -> None:
        self._usual_s = 0.0

    @property
    def wait_s(self) -> float:
        """The time after which a response is late."""
        return max(WAIT_S_MIN, LATE_FACTOR * self._usual_s)

    async def first(
        self, attempts: Sequence[Attempt], is_unfit: Callable[[int, ClientResponse], bool]
    ) -> tuple[int, ClientResponse]:
        """Return the first good response and the index of its attempt; failing that, the outcome of the last to end.

        attempts: each begins when the one before it is late or has failed.
        is_unfit: whether the response to the attempt with an index is a reason to ask the next address.
        """
        tasks: list[asyncio.Task[ClientResponse]] = []
        running: set[asyncio.Task[ClientResponse]] = set()
        try:
            while True:
                if len(tasks) < len(attempts):
                    tasks.append(asyncio.create_task(self._timed(attempts[len(tasks)])))
                    running.add(tasks[-1])
                has_more = len(tasks) < len(attempts)
                wait_s = self.wait_s if has_more else None
                done, _ = await asyncio.wait(running, timeout=wait_s, return_when=asyncio.FIRST_COMPLETED)
                for index in sorted(map(tasks.index, done)):
                    task = tasks[index]
                    running.remove(task)
                    if task.exception() is not None or is_unfit(index, task.result()):
                        is_final = not running and not has_more
                    else:
                        # An overloaded node refuses sooner than a slow one succeeds.
                        is_final = not running or task.result().status < 500
                    if is_final:
                        return index, tasks.pop(index).result()
        finally:
            for task in tasks:
                task.cancel()
                task.add_done_callback(_discard)

    async def _timed(self, attempt: Attempt) -> ClientResponse:
        clock = asyncio.get_running_loop().time
        began_s = clock()
        response = await attempt()
        # The cap keeps one pause, of a node or of this process, from delaying the next hedges.
        took_s = min(clock() - began_s, 2 * self.wait_s)
        self._usual_s += SMOOTHING * (took_s - self._usual_s)
        return response


def _discard(task: asyncio.Task[ClientResponse]) -> None:
    if not task.cancelled() and task.exception() is None:
        task.result().release()
