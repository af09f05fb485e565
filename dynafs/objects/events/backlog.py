"""Delivers the pages that no outbox is working on: full ones, and those of nodes that have stopped.

Each node finds them in its own index. A page that has not changed between two scans falls to its first live owner. If
its writer is only slow or cut off, some events arrive twice.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

from dynafs.cluster.jobs.tasks import BoundedTasks, gather_bounded
from dynafs.core.files import Version
from dynafs.core.files.name import EVENTS_BUCKET
from dynafs.core.wire.messages.listings import PathRange
from dynafs.errors import DynafsError
from dynafs.local.observe import metrics
from dynafs.local.observe.events import get_logger
from dynafs.local.observe.failures import LASTING, UNPROVEN, count_failure
from dynafs.local.ports import Clock, Store
from dynafs.local.storage.index.stored import stored_record
from dynafs.objects.events.pages import (
    INTENTS,
    SENDS_AT_ONCE,
    Backlog,
    Deliver,
    Pages,
    QueuedEvent,
    entries_of,
    queue_of,
)

log = get_logger()

SCAN_S = 3.0
PAGE_ROWS = 128
#: Of the pages of one queue that fall to one node. Beyond it, the oldest are dropped.
BACKLOG_BYTES_MAX = 32 << 20
#: Scans after which another owner makes sure that the first one has a page.
REPAIR_AFTER_SCANS = 3
#: Such repairs per scan.
REPAIRS_MAX = 32


@dataclass(slots=True)
class _Found:
    """One version of a page that a scan has found.

    scans: the number of scans that have found it unchanged.
    done: the indexes of its entries that have been delivered.
    """

    row: Version
    scans: int = 0
    attempts: int = 0
    is_repaired: bool = False
    done: set[int] = field(default_factory=set)


class BacklogKeeper:
    """Works on each queue in a task of its own, so that a dead target holds up no other."""

    def __init__(
        self,
        store: Store,
        pages: Pages,
        deliver: Deliver,
        clock: Clock,
        tasks: BoundedTasks,
        held: Callable[[], set[str]],
    ) -> None:
        """Start without any known pages.

        held: returns the paths of the pages that this node's outboxes are still working on.
        """
        self._store = store
        self._pages = pages
        self._deliver = deliver
        self._clock = clock
        self._tasks = tasks
        self._held = held
        self._found: dict[str, _Found] = {}
        self._draining: set[str] = set()
        self._reported: set[str] = set()

    async def run(self) -> None:
        """Scan until cancelled."""
        while True:
            with suppress(DynafsError):  # of a disk or of peers, which have their own alerts
                await self._scan()
            await asyncio.sleep(SCAN_S)

    async def _scan(self) -> None:
        self._found = await self._list()
        own: dict[str, dict[str, _Found]] = {queue: {} for queue in sorted(self._reported)}
        others: list[str] = []
        held = self._held()
        for path, found in self._found.items():
            if self._pages.is_own(path):
                own.setdefault(queue_of(path), {})[path] = found
            elif found.scans >= REPAIR_AFTER_SCANS and not found.is_repaired:
                others.append(path)
        for queue, pages in own.items():
            self._report(queue, pages)
            await self._trim(queue, pages)
            due = [path for path, found in pages.items() if found.scans and path not in held]
            if due and queue not in self._draining:
                self._draining.add(queue)
                # Events that a target keeps refusing must not stand in front of others.
                self._tasks.begin(self._drain(queue, sorted(due, key=lambda path: self._found[path].attempts)))
        for path in others[:REPAIRS_MAX]:
            await self._pages.read(path, at_all=True)
            self._found[path].is_repaired = True

    async def _list(self) -> dict[str, _Found]:
        listed: dict[str, _Found] = {}
        after = b""
        is_end = False
        while not is_end:
            paths = PathRange("", "", after, PAGE_ROWS)
            (rows,) = await self._store.list_ranges(EVENTS_BUCKET, [paths], with_markers=False)
            for one in rows.records:
                path = one.path
                after = path.encode()
                row = stored_record(one.data).newest
                before = self._found.get(path)
                if row is not None and before is not None and before.row.stamp == row.stamp:
                    before.scans += 1
                    listed[path] = before
                elif row is not None and row.is_file:
                    listed[path] = _Found(row)
            is_end = rows.is_end
            await asyncio.sleep(0)
        return listed

    def _report(self, queue: str, pages: dict[str, _Found]) -> None:
        if queue == INTENTS:
            return
        total = Backlog()
        now_ms = self._clock.wall_ms()
        for found in pages.values():
            total = total.plus(found.row)
        self._reported.add(queue)
        metrics.events_waiting.labels(queue).set(total.events)
        metrics.events_age.labels(queue).set(max(now_ms - (total.oldest_unix_ms or now_ms), 0) / 1000)
        metrics.events_dropped.labels(queue).inc(0)  # an alert misses the first rise of a new series

    async def _trim(self, queue: str, pages: dict[str, _Found]) -> None:
        """Drop the oldest pages beyond the limit, also from `pages`."""
        excess_bytes = sum(found.row.size_bytes for found in pages.values()) - BACKLOG_BYTES_MAX
        dropped = Backlog()
        with suppress(DynafsError):  # the next scan goes on
            while dropped.size_bytes < excess_bytes:
                path = next(iter(pages))
                await self._pages.remove(path, pages[path].row)
                dropped = dropped.plus(pages.pop(path).row)
        if dropped.events:
            metrics.events_dropped.labels(queue).inc(dropped.events)
            log.warning("target.events_dropped", target=queue, events=dropped.events)
            work = f"keep the events for the target {queue}"
            error = "its backlog is full, and the oldest are lost"
            advice = "repair or remove the target that `dynafs target list` shows as failing"
            count_failure(work, error, LASTING._replace(quiet=UNPROVEN), advice)

    async def _drain(self, queue: str, paths: list[str]) -> None:
        """Deliver pages, until the target takes nothing of one."""
        try:
            for path in paths:
                found = self._found.get(path)
                if found is not None and self._pages.is_own(path) and not await self._deliver_page(path, found):
                    return
        finally:
            self._draining.remove(queue)

    async def _deliver_page(self, path: str, found: _Found) -> bool:
        """Return whether there was progress. Raises QuorumError."""

        async def deliver(number: int, entry: QueuedEvent) -> None:
            if number not in found.done and not await self._deliver(queue_of(path), entry):
                found.done.add(number)

        found.attempts += 1
        page = await self._pages.read(path)
        if page is None or page.stamp != found.row.stamp:
            return True  # the read repairs the local copy
        entries = entries_of(page)
        done_before = len(found.done)
        await gather_bounded((deliver(*one) for one in enumerate(entries)), min(len(entries), SENDS_AT_ONCE))
        if len(found.done) < len(entries):
            return len(found.done) > done_before
        await self._pages.remove(path, page)
        return True
