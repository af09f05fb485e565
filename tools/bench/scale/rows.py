"""The objects of `bench scale`, and the rows and segments that stand for them on the three nodes of a cluster."""

import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import islice
from operator import itemgetter
from pathlib import Path
from typing import NamedTuple, cast

from blake3 import blake3

from dynafs.core.causality import Stamp
from dynafs.core.causality.stamp import hybrid_time
from dynafs.core.files import FileName, Manifest, Record, Version, VersionKind
from dynafs.core.files.version import etag_of
from dynafs.core.ring import file_hash
from dynafs.core.ring.fragments import CODED_SIZE_BYTES_MIN, Place
from dynafs.core.ring.view import RingView
from dynafs.core.wire.erasure import encode
from dynafs.core.wire.records import encode_record
from dynafs.core.wire.segments import chunk_id_of, encode_entry_header
from dynafs.local.storage.chunk_checksums import store_sums, sums_to_store
from dynafs.local.storage.disk import Batch, ChunkPlace, Index
from dynafs.local.storage.index.bucket_counts import CountWrites
from dynafs.local.storage.index.listing_rows import add_listing_row
from dynafs.local.storage.index.merkle import TreeWrites
from dynafs.local.storage.index.row_codecs import encode_reference
from dynafs.local.storage.recovery import indexed_key
from tools.bench.scale.tables import Tables

#: Number of folders in each bucket.
PREFIXES = 100
#: Records per batch. Each batch writes the sums of all leaves that it changes, so large ones are cheaper.
BATCH = 250_000
CHUNK_SIZE_BYTES = 4 << 20
SEGMENT_SIZE_BYTES = 256 << 20
#: {kind of objects: their default size}. "small" ones are inside their records; the others have one chunk.
FILE_BYTES = {"small": 64, "copies": 256, "coded": CODED_SIZE_BYTES_MIN}
#: Distinct coded chunks, which take 3 GiB. Smaller chunks are not coded, so further objects share their contents.
CODED_CHUNKS_MAX = 4096
#: Old enough for a lifecycle rule of one day.
WRITTEN_AGO_MS = 3 * 86_400_000
#: Old enough that a walk renews the references, as it does every six hours.
CONFIRMED_AGO_MS = 7 * 3_600_000


def path_of(number: int) -> str:
    """Return the path of a file. Files next to each other in a listing have distant numbers."""
    return f"{number % PREFIXES:02}/{number:09}.txt"


