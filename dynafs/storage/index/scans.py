"""Scans of the index: pages of records, chunks, references and hints."""

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice, takewhile
from operator import lt

from dynafs.files.name import common_prefix
from dynafs.ports import Hint, ListedRecord, RecordPage, RecordScan, Reference, SiftedRecords, StoredChunk
from dynafs.storage.disk import ChunkPlace, Index, decode_place
from dynafs.storage.index.marker_rows import MARKED
from dynafs.storage.index.row_codecs import decode_hint, decode_reference, hint_row, hints_start
from dynafs.storage.index.stored import decode_stored, stored_record
from dynafs.wire.messages.listings import PathRange
from dynafs.wire.records import check_rows

#: A page ends at this size even if it has fewer rows than allowed, because records can contain whole files.
PAGE_SIZE_BYTES_MAX = 8 << 20
#: A scan over this many rows costs about as much as a look-up.
SCANNED_PER_KEY_MAX = 3
#: Start of the rows of promises in the family "node".
PROMISE = b"promise:"
#: Greater than any byte of UTF-8, and so after every key with a given prefix.
LAST = b"\xff"
_Scan = Generator[tuple[bytes, bytes], bytes | None]


def list_records(
    index: Index,
    bucket: str,
    prefix: str,
    delimiter: str,
    after: bytes,
    limit: int,
    *,
    is_live: bool = False,
    size_bytes_max: int = 0,
    is_brief: bool = False,
) -> RecordPage:
    """Return up to `limit` records of a bucket whose path starts with `prefix`, after `after`. Raises StoreCorrupt.

    is_live: skip records without files, and return listing rows instead of whole records. size_bytes_max: the page ends
    with the row that reaches this size; 0 for PAGE_SIZE_BYTES_MAX. is_brief: raise ScanTooLong rather than take long.

    With a delimiter, the first file under each common prefix is returned as proof that the prefix is not empty, and the
    rest is skipped. Tombstones before it are returned as well, for the comparison with other replicas, except with
    is_live.
    """
    base = bucket.encode() + b"\0"
    paths = PathRange(prefix, delimiter, after, limit)
    scan = (index.scan_briefly if is_brief else index.scan)("live" if is_live else "records", base + paths.start)
    return _page(scan, next(scan, None), base, paths, _room_bytes(size_bytes_max), is_live=is_live)


def list_ranges(
    index: Index,
    bucket: str,
    ranges: Sequence[PathRange],
    *,
    with_markers: bool,
    size_bytes_max: int = 0,
    is_bulk: bool = False,
) -> list[RecordPage]:
    """Return a page of listing rows for each range; once they add up to size_bytes_max (see `list_records`), the
    remaining pages are empty and not at their end. with_markers: include `marker_rows`. is_bulk: see
    `Index.scan_in_bulk`. Raises StoreCorrupt."""
    pages: list[RecordPage] = []
    base = bucket.encode() + b"\0"
    scan_from = partial(index.scan_in_bulk if is_bulk else index.scan, "live")
    room_bytes = _room_bytes(size_bytes_max)
    for paths in ranges:
        if room_bytes <= 0:
            page = RecordPage([], is_end=False)
        elif with_markers:
            page = _with_markers(scan_from(MARKED + base + paths.start), base, paths, room_bytes)
        else:
            scan = scan_from(base + paths.start)
            page = _page(scan, next(scan, None), base, paths, room_bytes, is_live=True)
        room_bytes -= sum(map(_size_bytes, page.records))
        pages.append(page)
    return pages


def _room_bytes(size_bytes_max: int) -> int:
    return min(size_bytes_max or PAGE_SIZE_BYTES_MAX, PAGE_SIZE_BYTES_MAX)


def _size_bytes(row: ListedRecord) -> int:
    return len(row.path.encode()) + len(row.data)


def _with_markers(scan: _Scan, base: bytes, paths: PathRange, room_bytes: int) -> RecordPage:
    """Return a page of files and markers. One scan reads both: between two, a head could move from one to the other."""
    markers = _page(scan, next(scan, None), MARKED + base, paths, room_bytes, is_live=True)
    files = _page(scan, _next_row(scan, base + paths.start), base, paths, room_bytes, is_live=True)
    first_of: dict[str, ListedRecord] = {}
    ends = {page.records[-1].path for page in (markers, files) if page.records and not page.is_end}
    for row in sorted(markers.records + files.records):
        if len(first_of) >= paths.limit or room_bytes <= 0:
            return RecordPage(list(first_of.values()), is_end=False)
        if first_of.setdefault(common_prefix(row.path, paths.prefix, paths.delimiter) or row.path, row) is row:
            room_bytes -= _size_bytes(row)
        if row.path in ends:
            break
    return RecordPage(list(first_of.values()), markers.is_end and files.is_end)


def _page(
    scan: _Scan, row: tuple[bytes, bytes] | None, base: bytes, paths: PathRange, room_bytes: int, *, is_live: bool
) -> RecordPage:
    """Return the page that begins with a scan's current row. base: what precedes the path in a key."""
    prefix, delimiter, _, limit = paths
    found: list[ListedRecord] = []
    base_size = len(base)
    last = base + prefix.encode() + LAST
    is_end = True
    with suppress(StopIteration):
        while row is not None and row[0] <= last:
            if len(found) >= limit or room_bytes <= 0:
                is_end = False
                break
            key, data = row
            path = key[base_size:].decode()
            found.append(ListedRecord(path, data))
            room_bytes -= len(key) - base_size + len(data)
            if delimiter and (folded := common_prefix(path, prefix, delimiter)) and (is_live or _is_file(data)):
                row = scan.send(base + folded.encode() + LAST)
            else:
                row = next(scan)
    if is_live:
        decode_stored("record", check_rows, [one.data for one in found])
    return RecordPage(found, is_end)


