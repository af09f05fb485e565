"""The records, hints and facts of one node, which are stored only in the index."""

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial

from dynafs.errors import RemoteProtocolError, StoreError, StoreFailed, StoreFull
from dynafs.files.history.upkeep import is_setting, needs_room
from dynafs.ports import Hint, RecordPage, RecordScan, SiftedRecords, Usage
from dynafs.ports.progress import PEER_POSITION_FACT
from dynafs.ring import file_hash
from dynafs.storage.commit_lane import BATCH_LENGTH_MAX, BATCH_SIZE_BYTES_MAX, CommitLane
from dynafs.storage.dead_records import DeadRecords
from dynafs.storage.disk import Disk, NotCached, ScanTooLong
from dynafs.storage.index.bucket_counts import CACHED_ROWS_MAX, CountWrites, count_files
from dynafs.storage.index.cached_rows import CachedRows
from dynafs.storage.index.listing_rows import add_listing_row
from dynafs.storage.index.marker_rows import MarkerWrites
from dynafs.storage.index.merkle import RECORDS, SUMS_MAX, TreeWrites, load_digests
from dynafs.storage.index.row_codecs import decode_hint, encode_hint, hint_row
from dynafs.storage.index.row_uploads import row_of_upload
from dynafs.storage.index.scans import (
    PROMISE,
    bucket_of,
    hint_targets,
    list_ranges,
    list_records,
    promised_buckets,
    scan_hints,
    scan_promises,
    scan_records,
    sift_records,
    stored_keys,
)
from dynafs.storage.index.stored import decode_stored
from dynafs.storage.progress import DiskProgress
from dynafs.storage.recent_rows import RecentRows
from dynafs.storage.row_loader import Row, RowLoader
from dynafs.storage.watermarks import Watermarks
from dynafs.wire.messages.listings import PathRange
from dynafs.wire.records import decode_record

_CEILING_KEY = b"clock_ceiling"
_PEER_POSITION = PEER_POSITION_FACT.encode()
#: Minimum time between two syncs of records. Under load, each sync then serves twice as many writers: on a cluster with
#: two cores this gave 18% more small PUTs at lower latency. An idle store commits immediately.
RECORD_INTERVAL_S = 0.002
#: Pause before a failed sync is retried.
RESYNC_S = 1.0
#: Pages of at most this many listing rows are read in the event loop, as single records are.
BRIEF_ROWS_MAX = 4