class Objects(NamedTuple):
    """The files with these numbers, which go to the buckets in turn. kind: one of FILE_BYTES."""

    buckets: Sequence[str]
    numbers: range
    size_bytes: int
    kind: str = "small"

    @property
    def sharing(self) -> int:
        """How many files that are next to each other in a listing have the same contents."""
        return -(-len(self.numbers) // CODED_CHUNKS_MAX) if self.kind == "coded" else 1

    def name_of(self, number: int) -> FileName:
        """Return the name of a file."""
        within, bucket = divmod(number, len(self.buckets))
        return FileName(self.buckets[bucket], path_of(within))

    def in_folder(self, bucket: str, folder: int) -> range:
        """Return the numbers of the files in one folder, in the order of their paths."""
        step, first = PREFIXES * len(self.buckets), folder * len(self.buckets) + self.buckets.index(bucket)
        return self.numbers[(first - self.numbers.start) % step :: step]

    def in_order(self) -> Iterator[int]:
        """Yield all numbers in the order of the files' keys."""
        for bucket in sorted(self.buckets):
            for folder in range(PREFIXES):
                yield from self.in_folder(bucket, folder)


class Rows(Batch):
    """Writes to an empty index. families: {family: {key: value}}."""

    def __init__(self) -> None:
        self.families = defaultdict[str, dict[bytes, bytes]](dict)

    def put(self, family: str, key: bytes, value: bytes) -> None:
        self.families[family][key] = value

    def delete(self, family: str, key: bytes) -> None:
        self.families[family].pop(key, None)

    def get(self, family: str, key: bytes) -> bytes | None:
        return self.families[family].get(key)

    def as_index(self) -> Index:
        """Return these rows for the writers of trees and counts, which only look up single keys."""
        return cast("Index", self)


class Chunks:
    """The segments and rows of the chunks or fragments of one node. Its files are in `folder`."""

    def __init__(self, folder: Path) -> None:
        folder.mkdir()
        self.folder, self.rows = folder, Rows()
        self.tables = [Tables(folder, family) for family in ("chunks", "references")]
        self._number, self._pending = 1, bytearray()

    def append(self, piece_id: bytes, upload_id: bytes, key: bytes, body: bytes) -> None:
        self._pending += encode_entry_header(piece_id, upload_id, key, len(body))
        self.rows.put_chunk(piece_id, ChunkPlace(self._number, len(self._pending), len(body)))
        self._pending += body
        if (sums := sums_to_store(body)) is not None:
            store_sums(self.rows, piece_id, sums)
        if len(self._pending) >= SEGMENT_SIZE_BYTES:
            self.close_segment()

    def close_segment(self) -> None:
        if self._pending:
            (self.folder / f"{self._number:08d}.segment").write_bytes(self._pending)
            self.rows.put("node", indexed_key(self._number), b"%d" % len(self._pending))
            self._number, self._pending = self._number + 1, bytearray()

    def finish(self) -> None:
        """Write the last segment and the tables."""
        self.close_segment()
        for one in self.tables:
            one.extend(sorted(self.rows.families.pop(one.family, {}).items()))


class Builder:
    """Writes the tables and segments of some objects below a folder.

    shared: the tables that all nodes have. rows: their tree sums and counts. chunks: {node: its chunks}; without a
    code, all nodes have the same ones.
    """

    def __init__(self, folder: Path, objects: Objects, nodes: list[str], view: RingView | None) -> None:
        """view: places the fragments of coded objects."""
        self._objects, self._view = objects, view
        now_ms = int(1000 * time.time())
        self.written_ms, self._confirmed_ms = now_ms - WRITTEN_AGO_MS, now_ms - CONFIRMED_AGO_MS
        self._time = hybrid_time(self.written_ms)
        self.shared = [Tables(folder, family) for family in ("records", "live", "by_partition")]
        self.rows = Rows()
        if objects.kind == "coded":
            self.chunks = {node: Chunks(folder / node) for node in nodes}
        else:
            self.chunks = dict.fromkeys(nodes, Chunks(folder / "copies"))

    def build(self) -> None:
        records, live, by_partition = self.shared
        index, files = self.rows.as_index(), self._records()
        digests, sums, known = list[tuple[bytes, bytes]](), dict[bytes, int](), dict[bytes, list[int]]()
        while page := list(islice(files, BATCH)):
            trees, counts = TreeWrites(index, sums), CountWrites(index, known)
            for key, data, new_chunk in page:
                place = file_hash(key)
                trees.set_record(key, place, data, is_new=True)
                counts.set_listing_row(key, place, add_listing_row(self.rows, key, data), had_record=False)
                if new_chunk:
                    trees.toggle_chunk(new_chunk)
            trees.write_to(self.rows)
            counts.write_to(self.rows)
            sums = trees.applied()
            records.extend((key, data) for key, data, _ in page)
            live.extend(self.rows.families.pop("live").items())
            digests += self.rows.families.pop("by_partition").items()
        digests.sort(key=itemgetter(0))
        by_partition.extend(digests)
        for chunks in set(self.chunks.values()):
            chunks.finish()

    def _records(self) -> Iterator[tuple[bytes, bytes, bytes]]:
        """Yield each file's key, its record, and the id of its chunk if that is stored whole."""
        objects, sharing = self._objects, self._objects.sharing
        for position, number in enumerate(objects.in_order()):
            key, is_new = objects.name_of(number).key, position % sharing == 0
            if is_new:
                # Incompressible, so that they take the space that real contents could.
                contents = blake3(b"%d" % number).digest(objects.size_bytes)
                chunk_id = chunk_id_of(contents)
                etag = etag_of([chunk_id])
            upload_id = chunk_id[:8] + number.to_bytes(8, "big") if sharing > 1 else chunk_id[:16]
            fields = (Stamp(self._time + number, "fill-00000000"), VersionKind.FILE, upload_id, objects.size_bytes)
            if objects.kind == "small":
                version = Version(*fields, "text/plain", etag, {}, contents)
            else:
                version = Version(*fields, "text/plain", etag, {}, manifest=Manifest(CHUNK_SIZE_BYTES, chunk_id))
                self._store(chunk_id, upload_id, key, contents if is_new else None)
            yield key, encode_record(Record.of({}, [version])), chunk_id if objects.kind == "copies" else b""

    def _store(self, chunk_id: bytes, upload_id: bytes, key: bytes, contents: bytes | None) -> None:
        """Store references to a chunk or its fragments. contents: None if they are stored already."""
        if self._view is not None:
            places = self._view.slots(chunk_id)
            bodies = encode(chunk_id, contents) if contents else []
        else:
            places = [Place(next(iter(self.chunks)), chunk_id)]
            bodies = [contents] if contents else []
        reference = encode_reference(key, self._confirmed_ms)
        for slot, (node, piece_id) in enumerate(places):
            self.chunks[node].rows.put("references", piece_id + upload_id, reference)
            if bodies:
                self.chunks[node].append(piece_id, upload_id, key, bodies[slot])
