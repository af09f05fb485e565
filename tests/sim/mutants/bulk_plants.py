"""Bugs in the shortcuts for many records."""

from contextlib import asynccontextmanager

from dynafs.admin.census import record_scans
from dynafs.background.hinted_handoff.job import Handoff
from dynafs.background.resync import bulk_copy
from dynafs.background.resync.record_stream import RecordStream
from dynafs.background.resync.tree_pull import TreePull
from dynafs.local.storage import record_table
from dynafs.local.storage.record_table import RecordTable

_by_keys, _look_up = bulk_copy._by_keys, RecordStream._look_up
_pull_records = TreePull._pull_records


def _same_end(other, own, digest):
    """Take pages for equal if both are the last."""
    return other.body == digest or other.message.after is own.after is None


def _ranges_to_the_end(shares, sample):
    """Let every source send all keys after its first."""
    return [one._replace(last=None) for one in _by_keys(shares, sample)]


def _nothing_stored(index, keys):
    """Take a disk that was empty for one that still is."""
    return []


@asynccontextmanager
async def _watch_the_index_only(self, keys):
    """Overlook writes that are not in the index yet."""
    yield set(await self._disk.read(record_table.stored_keys, self._index, keys))


async def _look_up_but_one(self, keys):
    """Leave out the record of the last key."""
    return [(key, b"" if key == keys[-1] else data) for key, data in await _look_up(self, keys)]


async def _compare_once(self, sources):
    """Take the end of the stream for the end of the pull."""
    if self._stream is not None:
        await _pull_records(self, sources)


async def _no_wait(self):
    """Take records that the trees show for durable."""


async def _held_without_asking(self, keys, peers):
    """Take the end of a ring change for proof that the owners have everything."""
    return {key: self._store.read_record(key) for key in keys}


BULK_PLANTS = {
    "strays-dropped-unasked": [(Handoff, "_held_by_owners", _held_without_asking)],
    "last-pages-taken-for-equal": [(record_scans, "_is_same", _same_end)],
    "key-ranges-overlap": [(bulk_copy, "_by_keys", _ranges_to_the_end)],
    "stored-record-taken-for-new": [(record_table, "stored_keys", _nothing_stored)],
    "queued-record-taken-for-new": [(RecordTable, "watch_keys", _watch_the_index_only)],
    "looked-up-record-left-out": [(RecordStream, "_look_up", _look_up_but_one)],
    "join-trusts-unsynced-trees": [(TreePull, "_wait_for_sync", _no_wait)],
    "join-trusts-its-stream": [(TreePull, "_pull_records", _compare_once)],
}
