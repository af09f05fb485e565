"""Watches the data that waits to be freed: starts a reclaim on a full disk, and reports a backlog that grows.

It looks at counters only, and not at all while nothing waits.
"""

import asyncio
import math
from contextlib import suppress

from dynafs.api.operating.status import Problem
from dynafs.api.sizes import human_size
from dynafs.config import HealingSettings
from dynafs.errors import StoreError
from dynafs.healing.compaction import CLOSE_SIZE_BYTES_MIN, Compactor
from dynafs.healing.deleted_backlog import DeletedBacklog
from dynafs.membership.cluster import Cluster
from dynafs.observe.supervision import supervised
from dynafs.ports import Store
from dynafs.reclaim.reclaimer import Reclaimer

#: Between two looks. A reclaim starts this long after a delete, and so serves those that follow it too.
LOOK_S = 5.0
#: Entries of the queue that are counted at once. Writes of chunks wait for that long.
PAGE_REFERENCES = 256
#: A reclaim that has changed nothing is repeated after this many times its duration, unless more is deleted.
RETRY_FACTOR = 4
#: A backlog is reported when it is this many times as old as the waits of its job explain, and at least this old.
LATE_FACTOR, LATE_S_MIN = 4, 3600.0
#: Dead bytes that compaction leaves in small open segments.
DEAD_BYTES_KEPT = 2 * CLOSE_SIZE_BYTES_MIN


class BacklogAge:
    """How long a job has needed so far to free as much as once waited for it. Under a steady flow a backlog is never
    empty, and after a mass delete it is large, so its size does not tell whether the job keeps pace."""

    def __init__(self, usual_s: float) -> None:
        """usual_s: how long data waits for a job that keeps pace."""
        self._late_s = max(LATE_FACTOR * usual_s, LATE_S_MIN)
        self.size_bytes = self._owed_bytes = 0
        self.age_s = self._since_s = 0.0

    def note(self, size_bytes: int, now_s: float) -> None:
        """Take a sample."""
        self._owed_bytes -= max(self.size_bytes - size_bytes, 0)
        if self._owed_bytes <= 0:
            self._owed_bytes, self._since_s = size_bytes, now_s
        self.size_bytes, self.age_s = size_bytes, now_s - self._since_s

    @property
    def is_late(self) -> bool:
        """Whether the job has fallen behind."""
        return self.age_s > self._late_s


class BacklogWatch:
    """Watches the backlogs of one node's collection and compaction."""

    def __init__(
        self,
        cluster: Cluster,
        store: Store,
        deleted: DeletedBacklog,
        compactor: Compactor,
        reclaimer: Reclaimer,
        settings: HealingSettings,
    ) -> None:
        self._cluster, self._store, self._now_s = cluster, store, cluster.loop.time
        self._deleted, self._compactor, self._reclaimer = deleted, compactor, reclaimer
        self._collection = BacklogAge(settings.collection_grace_s + 3 * settings.collection_interval_s)
        self._compaction = BacklogAge(1.5 * settings.compaction_interval_s)
        self._changed = asyncio.Event()
        deleted.on_changed, deleted.reclaims = self._changed.set, self._reclaims
        #: the size of the deleted data when the last reclaim was started here, and the time at which to try that again
        self._tried_bytes, self._retry_s = 0, -math.inf
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Start watching."""
        self._task = supervised("watch for deleted data", self._watch)

    async def close(self) -> None:
        """Stop watching."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)

    async def _watch(self) -> None:
        while True:
            self._changed.clear()
            with suppress(StoreError):  # the status reports a failing index
                while not await self._store.count_deleted(PAGE_REFERENCES):
                    pass
            self._look()
            if not (self._collection.size_bytes or self._compaction.size_bytes):
                await self._changed.wait()
            await asyncio.sleep(LOOK_S)

    def _look(self) -> None:
        now_s, size_bytes = self._now_s(), self._deleted.size_bytes
        self._collection.note(size_bytes, now_s)
        self._compaction.note(max(self._compactor.backlog_bytes - DEAD_BYTES_KEPT, 0), now_s)
        if self._reclaimer.is_running:
            self._retry_s += RETRY_FACTOR * LOOK_S
        elif not self._is_needed():
            self._tried_bytes = 0
        elif size_bytes != self._tried_bytes or now_s >= self._retry_s:
            self._tried_bytes, self._retry_s = size_bytes, now_s + RETRY_FACTOR * LOOK_S
            self._reclaimer.start(is_automatic=True)

    def _is_needed(self) -> bool:
        """Return whether the disk is full, and a reclaim has a chance to help."""
        if not self._deleted.size_bytes or not self._store.is_full():
            return False
        return self._deleted.left_s is not None and not self._reclaimer.job.status.is_paused

    def _reclaims(self) -> bool:
        return self._reclaimer.is_running or (self._is_needed() and self._deleted.size_bytes != self._tried_bytes)

    def problems(self) -> list[Problem]:
        """Return a warning for each job that has fallen behind."""
        me, found = self._cluster.me, []
        for job, backlog in ("collection", self._collection), ("compaction", self._compaction):
            if not backlog.is_late:
                continue
            size, hours = human_size(backlog.size_bytes), backlog.age_s / 3600
            text = f"{job} is falling behind: {size} of deleted data waits, some of it for {hours:.0f} h"
            action = f"run `dynafs space reclaim`; `dynafs jobs --node {me}` shows what holds the job back"
            if backlog is self._collection and (awaited := self._deleted.awaited):
                # The problem of that member has the next step.
                text, action = f"{text}; it needs {', '.join(awaited)}", ""
            found.append(Problem("warning", text, action))
        return found
