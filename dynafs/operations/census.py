"""Census: counts the good copies of every record and chunk by reading them.

Problem: a repair job that reports "nothing left to do" describes its own work, not the disks.

Rule: one node scans the records of all nodes in key order, merges them, and asks the owners of every chunk for its
state. It uses nothing that repair jobs have stored, and repairs nothing. An owner counts if it has the newest version
of a file, or a copy of a chunk; a node that does not reply has no copies. A deep census also reads and verifies every
chunk. A write during the census reaches the owners one after another, so anything with missing copies is checked again,
a few times, before it is reported.

Alternatives: counting while repairing would trust the repair that may be wrong. Adding up counters that each node keeps
would miss the drift of those counters.

Tested in the simulator against the contents of its disks, and with real nodes.
"""

import asyncio
from bisect import bisect_right
from collections.abc import AsyncIterator
from operator import itemgetter

from dynafs.contents.files import FileReader
from dynafs.errors import DynafsError, failure_code
from dynafs.files.version import Record
from dynafs.jobs.job import Job, JobRegistry
from dynafs.jobs.tasks import note_failure
from dynafs.membership.cluster import Cluster
from dynafs.operations.census_report import CensusReport, add
from dynafs.operations.copy_count import CopyCount, Held
from dynafs.ports import Answer, Clock
from dynafs.wire.messages import ScannedRecords, ScanRecords
from dynafs.wire.messages.bulk import reply_rows
from dynafs.wire.records import decode_record

#: Records per request.
PAGE_RECORDS = 512
#: Records counted before the event loop serves other tasks.
TURN_RECORDS = 64


class Census:
    """Counts copies on request."""

    def __init__(self, cluster: Cluster, files: FileReader, clock: Clock, jobs: JobRegistry) -> None:
        self._cluster, self._files, self._clock = cluster, files, clock
        self.job = jobs.add("census", self._count, None)
        self.report: CensusReport | None = None
        self._is_next_deep = False

    def start(self, *, is_deep: bool) -> None:
        """Start a census now, a deep one if any request before it begins asks for that."""
        self._is_next_deep = self._is_next_deep or is_deep
        self.job.run_now()

    async def _count(self, job: Job) -> None:
        n = self._cluster.ring.n
        is_deep, self._is_next_deep = self._is_next_deep, False
        report = CensusReport(n, is_deep=is_deep, started_unix_ms=self._clock.wall_ms())
        count = CopyCount(self._cluster, self._files, report)
        async for files in self._all_records(report):
            for start in range(0, len(files), TURN_RECORDS):
                turn = files[start : start + TURN_RECORDS]
                await job.step()
                await count.count_files(turn)
                job.status.items += len(turn)
                await asyncio.sleep(0)
        await count.settle()
        for partition, owners in enumerate(self._cluster.ring.owners):
            bad = count.imperfect.get(partition, set()).union(node for node in owners if node in report.silent)
            add(report.partitions, n - len(bad))
        report.finished_unix_ms = self._clock.wall_ms()
        self.report = report

    async def _all_records(self, report: CensusReport) -> AsyncIterator[list[Held]]:
        """Yield pages of keys with {node: its record}, in key order. Equal records are the same object."""
        scans = {node: _Scan(self._cluster, node) for node in [self._cluster.me, *self._cluster.others]}
        while True:
            await asyncio.gather(*(scan.fill() for scan in scans.values() if scan.is_empty))
            # Every node has sent all its records up to this key.
            last = min((scan.rows[-1][0] for scan in scans.values() if scan.rows), default=None)
            found: dict[bytes, dict[str, Record]] = {}
            decoded: dict[bytes, Record] = {}
            for node, scan in scans.items():
                for key, record in scan.take(last or b"", decoded):
                    found.setdefault(key, {})[node] = record
            report.silent = {node: scan.problem for node, scan in scans.items() if scan.problem}
            if last is None:
                return
            yield sorted(found.items(), key=itemgetter(0))


class _Scan:
    """Reads all records of one node, a page at a time. problem: the error code that ended the scan, empty if none
    did."""

    def __init__(self, cluster: Cluster, node: str) -> None:
        self._cluster, self._node = cluster, node
        #: the next page, None after the last one. The node reads it while the current one is counted.
        self._next: asyncio.Future[Answer[ScannedRecords]] | None = self._request(b"")
        self.rows: list[tuple[bytes, bytes]] = []
        self.problem = ""

    @property
    def is_empty(self) -> bool:
        """Whether all rows are used up and another page may follow."""
        return not self.rows and self._next is not None and not self.problem

    def _request(self, after: bytes) -> "asyncio.Future[Answer[ScannedRecords]]":
        page = self._cluster.call(self._node, ScanRecords(after, PAGE_RECORDS), is_bulk=True)
        # A scan that ends early never awaits it.
        page.add_done_callback(note_failure)
        return page

    async def fill(self) -> None:
        """Read the next page that has rows, if there is one."""
        while self.is_empty:
            assert self._next is not None
            try:
                answer = await self._next
                self.rows = reply_rows(answer.body, "key and record")
            except DynafsError as error:
                self.problem = failure_code(error)
                return
            self._next = None if answer.message.after is None else self._request(answer.message.after)

    def take(self, last: bytes, decoded: dict[bytes, Record]) -> list[tuple[bytes, Record]]:
        """Remove and return the rows up to a key. decoded: {bytes: record}, shared among the nodes, whose copies are
        nearly always equal."""
        count = bisect_right(self.rows, last, key=itemgetter(0))
        rows, self.rows = self.rows[:count], self.rows[count:]
        try:
            decoded.update((data, decode_record(data)) for _, data in rows if data not in decoded)
        except DynafsError as error:
            self.rows, self.problem = [], failure_code(error)
            return []
        return [(key, decoded[data]) for key, data in rows]
