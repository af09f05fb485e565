"""The records and chunks of several data directories, as if they were one."""

import heapq
from collections.abc import Iterator, Sequence
from functools import reduce
from itertools import groupby, product
from operator import itemgetter

from dynafs.admin.export.coverage import why_missing
from dynafs.admin.export.source import Source
from dynafs.core.files import FileName, Record, Version
from dynafs.core.files.manifest import split_ids
from dynafs.core.ring.fragments import SLOTS, fragment_id
from dynafs.core.wire.erasure import decode
from dynafs.errors import ChunkMissing, StoreCorrupt, StoreRefused


class MergedSources:
    """Data directories of one cluster."""

    def __init__(self, sources: Sequence[Source]) -> None:
        """Raises StoreRefused if they belong to different clusters."""
        clusters = {one.identity.cluster: one for one in sources if one.identity}
        first_rings = {one.ring_digest: one for one in sources if one.ring_digest}
        for distinct in (list(clusters.values()), list(first_rings.values())):
            if len(distinct) > 1:
                raise StoreRefused(f"{distinct[0].path} and {distinct[1].path} belong to different clusters")
        self._sources = sources

    def records(self, prefix: bytes = b"") -> Iterator[tuple[FileName, Record | None]]:
        """Yield the merged records whose keys have a prefix, in key order; None if all copies are damaged."""
        rows = heapq.merge(*(one.records(prefix) for one in self._sources), key=itemgetter(0))
        for key, copies in groupby(rows, key=itemgetter(0)):
            intact = [record for _, record in copies if record is not None]
            yield FileName.from_key(key), reduce(Record.merge, intact).resolved() if intact else None

    def newest(self, name: FileName) -> Version | None:
        """Return the newest version of one record, None if there is none."""
        found, record = next(self.records(name.key), (None, None))
        return record.newest if found == name and record is not None else None

    def is_folder(self, name: FileName) -> bool:
        """Return whether there are files below a name."""
        return any(record is not None and record.files for _, record in self.records(name.key + b"/"))

    def contents(self, version: Version) -> Iterator[bytes]:
        """Yield the verified contents of a version. Raises ChunkMissing, StoreCorrupt."""
        size_bytes = 0
        for piece in self._pieces(version):
            size_bytes += len(piece)
            yield piece
        if size_bytes != version.size_bytes:
            raise StoreCorrupt(f"its chunks have {size_bytes} bytes instead of {version.size_bytes}")

    def _pieces(self, version: Version) -> Iterator[bytes]:
        if version.manifest is None:
            yield version.inline or b""
            return
        for chunk in map(self._chunk, version.manifest.listed()):
            yield from map(self._chunk, split_ids(chunk)) if version.manifest.paged else [chunk]

    def _chunk(self, chunk_id: bytes) -> bytes:
        fragments: dict[int, list[bytes]] = {}
        for read in (Source.indexed_chunk, Source.unindexed_chunk):
            for source in self._sources:
                if (body := read(source, chunk_id)) is not None:
                    return body
            # Not by the ring: a directory may have lost it, or be from before a change.
            for slot, source in product(range(SLOTS), self._sources):
                fragment = read(source, fragment_id(chunk_id, slot))
                if fragment is not None and fragment not in fragments.setdefault(slot, []):
                    fragments[slot].append(fragment)
                    if (body := _decoded(chunk_id, fragments)) is not None:
                        return body
        raise ChunkMissing(why_missing(self._sources, chunk_id, fragments.keys()))


def _decoded(chunk_id: bytes, fragments: dict[int, list[bytes]]) -> bytes | None:
    """Return the chunk of {slot: its differing fragments}, None if no choice among them decodes to it."""
    for choice in product(*fragments.values()):
        chunk = decode(dict(zip(fragments, choice, strict=True)))
        if chunk is not None and chunk.chunk_id == chunk_id:
            return bytes(chunk.body)
    return None
