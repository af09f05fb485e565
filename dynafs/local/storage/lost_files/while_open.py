"""Detects segment files that another program removes, truncates or restores while the store is open.

The size of each segment file is compared with its indexed end. Chunks beyond the end of a shorter file are quarantined,
so that repair replaces them. The additional chunks of a longer file are indexed. All changes go through the chunk lane.

Callers also get the damage to report (`lost_files`, `damaged_chunks`). It comes from `SegmentTable.damage`, which
counts the quarantined chunks of each segment, except those whose loss an operator has accepted.
"""

import asyncio
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from itertools import islice

from dynafs.errors import StoreFailed
from dynafs.local.observe.events import get_logger
from dynafs.local.ports.rows import LostFile
from dynafs.local.storage.chunk_writes import AcceptDamage, Adopt, ChunkWrite, NoteEnd, Quarantine
from dynafs.local.storage.disk import ChunkPlace, Disk, decode_place, is_accepted_row, segment_name
from dynafs.local.storage.index.scans import references_to
from dynafs.local.storage.os_errors import translate
from dynafs.local.storage.progress import DiskProgress
from dynafs.local.storage.recovery import FoundEntry, indexed_end, indexed_ends, unindexed_entries
from dynafs.local.storage.segment_table import SegmentTable
from dynafs.local.storage.segments import SegmentFiles

log = get_logger()

#: Rows of the index that are read in one go.
PAGE_ROWS = 1024
#: Entries of a file that are read in one go.
PAGE_ENTRIES = 16
#: Quarantined chunks, and references of each, that are read to tell damaged data from damaged garbage.
EXAMINED_ROWS_MAX = 64


