"""Fills a stopped cluster: records are written directly into the nodes' indexes, which is faster than requests.

In a three-node cluster with N=3 every node owns every record, so each node gets the rows that its record lane would
write: the record, its key among the live ones, and its place in the trees. Requests, quorums and the sync of each batch
are skipped; each index is synced once at the end. Only inline files are written, no chunks.
"""

import asyncio
import gc
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import suppress
from itertools import islice
from multiprocessing import get_context
from operator import itemgetter
from pathlib import Path

import msgspec
from blake3 import blake3

from dynafs.causality import Stamp
from dynafs.causality.stamp import hybrid_time
from dynafs.config import StorageSettings
from dynafs.files import FileName, Record, Version, VersionKind
from dynafs.files.version import etag_of
from dynafs.ring import file_hash
from dynafs.storage.directory import IDENTITY_FILE, DataDirectory, Identity
from dynafs.storage.disk import Index
from dynafs.storage.index.bucket_counts import CACHED_ROWS_MAX, CountWrites
from dynafs.storage.index.cached_rows import CachedRows
from dynafs.storage.index.listing_rows import add_listing_row
from dynafs.storage.index.merkle import SUMS_MAX, TreeWrites
from dynafs.storage.posix_disk import PosixDisk
from dynafs.wire.records import encode_record
from dynafs.wire.segments import chunk_id_of

#: Records per batch. Each batch writes the sums of all leaves that it changes, so large ones are cheaper.
BATCH = 20_000
#: Number of prefixes in each bucket.
PREFIXES = 100
#: Age of the writes, so that all later writes are newer.
AGE_MS = 3_600_000


def path_of(number: int) -> str:
    """Return the path of a file. Files next to each other in a listing have distant numbers."""
    return f"{number % PREFIXES:02}/{number:09}.txt"


def fill(folders: list[Path], buckets: list[str], first: int, stop: int, size_bytes: int) -> None:
    """Write the files with these numbers to every node, in turn to each bucket. The nodes must not run."""
    began_time = hybrid_time(int(1000 * time.time()) - AGE_MS)
    with ProcessPoolExecutor(len(folders), get_context("spawn")) as pool:
        fills = [pool.submit(_fill_one, one, buckets, range(first, stop), size_bytes, began_time) for one in folders]
        for one in fills:
            one.result()


def _fill_one(folder: Path, buckets: list[str], numbers: range, size_bytes: int, began_time: int) -> None:
    gc.disable()  # it would traverse the rows of a batch again and again
    asyncio.run(write_records([folder], _rows(buckets, numbers, size_bytes, began_time), is_new=True))


def table_bytes(folder: Path) -> int:
    """Return the size of the tables in a node's index."""
    total = 0
    for file in folder.glob("index/*.sst"):
        with suppress(FileNotFoundError):  # compacted since the listing
            total += file.stat().st_size
    return total


async def write_records(folders: list[Path], records: Iterator[tuple[bytes, bytes]], *, is_new: bool = False) -> None:
    """Write the keys and records of inline files to every node. The nodes must not run. is_new: no key exists yet."""
    disks = [PosixDisk(directory_in(folder), StorageSettings()) for folder in folders]
    sums = [CachedRows[int](disk.index, SUMS_MAX) for disk in disks]
    counts = [CachedRows[list[int]](disk.index, CACHED_ROWS_MAX) for disk in disks]
    try:
        while rows := sorted(islice(records, BATCH), key=itemgetter(0)):
            for disk, *known in zip(disks, sums, counts, strict=True):
                _write(disk.index, *known, rows, is_new=is_new)
        for disk in disks:
            disk.index.sync()
    finally:
        for disk in disks:
            await disk.close()


def directory_in(folder: Path) -> DataDirectory:
    """Open the data directory of a stopped node."""
    identity = msgspec.json.decode((folder / IDENTITY_FILE).read_bytes(), type=Identity)
    return DataDirectory(folder, identity.cluster, identity.node, identity.generation)


def _rows(buckets: list[str], numbers: range, size_bytes: int, began_time: int) -> Iterator[tuple[bytes, bytes]]:
    for number in numbers:
        # The same on every node, and incompressible, so that the index takes the space that real contents could.
        contents = blake3(b"%d" % number).digest(size_bytes)
        chunk_id = chunk_id_of(contents)
        version = Version(
            Stamp(began_time + number, "fill-00000000"),
            VersionKind.FILE,
            chunk_id[:16],
            size_bytes,
            "text/plain",
            etag_of([chunk_id]),
            {},
            contents,
        )
        key = FileName(buckets[number % len(buckets)], path_of(number // len(buckets))).key
        yield key, encode_record(Record.of({}, [version]))


def _write(
    index: Index, sums: CachedRows[int], known: CachedRows[list[int]], rows: list[tuple[bytes, bytes]], *, is_new: bool
) -> None:
    batch, trees, counts = index.batch(), TreeWrites(index, sums.take()), CountWrites(index, known.take())
    for key, data in rows:
        batch.put("records", key, data)
        place = file_hash(key)
        had_record = trees.set_record(key, place, data, is_new=is_new)
        counts.set_listing_row(key, place, add_listing_row(batch, key, data), had_record=had_record)
    trees.write_to(batch)
    counts.write_to(batch)
    index.apply(batch)
    sums.put_back(trees.applied())
    known.put_back(counts.applied())
