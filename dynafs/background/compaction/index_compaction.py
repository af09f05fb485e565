"""Compaction of the index, which frees the space of deleted and overwritten small files.

Small files are stored inside their records, so their old values stay in the index's table files until those are
rewritten. The store divides the index into key ranges, called *slices*, and estimates the dead bytes in each. The
storage engine drops only values that were overwritten or deleted, so a wrong estimate loses nothing.

A node without replicas also keeps a checkpoint of its index, here called the *copy*. The deleted files take space there
too, until the copy is replaced.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Protocol

from dynafs.cluster.jobs.job import Job
from dynafs.errors import StoreFull
from dynafs.local.ports import Store

#: Slices of the index that are compacted at once while there is room. Each step also rewrites the newest tables.
STEP_SLICES_MAX = 8
#: Slices that `compact_spare` compacts however little of them is dead, so that a small index keeps nothing deleted.
SPARE_SLICES = 4
#: Retries on a full disk. They can succeed because the store reopens an index that has run out of space, and gives it
#: more of the disk space that it holds in reserve (the ballast).
RETRIES_MAX = 2
RETRY_S = 1.0


class IndexCopy(Protocol):
    """The checkpoint of a node, which contains the small files too."""

    async def give_way(self) -> None:
        """Postpone a checkpoint in progress, which keeps the replaced tables on the disk."""
        ...

    async def follow(self, job: Job, dead_bytes: int) -> int:
        """Replace the checkpoint if that is worthwhile, now that `dead_bytes` have left the index.

        A requested run waits for that, and gets the number of freed bytes. Raises StoreError.
        """
        ...


class IndexCompactor:
    """Compacts the deadest slices of one node's index."""

    def __init__(self, store: Store, job: Job, step: Callable[[int], Awaitable[None]]) -> None:
        """Set up the compaction of a store's index.

        step: called with the number of bytes just rewritten. It pauses to keep to the job's rate limit.
        """
        self._store = store
        self._job = job
        self._step = step
        self.copy: IndexCopy | None = None
        #: bytes freed in the index and its checkpoint since the node started
        self.freed_bytes = 0
        #: dead bytes that have left the index since the copy was last told
        self._dropped_bytes = 0
        #: `Store.replaced_record_bytes` when `compact_spare` last did its work
        self._last_replaced_bytes: int | None = None

    async def compact(self, share_min: float, turn_s: float) -> bool:
        """Compact the slices of which at least `share_min` is dead. Raises StoreError.

        Returns False if `turn_s` has run out before all were done.
        """
        loop = asyncio.get_running_loop()
        until_s = loop.time() + turn_s
        left_bytes = self._store.dead_index_bytes()
        # Stop after what was dead at the start, or the loop would chase the writes of clients.
        while left_bytes >= 0:
            dead_bytes = await self._compact_once(share_min, 1 if self._store.reached_mark() else STEP_SLICES_MAX)
            if dead_bytes is None:
                break
            if loop.time() > until_s:
                return False
            left_bytes -= dead_bytes
        return True

    async def compact_spare(self) -> None:
        """Compact a few slices however little of them is dead. Raises StoreError.

        Unless the run was requested, this does nothing if no record was replaced since the last call, so that an idle
        disk can sleep.
        """
        replaced_bytes = self._store.replaced_record_bytes()
        if replaced_bytes != self._last_replaced_bytes or self._job.is_requested:
            for _ in range(SPARE_SLICES):
                if self._store.dead_index_bytes():
                    await self._compact_once(0.0, 1)
            self._last_replaced_bytes = replaced_bytes

    async def _compact_once(self, share_min: float, slices_max: int) -> int | None:
        """Compact up to `slices_max` slices; return their dead bytes, or None if no slice has enough of them."""
        store = self._store
        if self.copy is not None and store.is_full() and store.dead_index_bytes(share_min):
            await self.copy.give_way()
        before_bytes = store.index_size_bytes()
        if (compacted := await self._attempt(share_min, slices_max)) is None:
            return None
        dead_bytes, size_bytes = compacted
        self.freed_bytes += max(before_bytes - store.index_size_bytes(), 0)
        self._dropped_bytes += dead_bytes
        self._job.progress.advance(dead_bytes)
        await self._step(max(size_bytes - dead_bytes, 0))
        return dead_bytes

    async def _attempt(self, share_min: float, slices_max: int) -> tuple[int, int] | None:
        """Compact slices, with retries on a full disk; return their dead and total bytes, or None if none was due."""
        for _ in range(RETRIES_MAX):
            try:
                return await self._store.compact_records(share_min, slices_max)
            except StoreFull:
                await self._job.step(RETRY_S)
        return await self._store.compact_records(share_min, slices_max)

    async def update_copy(self) -> None:
        """Tell the checkpoint how much the index has shrunk, so that it can be replaced. Raises StoreError."""
        if self.copy is not None:
            dead_bytes = self._dropped_bytes
            self._dropped_bytes = 0
            self.freed_bytes += await self.copy.follow(self._job, dead_bytes)
