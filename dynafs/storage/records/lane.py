"""The commit lane of records, hints and facts."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from dynafs.ports import Hint
from dynafs.ports.progress import PEER_POSITION_FACT
from dynafs.ring import file_hash
from dynafs.storage.commit_lane import BATCH_LENGTH_MAX, BATCH_SIZE_BYTES_MAX, CommitLane
from dynafs.storage.disk import Disk
from dynafs.storage.index.bucket_counts import CACHED_ROWS_MAX, CountWrites
from dynafs.storage.index.cached_rows import CachedRows
from dynafs.storage.index.listing_rows import add_listing_row
from dynafs.storage.index.marker_rows import MarkerWrites
from dynafs.storage.index.merkle import RECORDS, SUMS_MAX, TreeWrites, load_digests
from dynafs.storage.index.row_codecs import encode_hint, hint_row
from dynafs.storage.progress import DiskProgress

_PEER_POSITION = PEER_POSITION_FACT.encode()
#: Minimum time between two syncs of records. Under load, each sync then serves twice as many writers: on a cluster with
#: two cores this gave 18% more small PUTs at lower latency. An idle store commits immediately.
RECORD_INTERVAL_S = 0.002


@dataclass(slots=True)
class RowWrite:
    """A write of one row; empty data removes it. hint: stored in the same batch."""

    family: str
    key: bytes
    data: bytes
    future: "asyncio.Future[None]"
    error: Exception | None = None
    #: set once readers of the index can see the row
    is_applied: bool = False
    #: set once the event loop knows its outcome
    is_settled: bool = False
    #: made by the first listing that waits for that; `future` would not do, since its writer may cancel it
    settled: asyncio.Event | None = None
    hint: Hint | None = None
    #: recompute this branch of the record tree instead
    branch: int | None = None
    #: there is no record to replace, not even one that is still to be written
    is_new: bool = False
    #: write these instead, which share its future
    parts: "Sequence[RowWrite]" = ()

    @property
    def size_bytes(self) -> int:
        if not self.parts:
            return len(self.data)
        # So that a batch has no more rows than one of single writes.
        least_bytes = len(self.parts) * (BATCH_SIZE_BYTES_MAX // BATCH_LENGTH_MAX)
        return max(sum(len(one.data) for one in self.parts), least_bytes)


class RecordLane:
    """Writes batches of rows in its thread, with the trees, listing rows and counts that follow from them."""

    def __init__(
        self,
        disk: Disk,
        progress: DiskProgress,
        on_settled: Callable[[RowWrite, Exception | None], None],
        *,
        is_synced: bool,
    ) -> None:
        self._disk, self._index, self._progress, self._is_synced = disk, disk.index, progress, is_synced
        self._loop = asyncio.get_running_loop()
        self._must_sync = False
        #: the last write that a scan of the index can have seen
        self.last_shown: RowWrite | None = None
        self._sums = CachedRows[int](disk.index, SUMS_MAX)
        self._counts = CachedRows[list[int]](disk.index, CACHED_ROWS_MAX)
        lane = CommitLane[RowWrite]("records", disk.worker("records"), self._commit, RECORD_INTERVAL_S, on_settled)
        self.submit, self.defer, self.close = lane.submit, lane.defer, lane.close

    def put(self, family: str, key: bytes, data: bytes) -> asyncio.Future[None]:
        """Store one row; empty data removes it."""
        write = RowWrite(family, key, data, self._loop.create_future())
        self.submit(write)
        return write.future

    def _commit(self, queued: Sequence[RowWrite]) -> None:
        writes = [part for one in queued for part in one.parts or (one,)]
        self._disk.activity.is_used = True
        if self._must_sync:
            # Write nothing more while syncs fail, so that the amount of unsynced data stays bounded.
            self._sync_index()
        batch = self._index.batch()
        if len(replaced := [one.key for one in writes if one.family == "records" and not one.is_new]) > 1:
            load_digests(self._index, replaced)
            self._index.load("live", replaced)
        trees, counts = TreeWrites(self._index, self._sums.take()), CountWrites(self._index, self._counts.take())
        markers = MarkerWrites(self._index, batch)
        for write in writes:
            if write.branch is not None:
                trees.recount(RECORDS, write.branch)
            elif write.data:
                batch.put(write.family, write.key, write.data)
            else:
                batch.delete(write.family, write.key)
            if write.family == "records":
                place = file_hash(write.key)
                had_record = trees.set_record(write.key, place, write.data, is_new=write.is_new)
                row = add_listing_row(batch, write.key, write.data)
                if had_record or not row:
                    markers.set_record(write.key, write.data, has_file=bool(row), had_record=had_record)
                counts.set_listing_row(write.key, place, row, had_record=had_record)
            if write.hint is not None:
                batch.put("hints", hint_row(write.hint), encode_hint(write.hint))
        trees.write_to(batch)
        counts.write_to(batch)
        position = self._progress.count(batch)
        self.last_shown = writes[-1]
        self._index.apply(batch)
        has_changed = False
        for write in writes:
            write.is_applied = True
            has_changed = has_changed or not write.key.startswith(_PEER_POSITION)
        if self._is_synced:
            self._sync_index()
        self._sums.put_back(trees.applied())
        self._counts.put_back(counts.applied())
        self._progress.confirm(position)
        if has_changed:
            self._progress.has_changed = True

    def _sync_index(self) -> None:
        self._must_sync = True
        self._index.sync()
        self._must_sync = False