class FileCheck:
    """Compares the index with the files on request."""

    def __init__(
        self,
        disk: Disk,
        files: SegmentFiles,
        table: SegmentTable,
        progress: DiskProgress,
        submit: Callable[[ChunkWrite], asyncio.Future[None]],
    ) -> None:
        """Prepare checks of a disk's segment files.

        submit: queues a write in the lane.
        """
        self._disk = disk
        self._index = disk.index
        self._files = files
        self._table = table
        self._progress = progress
        self._submit = submit
        self._new_future = asyncio.get_running_loop().create_future

    def lost_files(self) -> list[LostFile]:
        """Return the missing or short files whose chunks are in quarantine. Raises StoreError."""
        quarantined = self._table.damage.by_segment()
        sizes = self._files.sizes_bytes() if quarantined else {}
        return [
            LostFile(number, f"segments/{segment_name(number)}", sizes.get(number))
            for number, held in sorted(quarantined.items())
            if held.end > sizes.get(number, 0)
        ]

    def damaged_chunks(self) -> int:
        """Return the number of quarantined chunks whose damage has not been accepted. Raises StoreError.

        While there are only a few, the chunks of deleted objects are left out too.
        """
        count = sum(held.chunks for held in self._table.damage.by_segment().values())
        # A lost file can leave millions of rows, which are too many to look up for each status.
        if not 0 < count <= EXAMINED_ROWS_MAX:
            return count
        rows = list(islice(self._index.scan("quarantine", b""), EXAMINED_ROWS_MAX))
        deleted = sum(self._is_deleted(chunk_id) for chunk_id, row in rows if not is_accepted_row(row))
        return max(count - deleted, 0)

    def _is_deleted(self, chunk_id: bytes) -> bool:
        """Return whether every use of a chunk is known to have ended. Missing references prove nothing."""
        references = references_to(self._index, [chunk_id], EXAMINED_ROWS_MAX)
        return 0 < len(references) < EXAMINED_ROWS_MAX and all(reference.has_ended for reference in references)

    def accept_damage(self, chunk_id: bytes) -> asyncio.Future[None]:
        """Leave a quarantined chunk out of `damaged_chunks` and `lost_files`, until it is damaged again."""
        return self._submit(AcceptDamage(chunk_id, self._new_future()))

    async def check_files(self) -> None:
        """Quarantine the chunks of files that have gone or shrunk, and index files that have returned or grown.

        Only one call may run at a time. Raises StoreError.
        """
        # If the whole data directory was removed or unmounted, raise instead of quarantining every chunk.
        self._progress.check_in_place()
        try:
            suspects = await self._disk.read(self._mismatched_segments)
            if not suspects:
                return
            # The lane itself changes files a moment before or after the index, so look again while it is idle.
            short, grown = await self._table.between_commits(partial(self._confirm_mismatches, suspects))
            if short:
                await self._quarantine_beyond(short)
            for number, size_bytes in grown.items():
                await self._index_returned(number, size_bytes)
        except OSError as error:
            raise translate(error, "check the segment files") from error

    def _mismatched_segments(self) -> list[int]:
        """Return the segments whose size differs from their indexed end, possibly just because of a running commit."""
        ends = indexed_ends(self._index)
        sizes: dict[int, int] = {}
        for number in self._disk.segments.numbers():
            with suppress(FileNotFoundError):
                sizes[number] = self._disk.segments.size_bytes(number)
        return sorted(number for number in {*ends, *sizes} if ends.get(number, 0) != sizes.get(number, 0))

    def _confirm_mismatches(self, numbers: list[int]) -> tuple[dict[int, int], dict[int, int]]:
        """Measure these segments again between two commits, and stop appending to those that are too short.

        Return two mappings {segment: size}: the segments that have lost bytes, and those that have gained some.
        """
        short = {}
        grown = {}
        for number in numbers:
            size_bytes = self._files.size_on_disk(number)
            if size_bytes < indexed_end(self._index, number):
                self._files.close_segment(number)
                self._files.measure(number)
                short[number] = size_bytes
            elif self._files.has_grown(number):
                grown[number] = size_bytes
        return short, grown

    async def _quarantine_beyond(self, sizes: Mapping[int, int]) -> None:
        """Quarantine the chunks that end beyond the size of their file, then lower the indexed ends.

        sizes: {segment: size}, measured between two commits, so that no running write explains the missing bytes.
        """
        lost_chunks = 0
        after = b""
        while page := await self._disk.read(self._places_after, after):
            writes = []
            for chunk_id, place in page:
                if place.segment in sizes and place.end > sizes[place.segment]:
                    writes.append(self._submit(Quarantine(chunk_id, self._new_future(), place)))
            await asyncio.gather(*writes)
            lost_chunks += len(writes)
            after = page[-1][0]
        if lost_chunks:
            log.warning("store.segments_lost", segments=sorted(sizes))
        for number, size_bytes in sizes.items():
            # The chunk id is empty, as in every write that is about a whole segment.
            await self._submit(NoteEnd(b"", self._new_future(), number, size_bytes))

    def _places_after(self, after: bytes) -> list[tuple[bytes, ChunkPlace]]:
        rows = islice(self._index.scan_in_bulk("chunks", after + b"\0"), PAGE_ROWS)
        return [(chunk_id, decode_place(packed)) for chunk_id, packed in rows]

    async def _index_returned(self, number: int, end: int) -> None:
        """Index the chunks of a file that has returned or grown. They are not copied, so they need no free space."""
        opening = self._index.opening
        count = 0
        await self._disk.read(self._files.reopen, number)
        entries = await self._disk.read(unindexed_entries, self._index, self._disk.segments, number)
        while page := await self._disk.read(_next_page, entries):
            await self._submit(Adopt(b"", self._new_future(), page))
            count += len(page)
        # A reopened index may have lost the rows above, so the file must not count as indexed.
        if opening != self._index.opening:
            raise StoreFailed(f"the index was reopened while segment {number} was indexed")
        await self._submit(NoteEnd(b"", self._new_future(), number, end))
        await self._table.between_commits(partial(self._table.note_returned, number, end))
        log.info("store.recovered", segment=number, entries=count, to_bytes=end)


def _next_page(entries: Iterator[FoundEntry]) -> list[FoundEntry]:
    return list(islice(entries, PAGE_ENTRIES))