def _next_row(scan: _Scan, jump: bytes | None) -> tuple[bytes, bytes] | None:
    """Return the next row, or the first one from `jump` on; None at the end."""
    try:
        return scan.send(jump)
    except StopIteration:
        return None


def scan_records(index: Index, after: bytes, limit: int) -> RecordScan:
    """Return up to `limit` records of all buckets after a key."""
    rows: list[tuple[bytes, bytes]] = []
    size_bytes = 0
    for key, data in index.scan_in_bulk("records", after + b"\0" if after else b""):
        if len(rows) >= limit or size_bytes >= PAGE_SIZE_BYTES_MAX:
            return RecordScan(rows, rows[-1][0] if rows else after)
        rows.append((key, data))
        size_bytes += len(data)
    return RecordScan(rows, None)


def sift_records(
    index: Index, after: bytes, limit: int, is_wanted: Callable[[bytes, bytes], bool], wanted_max: int
) -> SiftedRecords:
    """Return the wanted ones of up to `limit` records after a key, `wanted_max` at most."""
    rows: list[tuple[bytes, bytes]] = []
    count = size_bytes = 0
    for key, data in index.scan_in_bulk("records", after + b"\0" if after else b""):
        if count >= limit or len(rows) >= wanted_max or size_bytes >= PAGE_SIZE_BYTES_MAX:
            return SiftedRecords(rows, after, count)
        if is_wanted(key, data):
            rows.append((key, data))
        after = key
        count += 1
        size_bytes += len(data)
    return SiftedRecords(rows, None, count)


def stored_keys(index: Index, keys: Sequence[bytes]) -> list[bytes]:
    """Return those keys that have a record, and maybe others. One scan finds them if the keys are ascending and few
    records lie between them."""
    if keys and all(map(lt, keys, keys[1:])):
        last = keys[-1]
        limit = SCANNED_PER_KEY_MAX * len(keys)
        rows = takewhile(lambda row: row[0] <= last, index.scan_in_bulk("records", keys[0]))
        if len(found := [key for key, _ in islice(rows, limit)]) < limit:
            return found
    return [key for key in keys if index.get("records", key) is not None]


def scan_chunks(index: Index, after: bytes, limit: int, before: bytes = b"") -> list[StoredChunk]:
    """Return up to `limit` chunks after an id, and before another if one is given."""
    rows: Iterator[tuple[bytes, bytes]] = islice(index.scan_in_bulk("chunks", after + b"\0" if after else b""), limit)
    if before:
        rows = takewhile(lambda row: row[0] < before, rows)
    places = ((chunk_id, decode_place(packed)) for chunk_id, packed in rows)
    return [stored_chunk(chunk_id, place) for chunk_id, place in places]


def stored_chunk(chunk_id: bytes, place: ChunkPlace) -> StoredChunk:
    """Return a row of the chunk index as users of the store see it."""
    return StoredChunk(chunk_id, place.chunk_size_bytes, place.segment, place.offset, place.size_bytes)


def scan_references(index: Index, after: bytes, limit: int) -> list[Reference]:
    """Return up to `limit` references after a pair of chunk and upload id."""
    rows = islice(index.scan_in_bulk("references", after + b"\0" if after else b""), limit)
    return [decode_reference(row, value) for row, value in rows]


def references_to(index: Index, chunk_ids: Sequence[bytes], limit: int, after: bytes = b"") -> list[Reference]:
    """Return up to `limit` references for each of these chunks, after an upload id."""
    found: list[Reference] = []
    for chunk_id in chunk_ids:
        first = chunk_id + after + b"\0"
        rows = takewhile(lambda row: row[0].startswith(chunk_id), index.scan("references", first))  # noqa: B023
        found += [decode_reference(row, value) for row, value in islice(rows, limit)]
    return found


def scan_hints(index: Index, target: str, after: Hint | None, limit: int) -> list[Hint]:
    """Return up to `limit` hints for a node, after one of them."""
    start = hints_start(target)
    first = start if after is None else hint_row(after) + b"\0"
    rows = takewhile(lambda row: row[0].startswith(start), index.scan("hints", first))
    return [decode_stored("hint", partial(decode_hint, row), value) for row, value in islice(rows, limit)]


def hint_targets(index: Index) -> list[str]:
    """Return the nodes that have hints here."""
    targets: list[str] = []
    scan = index.scan("hints", b"")
    row = next(scan, None)
    while row is not None:
        target = row[0].partition(b"\0")[0]
        targets.append(decode_stored("hint", bytes.decode, target))
        row = _next_row(scan, target + b"\1")
    return targets


def bucket_of(key: bytes) -> bytes:
    """Return the bucket in a record's key."""
    return key.partition(b"\0")[0]


def promised_buckets(index: Index) -> set[bytes]:
    """Return the buckets with a promise about any record, by one look at each."""
    found: set[bytes] = set()
    scan = index.scan("node", PROMISE)
    row = next(scan, None)
    while row is not None and row[0].startswith(PROMISE):
        bucket = bucket_of(row[0][len(PROMISE) :])
        found.add(bucket)
        row = _next_row(scan, PROMISE + bucket + b"\1")
    return found


def scan_promises(index: Index, after: bytes, limit: int) -> list[bytes]:
    """Return up to `limit` keys of records with a promise, after a key."""
    rows = takewhile(lambda row: row[0].startswith(PROMISE), index.scan("node", PROMISE + after + b"\0"))
    return [row[len(PROMISE) :] for row, _ in islice(rows, limit)]


def _is_file(data: bytes) -> bool:
    newest = stored_record(data).newest
    return newest is not None and newest.is_file