@dataclass(slots=True)
class _PutValue:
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
    parts: "Sequence[_PutValue]" = ()

    @property
    def size_bytes(self) -> int:
        if not self.parts:
            return len(self.data)
        # So that a batch has no more rows than one of single writes.
        least_bytes = len(self.parts) * (BATCH_SIZE_BYTES_MAX // BATCH_LENGTH_MAX)
        return max(sum(len(one.data) for one in self.parts), least_bytes)


class RecordTable:
    """Stores records, hints and facts. A commit lane with its own cached tree sums writes them."""

    def __init__(
        self, disk: Disk, marks: Watermarks, progress: DiskProgress, loader: RowLoader, *, is_synced: bool
    ) -> None:
        self._disk, self._index, self._marks, self._is_synced = disk, disk.index, marks, is_synced
        self._progress, self._loader = progress, loader
        self._loop = asyncio.get_running_loop()
        #: {key: write}: records that are not durable yet, only the latest for each key
        self._unwritten: dict[bytes, _PutValue] = {}
        #: {key: bytes}: the durable records for the keys of `_unwritten`. The index shows a write to readers before it
        #: is synced, but a quorum must not count a write that a power cut could still undo.
        self._durable: dict[bytes, bytes] = {}
        #: {key: write}: records in the index whose sync has failed; hidden until a later sync makes them durable
        self._unsynced: dict[bytes, _PutValue] = {}
        #: {key: bytes}: promises that are not durable yet, only the latest for each key
        self._unwritten_promises: dict[bytes, bytes] = {}
        #: buckets with a promise about any record; writes of all others do without a look-up
        self._promised = promised_buckets(disk.index)
        #: records that no write under way changes, and durable promises
        self._found, self._found_promises = RecentRows(disk.index), RecentRows(disk.index)
        #: facts are read too seldom to stay in the index's cache
        self._facts, self._unwritten_facts = RecentRows(disk.index), dict[bytes, _PutValue]()
        #: the sets of `watch_keys`
        self._watches: list[set[bytes]] = []
        self._must_sync = False
        #: the last write that a scan of the index can have seen
        self._last_shown: _PutValue | None = None
        self._sums = CachedRows[int](disk.index, SUMS_MAX)
        self._counts = CachedRows[list[int]](disk.index, CACHED_ROWS_MAX)
        self._resync: asyncio.TimerHandle | None = None
        self.dead = DeadRecords(disk, marks, self.put_fact)
        self._values = CommitLane[_PutValue](
            "records", disk.worker("records"), self._commit_values, RECORD_INTERVAL_S, self._on_settled
        )

    @property
    def unwritten_count(self) -> int:
        """Number of records that are not durable yet."""
        return len(self._unwritten)

    def clock_ceiling(self) -> int:
        """Return the durable ceiling of the hybrid clock."""
        return decode_stored("ceiling of the clock", int, self._index.get("node", _CEILING_KEY) or b"0")

    def put_clock_ceiling(self, ceiling: int) -> asyncio.Future[None]:
        """Store the hybrid clock's ceiling."""
        return self._put_value("node", _CEILING_KEY, b"%d" % ceiling)

    def fact(self, name: str) -> bytes | None:
        """Return a fact about the node, such as a state or counter, None if it is not set."""
        if (data := self._facts.get(key := name.encode())) is None:
            data = self._index.get("node", key) or b""
            if key not in self._unwritten_facts:
                self._facts.keep(key, data)
        return data or None

    def put_fact(self, name: str, value: bytes) -> asyncio.Future[None]:
        """Store a fact about the node."""
        write = _PutValue("node", name.encode(), value, self._loop.create_future())
        self._facts.drop(write.key)
        self._unwritten_facts[write.key] = write
        if name.startswith(PEER_POSITION_FACT):
            # Several a second, which would take a fifth of a hard disk's time with syncs of their own.
            self._values.defer(write)
        else:
            self._values.submit(write)
        return write.future

    def load_record(self, key: bytes) -> asyncio.Future[None] | None:
        """Return a future after which a record and its promise can be read without the disk, None if they can now."""
        rows = self._rows_to_load(key)
        return self._loader.load(rows) if rows else None

    def load_records(self, keys: Iterable[bytes]) -> asyncio.Future[None] | None:
        """Like `load_record`, with one future for all."""
        return self._loader.load(row for key in keys for row in self._rows_to_load(key))

    def _rows_to_load(self, key: bytes) -> list[Row]:
        rows: list[Row] = []
        if key not in self._durable and self._found.get(key) is None:
            try:
                # Kept, so that a request looks into the index only once.
                self._found.keep(key, self._index.get_cached("records", key) or b"")
            except (NotCached, StoreError):
                rows.append(("records", key))
        if self._promised and bucket_of(key) in self._promised and self._found_promises.get(key) is None:
            rows.append(("node", PROMISE + key))
        return rows

    def read_record(self, key: bytes) -> bytes:
        """Return the durable record bytes, empty if there are none."""
        data = self._durable.get(key)
        return self._find(key) if data is None else data

    def latest_record(self, key: bytes) -> bytes:
        """Return the record bytes of the last put_record, durable or not."""
        write = self._unwritten.get(key)
        return self._find(key) if write is None else write.data

    def unwritten_keys(self) -> Collection[bytes]:
        """Return the keys whose last put_record is not durable yet. Scans and trees may show it all the same."""
        return self._unwritten.keys()

    def _find(self, key: bytes) -> bytes:
        data = self._found.get(key)
        if data is None:
            data = self._index.record(key)
            self._found.keep(key, data)
        return data

    def put_record(
        self, key: bytes, data: bytes, hint: Hint | None = None, *, is_forced: bool = False
    ) -> asyncio.Future[None]:
        """Replace the record; empty data removes it. hint: stored in the same batch. is_forced: even above the reserve
        mark. Raises StoreFull."""
        if data:
            try:
                self._marks.check_reserve()
            except StoreFull:
                # A smaller record frees space, and so does a tombstone of any size: chunks wait for it.
                held = self.latest_record(key)
                may_pass = is_setting(key) or (is_forced and self._marks.may_force(len(data)))
                if not may_pass and len(data) >= len(held) and _adds_file(data, held):
                    raise
            self._marks.add(len(data))
        is_new = False
        if key not in self._durable:
            # Only this method changes existing records.
            before = self._find(key)
            self._found.drop(key)
            self._durable[key], is_new = before, not before
        write = _PutValue("records", key, data, self._loop.create_future(), hint=hint, is_new=is_new)
        self._unwritten[key] = write
        for taken in self._watches:
            taken.add(key)
        self._values.submit(write)
        return write.future

    @asynccontextmanager
    async def watch_keys(self, keys: Sequence[bytes]) -> AsyncIterator[set[bytes]]:
        """Yield those of some keys that may have a record, durable or not. The set follows later writes."""
        taken = set(self._unwritten)
        self._watches.append(taken)
        try:
            taken.update(await self._disk.read(stored_keys, self._index, keys))
            yield taken
        finally:
            self._watches = [one for one in self._watches if one is not taken]

    def put_new_records(self, records: Mapping[bytes, bytes]) -> asyncio.Future[None]:
        """Store {key: record} in one batch, for keys that `watch_keys` shows to have none. Raises StoreFull."""
        self._marks.check_reserve()
        self._marks.add(sum(map(len, records.values())))
        future = self._loop.create_future()
        parts = [_PutValue("records", key, data, future, is_new=True) for key, data in records.items()]
        self._unwritten.update(zip(records, parts, strict=True))
        self._durable.update(dict.fromkeys(records, b""))
        self._found.drop_all(records)
        for taken in self._watches:
            taken.update(records)
        self._values.submit(_PutValue("", b"", b"", future, parts=parts))
        return future

    def promise(self, key: bytes) -> bytes:
        """Return the promise about a record, durable or not, empty if there is none."""
        if bucket_of(key) not in self._promised:
            return b""
        data = self._unwritten_promises.get(key)
        if data is None:
            data = self._found_promises.get(key)
        return self._index.get("node", PROMISE + key) or b"" if data is None else data

    def put_promise(self, key: bytes, data: bytes) -> asyncio.Future[None]:
        """Store a promise about a record. When it is durable, `read_record` returns every record put before."""
        self._promised.add(bucket_of(key))
        self._found_promises.drop(key)
        self._unwritten_promises[key] = data
        return self._put_value("node", PROMISE + key, data)

    async def scan_promises(self, after: bytes, limit: int) -> list[bytes]:
        """Return up to `limit` keys of records with a promise, after a key."""
        return await self._disk.read(scan_promises, self._index, after, limit) if self._promised else []

    def _on_settled(self, write: _PutValue, error: Exception | None) -> None:
        """Drop a record from memory once its write has succeeded or failed. A cancelled waiter does not drop it:
        otherwise the next merge would start from the previous record and overwrite this one."""
        for part in write.parts:
            self._on_settled(part, error)
        write.is_settled = True
        if write.settled is not None:
            write.settled.set()
        if write.family != "records":
            self._on_other_settled(write, error)
            return
        key = write.key
        if write.is_applied and not write.is_new and key in self._durable:
            self.dead.note(key, len(self._durable[key]))
        is_latest = self._unwritten.get(key) is write
        if error is not None and write.is_applied:
            # The write failed for its writer, but the index shows it. Hide it until it is durable.
            self._unsynced[key] = write
            self._sync_again_later()
            return
        if is_latest and error is not None and key in self._unsynced:
            self._unwritten[key] = self._unsynced[key]
        elif is_latest:
            self._drop_written(key)
        elif key in self._durable and error is None:
            self._durable[key] = write.data
        if self._unsynced and error is None:
            self._show_unsynced()

    def _on_other_settled(self, write: _PutValue, error: Exception | None) -> None:
        if write.key.startswith(PROMISE):
            self._on_promise_settled(write.key[len(PROMISE) :], write.data, error)
        elif self._unwritten_facts.get(write.key) is write:
            del self._unwritten_facts[write.key]
            if error is None:
                self._facts.keep(write.key, write.data)

    def _on_promise_settled(self, key: bytes, data: bytes, error: Exception | None) -> None:
        if self._unwritten_promises.get(key) is data:
            del self._unwritten_promises[key]
            if error is None:
                self._found_promises.keep(key, data)
        if error is None and self._unsynced:
            # A record below the promise must not appear after the reply to it.
            self._show_unsynced()

    def _drop_written(self, key: bytes) -> None:
        del self._unwritten[key], self._durable[key]
        self._unsynced.pop(key, None)

    def _sync_again_later(self) -> None:
        if self._resync is None:
            self._resync = self._loop.call_later(RESYNC_S, self._sync_again)

    def _sync_again(self) -> None:
        """Write a small row. Its sync makes all earlier writes durable, or fails again."""
        self._resync = None
        if self._unsynced and not self._progress.failure:
            self._put_value("node", b"resynced", b"").add_done_callback(self._on_resynced)

    def _on_resynced(self, future: "asyncio.Future[None]") -> None:
        if future.exception() is None:
            self._show_unsynced()
        else:
            self._sync_again_later()

    def _show_unsynced(self) -> None:
        """Release the hidden records: a sync has succeeded, so they are durable."""
        left, self._unsynced = self._unsynced, {}
        for key, write in left.items():
            if self._unwritten.get(key) is write:
                self._drop_written(key)
            elif key in self._durable:
                self._durable[key] = write.data

    def put_hint(self, hint: Hint) -> asyncio.Future[None]:
        """Store a hint for an item that is already stored."""
        return self._put_value("hints", hint_row(hint), encode_hint(hint))

    def remove_hint(self, hint: Hint) -> asyncio.Future[None]:
        """Remove a hint."""
        return self._put_value("hints", hint_row(hint), b"")

    def stored_hint(self, hint: Hint) -> Hint | None:
        """Return the hint for the same target and item, durable or not; None if there is none."""
        value = self._index.get("hints", row := hint_row(hint))
        return None if value is None else decode_stored("hint", lambda data: decode_hint(row, data), value)

    async def scan_hints(self, target: str, after: Hint | None, limit: int) -> list[Hint]:
        """Return up to `limit` hints for a node, after one of them."""
        return await self._disk.read(scan_hints, self._index, target, after, limit)

    async def hint_targets(self) -> list[str]:
        """Return the nodes that have hints here."""
        return await self._disk.read(hint_targets, self._index)

    def _put_value(self, family: str, key: bytes, data: bytes) -> asyncio.Future[None]:
        write = _PutValue(family, key, data, self._loop.create_future())
        self._values.submit(write)
        return write.future

    def _commit_values(self, queued: Sequence[_PutValue]) -> None:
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
        self._last_shown = writes[-1]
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

    async def list_records(
        self,
        bucket: str,
        prefix: str,
        delimiter: str,
        after: bytes,
        limit: int,
        *,
        is_live: bool = False,
        size_bytes_max: int = 0,
    ) -> RecordPage:
        """Return durable records in path order; with a delimiter, only the first file of each common prefix.

        is_live: return the listing rows of records with files. size_bytes_max: as in ListRecords.
        """
        paths = PathRange(prefix, delimiter, after, limit)
        read = partial(list_records, self._index, bucket, *paths, is_live=is_live, size_bytes_max=size_bytes_max)
        page = None
        if is_live and limit <= BRIEF_ROWS_MAX:
            # A look whether there are any files costs as little as a look at one of them, and no thread.
            with suppress(ScanTooLong):
                page = read(is_brief=True)
        if page is None:
            page = await self._disk.read(read)
        await self._wait_durable(bucket, [prefix])
        return page

    async def list_ranges(
        self,
        bucket: str,
        ranges: Sequence[PathRange],
        *,
        with_markers: bool,
        size_bytes_max: int = 0,
        is_bulk: bool = False,
    ) -> list[RecordPage]:
        """Return a page of listing rows for each range. with_markers: include heads with a delete marker or a note.
        is_bulk: for a job that reads many pages, which are not cached."""
        read = partial(
            list_ranges,
            self._index,
            bucket,
            ranges,
            with_markers=with_markers,
            size_bytes_max=size_bytes_max,
            is_bulk=is_bulk,
        )
        pages = await self._disk.read(read)
        await self._wait_durable(bucket, (one.prefix for one in ranges))
        return pages

    async def _wait_durable(self, bucket: str, prefixes: Iterable[str]) -> None:
        """Return when all that a scan has just seen under these prefixes is durable, and `read_record` shows it too.
        That takes at most the sync in flight. Raises StoreFailed."""
        last, starts = self._last_shown, tuple(f"{bucket}\0{prefix}".encode() for prefix in prefixes)
        if last is None or not any(key.startswith(starts) for key in self._unwritten):
            return
        if not last.is_settled:
            last.settled = last.settled or asyncio.Event()
            await last.settled.wait()
        if any(key.startswith(starts) for key in self._unsynced):
            raise StoreFailed("some listed records are not durable: a sync has failed")

    async def scan_records(self, after: bytes, limit: int) -> RecordScan:
        """Return up to `limit` records of all buckets after a key."""
        return await self._disk.read(scan_records, self._index, after, limit)

    async def sift_records(
        self, after: bytes, limit: int, is_wanted: Callable[[bytes, bytes], bool], wanted_max: int
    ) -> SiftedRecords:
        """Return the wanted ones of up to `limit` records after a key, `wanted_max` at most."""
        return await self._disk.read(sift_records, self._index, after, limit, is_wanted, wanted_max)

    def row_of_upload(self, upload_id: bytes) -> bytes | None:
        """Return the key of the row with the noncurrent version from an upload, None if there is none."""
        return row_of_upload(self._index, upload_id)

    async def count_files(self, buckets: Sequence[str], slices: bytes) -> list[Usage]:
        """Return the usage of these buckets in some slices of the hash space, as in `bucket_counts`."""
        return await self._disk.read(count_files, self._index, buckets, slices)

    def recount_branch(self, branch: int) -> asyncio.Future[None]:
        """Recompute a branch of the record tree."""
        write = _PutValue("trees", b"", b"", self._loop.create_future(), branch=branch)
        self._values.submit(write)
        return write.future

    async def close(self) -> None:
        """Commit the queued writes."""
        if self._resync is not None:
            self._resync.cancel()
        self.dead.close()
        await self._values.close()


def _adds_file(data: bytes, held: bytes) -> bool:
    try:
        return any(needs_room(one, decode_record(held).newest) for one in decode_record(data).versions)
    except RemoteProtocolError:
        return True
