"""Compaction of the index, which frees the space of deleted and overwritten small files."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Protocol

from dynafs.errors import StoreFull
from dynafs.jobs.job import Job
from dynafs.ports import Store

#: Slices of the index that are compacted at once while there is room. Each step also rewrites the newest tables.
STEP_SLICES_MAX = 8
#: Slices that a thorough run compacts however little of them is dead, so that a small index keeps nothing deleted.
SPARE_SLICES = 4
#: An index that has run out of space, maybe long before, is reopened by the next attempt, with more of the ballast.
RETRIES_MAX = 2
RETRY_S = 1.0


class IndexCopy(Protocol):
    """The checkpoint of a node, which contains the small files too."""

    async def give_way(self) -> None:
        """Postpone a checkpoint in progress, which keeps the replaced tables on the disk."""
        ...

    async def follow(self, job: Job, dead_bytes: int) -> int:
        """Replace the checkpoint if that is worth it, now that this much has left the index. A requested run waits for
        that, and gets the freed bytes. Raises StoreError."""
        ...


class IndexCompactor:
    """Compacts the deadest slices of one node's index."""

    def __init__(self, store: Store, job: Job, step: Callable[[int], Awaitable[None]]) -> None:
        """step: ends a step of the job that has rewritten so many bytes."""
        self._store = store
        self._job = job
        self._step = step
        self.copy: IndexCopy | None = None
        #: by index and checkpoint, since the start
        self.freed_bytes = 0
        #: dead bytes that have left the index since the copy was last told
        self._dropped_bytes = 0
        #: `Store.replaced_record_bytes` when spare slices were last compacted
        self._spared_at: int | None = None

    async def compact(self, share_min: float, turn_s: float) -> bool:
        """Compact the slices with this dead share for one turn; return whether all are done. Raises StoreError."""
        loop = asyncio.get_running_loop()
        until_s = loop.time() + turn_s
        left_bytes = self._store.dead_index_bytes()
        # Beyond that, it would only be chasing the writes of clients.
        while left_bytes >= 0:
            dead_bytes = await self._compact_once(share_min, 1 if self._store.reached_mark() else STEP_SLICES_MAX)
            if dead_bytes is None:
                break
            if loop.time() > until_s:
                return False
            left_bytes -= dead_bytes
        return True

    async def compact_spare(self) -> None:
        """Compact a few more slices, unless the disk is idle and should stay so. Raises StoreError."""
        replaced_bytes = self._store.replaced_record_bytes()
        if replaced_bytes != self._spared_at or self._job.is_requested:
            for _ in range(SPARE_SLICES):
                if self._store.dead_index_bytes():
                    await self._compact_once(0.0, 1)
            self._spared_at = replaced_bytes

    async def _compact_once(self, share_min: float, slices_max: int) -> int | None:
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
        for _ in range(RETRIES_MAX):
            try:
                return await self._store.compact_records(share_min, slices_max)
            except StoreFull:
                await self._job.step(RETRY_S)
        return await self._store.compact_records(share_min, slices_max)

    async def update_copy(self) -> None:
        """Let the checkpoint follow. Raises StoreError."""
        if self.copy is not None:
            dead_bytes = self._dropped_bytes
            self._dropped_bytes = 0
            self.freed_bytes += await self.copy.follow(self._job, dead_bytes)
