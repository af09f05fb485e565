"""Decides when an upload that waits for its client gives up its memory.

Problem: a slow client takes many seconds for a slice. Two hundred of them would fill the budget with unfinished
slices, and every other upload would wait for them.

Rule: while more than half of the budget is in use, an upload that waits for its client moves what it has to the spool.
If the spool refuses it, and memory is so short that other uploads are refused too, a client that is far behind the
minimum rate is disconnected.

Alternatives: a check on the arrival of each piece needs no timer, but misses the clients that pause.
"""

import asyncio
from collections.abc import Awaitable, Callable

from dynafs.cluster.admission.budget import ByteBudget
from dynafs.cluster.admission.reservation import Client
from dynafs.core.files.layout import SLICE_SIZE_BYTES
from dynafs.errors import Overloaded
from dynafs.objects.contents.open_chunk import KEPT_WITHOUT_SPOOL_PERCENT_MAX

#: Uploads are parked while more than this share of the budget is in use.
CROWDED_PERCENT = 50
#: Less is not worth a write and a slot of the spool.
PARKED_SIZE_BYTES_MIN = 16 << 10
#: Shorter than the time after which a budget disconnects clients.
CHECK_INTERVAL_S = 0.25
#: How far behind the minimum rate a client may be while there is neither memory nor room in the spool.
LAG_WITHOUT_SPOOL_S_MAX = 30.0

#: Moves the bytes of an upload to the spool. Raises Overloaded.
Park = Callable[[], Awaitable[None]]


class Parking:
    """Parks one upload between two of its pieces. The upload awaits `finish` before it touches its buffers."""

    def __init__(self, upload_buffers: ByteBudget, client: Client | None) -> None:
        self._upload_buffers = upload_buffers
        self._client = client
        self._park: Park | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._task: asyncio.Task[None] | None = None

    def allow(self, park: Park) -> None:
        """Note that the upload waits for its next piece."""
        self._park = park
        if self._timer is None and self._client is not None:
            self._timer = asyncio.get_running_loop().call_later(CHECK_INTERVAL_S, self._check, self._client)

    async def finish(self) -> None:
        """Begin no more parking until the next `allow`, and wait for the one under way."""
        self._park = None
        if self._task is not None:
            await self._task
            self._task = None

    def close(self) -> list[asyncio.Task[None]]:
        """Stop checking; return the tasks that are left to cancel."""
        if self._timer is not None:
            self._timer.cancel()
        tasks = [] if self._task is None else [self._task]
        self._park = self._timer = self._task = None
        return tasks

    def _check(self, client: Client) -> None:
        self._timer = None
        if self._park is None:
            return
        if client.is_waited_for and self._upload_buffers.held_bytes > self._share_bytes(CROWDED_PERCENT):
            self._task = asyncio.create_task(self._run(self._park, client))
        else:
            self.allow(self._park)

    async def _run(self, park: Park, client: Client) -> None:
        try:
            await park()
        except Overloaded:
            # Another upload needs one slice to keep, and one that arrives.
            is_full = self._upload_buffers.held_bytes + 2 * SLICE_SIZE_BYTES > self._share_bytes(
                KEPT_WITHOUT_SPOOL_PERCENT_MAX
            )
            if is_full and client.lag_s() >= LAG_WITHOUT_SPOOL_S_MAX:
                client.cut()
            elif self._park is not None:
                self.allow(park)

    def _share_bytes(self, percent: int) -> int:
        return self._upload_buffers.size_bytes * percent // 100
