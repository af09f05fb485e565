"""Changes that clients wait for: of the cluster, a node with its jobs, the activity log, and the files of a bucket.

Problem: pages that show a cluster would ask for everything every few seconds, though it seldom changes.

Rule: while a subject is watched, this node reads a short summary of it every `PERIOD_S`, once for all watchers. When
the summary differs from the one before, they learn that something has changed, and ask for it by the usual requests. So
no event shows anything that its reader may not see.

Alternatives: nodes could send each change to all others as it happens. That costs every write something, also when no
page is open.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import Literal

from dynafs.admin.joining.newcomers import Newcomers
from dynafs.admin.status.background import LONG_JOBS
from dynafs.admin.survey.node_health import HealthSurvey
from dynafs.admin.survey.node_reports import NodeJobs
from dynafs.errors import DynafsError, Overloaded, failure_code
from dynafs.local.observe.activity import ActivityLog
from dynafs.local.observe.supervision import supervised
from dynafs.objects.catalog.usage import UsageReader

Subject = Literal["cluster", "activity", "jobs", "files"]

#: Seconds between two summaries of a subject.
PERIOD_S = 2.0
WATCHERS_MAX = 256
#: Stored data that makes a difference in the summary of a node.
STORED_STEP_BYTES = 1 << 20


class Watcher:
    """A client that waits for changes of one subject."""

    def __init__(self) -> None:
        self._event = asyncio.Event()

    def notify(self) -> None:
        """End a wait: there is a change, or no more will come."""
        self._event.set()

    async def wait(self, timeout_s: float) -> bool:
        """Return whether something has changed since the last call, after `timeout_s` at the latest."""
        try:
            async with asyncio.timeout(timeout_s):
                await self._event.wait()
        except TimeoutError:
            return False
        self._event.clear()
        return True


class _Feed:
    """One subject while it is watched."""

    def __init__(self, summarize: Callable[[], Awaitable[object]]) -> None:
        self.watchers: set[Watcher] = set()
        self._summarize = summarize
        self._is_read = False
        self.task = supervised("changes", self._run)

    def add(self, watcher: Watcher) -> None:
        """Add a watcher. Its first wait ends when the subject has been read: what it read before may be older."""
        self.watchers.add(watcher)
        if self._is_read:
            watcher.notify()

    async def _run(self) -> None:
        before: object = None
        while True:
            now = await self._summary()
            if now != before or not self._is_read:
                before = now
                self._is_read = True
                for watcher in self.watchers:
                    watcher.notify()
            await asyncio.sleep(PERIOD_S)

    async def _summary(self) -> object:
        try:
            return await self._summarize()
        except DynafsError as error:
            return failure_code(error)


class Changes:
    """The subjects that are watched through this node."""

    def __init__(
        self, health: HealthSurvey, newcomers: Newcomers, jobs: NodeJobs, activity: ActivityLog, usage: UsageReader
    ) -> None:
        self._health = health
        self._newcomers = newcomers
        self._jobs = jobs
        self._activity = activity
        self._usage = usage
        #: {(subject, name): its feed}
        self._feeds: dict[tuple[Subject, str], _Feed] = {}
        self.is_closed = False

    @contextmanager
    def watch(self, subject: Subject, name: str) -> Iterator[Watcher]:
        """Watch a subject for as long as the context is open.

        name: the name of the node or bucket.

        Raises Overloaded.
        """
        if self.is_closed or sum(len(feed.watchers) for feed in self._feeds.values()) >= WATCHERS_MAX:
            raise Overloaded(f"at most {WATCHERS_MAX} clients can wait for changes", retry_after_s=10)
        feed = self._feeds.get((subject, name))
        if feed is None:
            feed = self._feeds[subject, name] = _Feed(lambda: self._summarize(subject, name))
        watcher = Watcher()
        feed.add(watcher)
        try:
            yield watcher
        finally:
            feed.watchers.discard(watcher)
            if not feed.watchers:
                feed.task.cancel()
                del self._feeds[subject, name]

    def _summarize(self, subject: Subject, name: str) -> Awaitable[object]:
        match subject:
            case "cluster":
                return self._summarize_cluster()
            case "jobs":
                return self._summarize_jobs(name)
            case "files":
                return self._summarize_files(name)
            case "activity":
                return self._summarize_activity()

    async def _summarize_cluster(self) -> object:
        survey = await self._health.take()
        nodes = [
            (
                node,
                one.problem,
                one.status.version,
                one.status.epoch,
                one.status.is_draining,
                one.status.is_whole,
                one.status.started_ms,
                one.transfers,
                one.status.stored_bytes // STORED_STEP_BYTES,
                _rounded(one.status.stored_bytes),
                one.status.disk.dead_bytes,
                one.status.coding,
                _rounded(one.status.disk.saved_bytes or 0),
                one.status.disk.space and _rounded(one.status.disk.space.free_bytes),
            )
            for node, one in survey.reports.items()
        ]
        own = [
            (
                one.directories,
                one.watermark,
                one.problems,
                one.census,
                one.behind,
                one.failing,
                _rounded(one.deleted.size_bytes),
            )
            for one in survey.healths.values()
        ]
        return survey.view.version, survey.uncompared, nodes, survey.hints, self._newcomers.waiting, own

    async def _summarize_jobs(self, node: str) -> object:
        # Rates and counts of runs change all the time.
        jobs = [
            (
                one.name,
                one.state,
                one.is_paused,
                one.items,
                one.mended,
                one.failures,
                one.last_error,
                one.bytes_per_s_max,
                bool(one.overdue_s),
                one.name in LONG_JOBS and one.finished_unix_ms,
            )
            for one in (await self._jobs.statuses(node)).jobs
        ]
        return jobs, await self._summarize_cluster()

    async def _summarize_files(self, bucket: str) -> object:
        return await self._usage.count_changes(bucket), await self._usage.read([bucket])

    async def _summarize_activity(self) -> object:
        return self._activity.latest_unix_ms

    def close(self) -> None:
        """End all waits: the node stops."""
        self.is_closed = True
        for feed in self._feeds.values():
            for watcher in feed.watchers:
                watcher.notify()


def _rounded(size_bytes: int) -> str:
    """Return two significant digits of a size, so that not every write to a disk is a change."""
    return f"{size_bytes:.1e}"
