"""The records that nodes store in a range of keys, read without the help of trees or listing rows."""

import asyncio
from bisect import bisect_right
from collections.abc import AsyncIterator
from operator import itemgetter
from typing import NamedTuple

from dynafs.catalog.page_shares import ring_share, rows_for
from dynafs.errors import DynafsError, failure_code
from dynafs.files.version import Record
from dynafs.jobs.tasks import note_failure
from dynafs.membership.cluster import Cluster
from dynafs.operations.copy_count import Held
from dynafs.ports import Answer
from dynafs.wire.messages.bulk import reply_rows
from dynafs.wire.messages.records import ScannedRecords, ScanRecords
from dynafs.wire.records import decode_record

#: Records per request, at most.
PAGE_RECORDS = 512
#: Keys of the whole cluster that a range should have.
SLICE_RECORDS = 4096


class KeyRange(NamedTuple):
    """The keys after one, up to and including another. last: None for all that follow."""

    after: bytes = b""
    last: bytes | None = None


async def key_ranges(cluster: Cluster) -> AsyncIterator[KeyRange]:
    """Divide all keys into ranges of about SLICE_RECORDS. The keys of any owner are an even sample; if it lacks some or
    fails, ranges only get larger."""
    view, after, count = cluster.view, b"", 0
    owners = (node for node in (cluster.me, *cluster.others) if ring_share(view, node) and cluster.is_up(node))
    node = next(owners, cluster.me)
    scan, stride = _Scan(cluster, node, KeyRange(), PAGE_RECORDS), SLICE_RECORDS * ring_share(view, node)
    while scan.is_empty:
        await scan.fill()
        rows, scan.rows = scan.rows, []
        for key, _ in rows:
            count += 1
            if count >= stride:
                yield KeyRange(after, key)
                after, count = key, 0
    yield KeyRange(after)


async def held_records(cluster: Cluster, keys: KeyRange, silent: dict[str, str]) -> AsyncIterator[list[Held]]:
    """Yield pages of keys with {node: its record}, in key order. Equal records are the same object. silent: {node:
    error code} of the nodes to leave out; those that fail are added."""
    view = cluster.view
    scans = {
        node: _Scan(cluster, node, keys, _page_rows(ring_share(cluster.view, node)))
        for node in (cluster.me, *cluster.others)
        if node not in silent and not (node in view.away and node in view.vacated)
    }
    while True:
        await asyncio.gather(*(scan.fill() for scan in scans.values() if scan.is_empty))
        # Every node has sent all its records up to this key.
        last = min((scan.rows[-1][0] for scan in scans.values() if scan.rows), default=None)
        found: dict[bytes, dict[str, Record]] = {}
        decoded: dict[bytes, Record] = {}
        for node, scan in scans.items():
            for key, record in scan.take(last or b"", decoded):
                found.setdefault(key, {})[node] = record
        silent |= {node: scan.problem for node, scan in scans.items() if scan.problem}
        if last is None:
            return
        yield sorted(found.items(), key=itemgetter(0))


def _page_rows(share: float) -> int:
    # A node that owns nothing may still hold the records of an earlier ring.
    return min(rows_for(SLICE_RECORDS, share), PAGE_RECORDS) if share else PAGE_RECORDS


class _Scan:
    """Reads one node's records in a range, a page at a time. problem: the error code that ended the scan, empty if
    none did."""

    def __init__(self, cluster: Cluster, node: str, keys: KeyRange, page_rows: int) -> None:
        self._cluster, self._node, self._last, self._page_rows = cluster, node, keys.last, page_rows
        #: the next page, None after the last one. The node reads it while the current one is counted.
        self._next: asyncio.Future[Answer[ScannedRecords]] | None = self._request(keys.after)
        self.rows: list[tuple[bytes, bytes]] = []
        self.problem = ""

    @property
    def is_empty(self) -> bool:
        """Whether all rows are used up and another page may follow."""
        return not self.rows and self._next is not None and not self.problem

    def _request(self, after: bytes) -> "asyncio.Future[Answer[ScannedRecords]]":
        page = self._cluster.call(self._node, ScanRecords(after, self._page_rows), is_bulk=True)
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
            after = answer.message.after
            if self._last is not None and (after is None or after >= self._last):
                del self.rows[bisect_right(self.rows, self._last, key=itemgetter(0)) :]
                after = None
            self._next = None if after is None else self._request(after)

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
