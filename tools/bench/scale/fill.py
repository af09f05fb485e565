"""Fills a stopped cluster: rows are written directly into the nodes' indexes, which is faster than requests.

In a three-node cluster with N=3 every node owns every record, so each node gets the rows that its record lane would
write: the record, its key among the live ones, and its place in the trees. `fill` writes them once, as sorted tables
that the nodes share through hard links; that takes about 200 bytes of memory per object. `write_records` writes any
records, in batches, to each node.

The kinds of `--objects` are:

- `small`: 64 bytes, inside its record
- `copies`: one chunk of 256 bytes, in three copies; the figures leave out moving contents
- `coded`: one chunk of 512 KiB, the smallest that 4+2 codes. There are at most 4,096 distinct chunks, which
  neighbouring objects share: records and references are as many as in a real store, fragments are not.

The objects are in three buckets of 100 folders. They are written once as sorted RocksDB tables, at about 40 s of
processor time per million small ones, and kept below `--data`; `--steps fill` does only that. The release that makes a
fill founds its cluster, so run the oldest one first. Fills with chunks are made again after 12 hours, before their
references age. Each run starts a clone. Nodes share its tables and segments through hard links, and so share their page
cache.
"""

import asyncio
import gc
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from operator import itemgetter
from pathlib import Path

import msgspec

from dynafs.config import StorageSettings
from dynafs.core.files import FileName, Record
from dynafs.core.files.bucket_fields import CREATED
from dynafs.core.ring import file_hash
from dynafs.core.ring.view import RingView
from dynafs.core.wire.records import decode_record, encode_record
from dynafs.core.wire.ring import decode_ring_state
from dynafs.local.storage.directory import IDENTITY_FILE, RING_FILE, DataDirectory, Identity
from dynafs.local.storage.disk import Index
from dynafs.local.storage.index.bucket_counts import CACHED_ROWS_MAX, CountWrites
from dynafs.local.storage.index.cached_rows import CachedRows
from dynafs.local.storage.index.listing_rows import add_listing_row
from dynafs.local.storage.index.merkle import SUM_SIZE_BYTES, SUMS_MAX, TreeWrites
from dynafs.local.storage.posix_disk import PosixDisk
from tools.bench.scale.rows import Builder, Objects, Rows
from tools.bench.scale.tables import ingest, link_or_copy

#: Records per batch. Each batch writes the sums of all leaves that it changes, so large ones are cheaper.
BATCH = 20_000
#: Age of the writes, so that all later writes are newer.
AGE_MS = 3_600_000


def fill(folders: list[Path], buckets: list[str], first: int, stop: int, size_bytes: int, kind: str = "small") -> None:
    """Write the files with these numbers to every node, in turn to each bucket. The nodes must not run, and must have
    no files or chunks yet. kind: see `rows.FILE_BYTES`."""
    objects = Objects(buckets, range(first, stop), size_bytes, kind)
    view = RingView(decode_ring_state((folders[0] / RING_FILE).read_bytes())) if kind == "coded" else None
    nodes = [_identity_in(folder).node for folder in folders]
    with tempfile.TemporaryDirectory(dir=folders[0].parent) as scratch:
        built = Builder(Path(scratch), objects, nodes, view)
        gc.disable()  # it would traverse the rows again and again
        try:
            built.build()
        finally:
            gc.enable()
        for node, folder in zip(nodes, folders, strict=True):
            chunks = built.chunks[node]
            ingest(folder / "index", built.shared + chunks.tables)
            for segment in chunks.folder.glob("*.segment"):
                link_or_copy(segment, folder / "segments" / segment.name)
            asyncio.run(_complete(folder, built, chunks.rows, buckets))


async def _complete(folder: Path, built: Builder, chunk_rows: Rows, buckets: list[str]) -> None:
    """Write the rows that join a node's own: tree sums, counts, and the ends of segments."""
    disk = PosixDisk(directory_in(folder), StorageSettings())
    try:
        disk.root.release_index(is_damaged=False)
        index = disk.index
        batch = index.batch()
        for row, change in built.rows.families["trees"].items():
            total = int.from_bytes(index.get("trees", row) or b"") ^ int.from_bytes(change)
            batch.put("trees", row, total.to_bytes(SUM_SIZE_BYTES))
        for key, value in (built.rows.families["node"] | chunk_rows.families["node"]).items():
            batch.put("node", key, value)
        index.apply(batch)
        stored = {key: index.get("records", key) for key in (FileName("", bucket).key for bucket in buckets)}
        rows = [(key, _backdated(data, built.written_ms)) for key, data in stored.items() if data]
        _write(index, CachedRows(index, SUMS_MAX), CachedRows(index, CACHED_ROWS_MAX), rows, is_new=False)
        index.sync()
    finally:
        await disk.close()


def _backdated(data: bytes, created_ms: int) -> bytes:
    """Return the record of a bucket that is as old as its files. Older ones would count as left over from a deleted
    bucket of the same name."""
    record = decode_record(data)
    (version,) = record.versions
    version = msgspec.structs.replace(version, metadata={**version.metadata, CREATED: str(created_ms)})
    return encode_record(Record.of(record.context, [version]))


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
            for disk, known_sums, known_counts in zip(disks, sums, counts, strict=True):
                _write(disk.index, known_sums, known_counts, rows, is_new=is_new)
        for disk in disks:
            disk.index.sync()
    finally:
        for disk in disks:
            await disk.close()


def _identity_in(folder: Path) -> Identity:
    return msgspec.json.decode((folder / IDENTITY_FILE).read_bytes(), type=Identity)


def directory_in(folder: Path) -> DataDirectory:
    """Open the data directory of a stopped node."""
    identity = _identity_in(folder)
    return DataDirectory(folder, identity.cluster, identity.node, identity.generation)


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
