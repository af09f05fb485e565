"""Counts of the files and bytes of each bucket, updated by the batches that write their records.

Problem: a bucket's size must be available at once, while a listing reads every row. And it must be the size that
clients see, although every file has several copies, and a node also stores copies for others and for earlier rings.

Rule: a node counts the rows of `live` by bucket and slice of the hash space. The slices are the branches of the
checksum tree, so with up to COUNTED_SLICES partitions, each partition consists of whole slices. The node that asks
selects one owner for each slice, which counts it. A row of counts has ROW_SLICES slices of one bucket. It is updated in
the same batch as the records, so it always matches them. Noncurrent versions count as files of their bucket.

Alternatives: a single count per bucket and node cannot be added up, because it includes the copies of other nodes;
counting only files whose first owner is this node requires a recount whenever the ring changes.

Counts are stored in `node`: "count:", bucket, NUL, number of the row in one byte -> [files of each slice, bytes of each
slice] in msgpack.
"""

from collections.abc import Iterator, Sequence
from itertools import chain, compress, groupby, islice, takewhile

import msgspec

from dynafs.files.name import rows_bucket
from dynafs.ports import Usage
from dynafs.ring import BRANCH_LEAVES, LEAF_COUNT, file_hash, leaf_of
from dynafs.storage.disk import Batch, Index
from dynafs.storage.index.stored import decode_stored
from dynafs.wire.messages.listings import COUNTED_SLICES
from dynafs.wire.records import file_sizes

assert LEAF_COUNT // BRANCH_LEAVES == COUNTED_SLICES
ROW_SLICES = 16
#: Rows of counts that a store keeps in memory, about 1 KiB each.
CACHED_ROWS_MAX = 4096

_PREFIX = b"count:"
#: The state of the counts, stored in `node`. With any other value, they must be built.
_STATE_KEY, _STATE = b"counts", b"1"
_BUILD_ROWS = 1000
_decoder = msgspec.msgpack.Decoder(list[int])
_encoder = msgspec.msgpack.Encoder()


class CountWrites:
    """The changes of the counts in one batch of writes."""

    def __init__(self, index: Index, known: dict[bytes, list[int]]) -> None:
        """known: {row of counts: counts}, cached from the index. Changed here."""
        self._index, self._known = index, known
        #: {key: sizes of its files}, as of this batch
        self._sizes: dict[bytes, Sequence[int]] = {}
        self._changed: set[bytes] = set()

    def set_listing_row(self, key: bytes, place: bytes, row: bytes, *, had_record: bool) -> None:
        """Count a file whose row in `live` changes; empty if it is removed. place: hash of the key. had_record: there
        may be a row."""
        before = self._sizes.get(key)
        if before is None:
            before = file_sizes(self._index.get("live", key) or b"") if had_record else []
        after = self._sizes[key] = file_sizes(row)
        if before != after:
            number, position = _slice_of(place)
            row_key = _row_key(key, number)
            counts = self._known.get(row_key)
            if counts is None:
                counts = self._known[row_key] = _decoded(self._index.get("node", row_key))
            self._changed.add(row_key)
            counts[position] += (1 if after else 0) - (1 if before else 0)
            counts[ROW_SLICES + position] += sum(after) - sum(before)

    def write_to(self, batch: Batch) -> None:
        """Add the changed counts to the batch that writes the records."""
        for row_key in self._changed:
            _put(batch, row_key, self._known[row_key])

    def applied(self) -> dict[bytes, list[int]]:
        """Return the counts to cache after the batch was applied."""
        return self._known


def count_files(index: Index, buckets: Sequence[str], slices: bytes) -> list[Usage]:
    """Return the usage of these buckets in some slices of the hash space. slices: COUNTED_SLICES bytes, 0 for those to
    leave out."""
    return [_count(index, bucket, slices) for bucket in buckets]


def _count(index: Index, bucket: str, slices: bytes) -> Usage:
    heads, rows = (_row_key(name.encode(), 0)[:-1] for name in (bucket, rows_bucket(bucket)))
    files = size_bytes = 0
    for key, value in chain(_rows_from(index, heads), _rows_from(index, rows)):
        counts, first = _decoded(value), key[-1] * ROW_SLICES
        selected = slices[first : first + ROW_SLICES]
        files += sum(compress(counts, selected))
        size_bytes += sum(compress(counts[ROW_SLICES:], selected))
    return Usage(files, size_bytes)


def build_counts(index: Index, *, is_forced: bool = False) -> None:
    """Count all rows of `live`, unless the counts are up to date. is_forced: in any case."""
    if index.get("node", _STATE_KEY) == _STATE and not is_forced:
        return
    # Clear the state first, so that an interrupted build starts over at the next start.
    old = chain([_STATE_KEY], (key for key, _ in _rows_from(index, _PREFIX)))
    while page := list(islice(old, _BUILD_ROWS)):
        batch = index.batch()
        for key in page:
            batch.delete("node", key)
        index.apply(batch)
    for _, rows in groupby(index.scan_in_bulk("live", b""), key=lambda row: row[0].partition(b"\0")[0]):
        batch = index.batch()
        for row_key, counts in _counted(rows).items():
            _put(batch, row_key, counts)
        index.apply(batch)
    batch = index.batch()
    batch.put("node", _STATE_KEY, _STATE)
    index.apply(batch)
    index.sync()


def _counted(rows: Iterator[tuple[bytes, bytes]]) -> dict[bytes, list[int]]:
    """Return {row of counts: counts} for the rows of one bucket."""
    found: dict[bytes, list[int]] = {}
    for key, row in rows:
        if sizes := file_sizes(row):
            number, position = _slice_of(file_hash(key))
            counts = found.setdefault(_row_key(key, number), _decoded(None))
            counts[position] += 1
            counts[ROW_SLICES + position] += sum(sizes)
    return found


def _rows_from(index: Index, prefix: bytes) -> Iterator[tuple[bytes, bytes]]:
    return takewhile(lambda row: row[0].startswith(prefix), index.scan("node", prefix))


def _slice_of(place: bytes) -> tuple[int, int]:
    """Return the number of a file's row of counts in its bucket, and the position of its slice there."""
    return divmod(leaf_of(place) // BRANCH_LEAVES, ROW_SLICES)


def _row_key(key: bytes, number: int) -> bytes:
    """Return the key of a row of counts. key: a bucket, or the key of one of its files."""
    return b"%s%s\0%c" % (_PREFIX, key.partition(b"\0")[0], number)


def _decoded(value: bytes | None) -> list[int]:
    return [0] * (2 * ROW_SLICES) if value is None else decode_stored("count of files", _decoder.decode, value)


def _put(batch: Batch, row_key: bytes, counts: Sequence[int]) -> None:
    if any(counts):
        batch.put("node", row_key, _encoder.encode(counts))
    else:
        batch.delete("node", row_key)
