"""The space of strays: copies that a node still holds although other nodes own them, as after a ring change.

Collection finds the chunks among them, handoff drops each one once its owners have verified their copies, and
compaction frees what was dropped. These counts connect the three, and tell the status what is left. They are estimates,
and decide no removal.
"""

import math
from collections.abc import Awaitable, Callable, Iterable

from dynafs.api.operating.jobs import JobStatus
from dynafs.background.repair.cold_rows import load_rows
from dynafs.core.wire.messages.ring import OldCopies
from dynafs.local.ports import Clock, Store

#: Time without a dropped copy after which handoff counts as done.
QUIET_S = 3.0
#: Less is worth neither a run of compaction nor a mention in the status.
FREEING_BYTES_MIN = 1 << 20


class StraySpace:
    """Counts the strays of one node by their uncompressed size.

    handoff: the status of the handoff job.
    free: asks compaction to free a number of bytes.
    """

    def __init__(self, store: Store, clock: Clock, handoff: JobStatus, free: Callable[[int], Awaitable[None]]) -> None:
        self._store = store
        self._now_s = clock.monotonic_s
        self._free = free
        self._handoff = handoff
        self._dropped_s = -math.inf
        #: the size of the stray chunks that are still stored
        self._held_bytes = 0
        #: the size of the strays that were dropped, but not yet reported to compaction
        self._dropped_bytes = 0
        #: the jobs that look for strays, each with the runs that it had begun when the ring changed
        self._searches: list[tuple[JobStatus, int]] = []

    def expect_search(self, jobs: Iterable[JobStatus]) -> None:
        """Note that the counts are incomplete until the next run of these jobs has ended."""
        self._searches = [(job, job.begun) for job in jobs]

    def report(self, owed_bytes: int) -> OldCopies:
        """Return the figures for the node's status. `owed_bytes` is what compaction has yet to free."""
        sought_by = tuple(job.name for job, begun in self._searches if job.runs + job.failures <= begun)
        return OldCopies(self._held_bytes + self._dropped_bytes, owed_bytes, sought_by)

    def is_dropping(self) -> bool:
        """Return whether more is likely to be dropped soon."""
        is_handing_over = self._held_bytes > 0 and self._handoff.state == "busy"
        return is_handing_over or self._now_s() - self._dropped_s < QUIET_S

    def begin_count(self) -> None:
        """Reset the count, because each run of garbage collection finds all remaining stray chunks again."""
        self._held_bytes = 0

    async def count(self, chunk_ids: Iterable[bytes]) -> None:
        """Count chunks that other nodes own. Raises StoreError."""
        distinct = sorted(set(chunk_ids))
        await load_rows(self._store.load_chunks, distinct)
        self._held_bytes += sum(map(self._store.chunk_size_bytes, distinct))

    def note_chunk_dropped(self, size_bytes: int) -> None:
        """Count a chunk that has become dead space."""
        self._held_bytes = max(self._held_bytes - size_bytes, 0)
        self.note_dropped(size_bytes)

    def note_dropped(self, size_bytes: int) -> None:
        """Count bytes that have become dead space."""
        self._dropped_bytes += size_bytes
        self._dropped_s = self._now_s()

    async def pass_on(self) -> None:
        """Have compaction free what was dropped. Raises StoreError."""
        if self._dropped_bytes >= FREEING_BYTES_MIN:
            size_bytes = self._dropped_bytes
            self._dropped_bytes = 0
            await self._free(size_bytes)
