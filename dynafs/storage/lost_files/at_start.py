"""Compares the index with the segment files before a store opens."""

from dynafs.observe.events import get_logger
from dynafs.ports.progress import Doubt
from dynafs.ports.rows import RECOUNT_FACT
from dynafs.storage.chunk_checksums import remove_sums
from dynafs.storage.disk import Disk, Index, SegmentMedium, decode_place, encode_quarantined
from dynafs.storage.index.merkle import TreeWrites
from dynafs.storage.recovery import LAST_SEGMENT_KEY, indexed_ends, indexed_key, last_segment

log = get_logger()

#: Chunks per index write.
BATCH_CHUNKS = 4096
#: Segment numbers that the copy of a data directory leaves to its original.
COPY_GAP = 100_000


def last_used_segment(disk: Disk) -> int:
    """Return the number after which new segments begin. The original of a copied directory may have gone on writing,
    and whoever completes the copy from there must not overwrite what was uploaded here."""
    is_copy = disk.root.doubt in (Doubt.LIVE_COPY, Doubt.COLD_COPY)
    return last_segment(disk.index) + (COPY_GAP if is_copy else 0)


def quarantine_lost_chunks(index: Index, segments: SegmentMedium, now_ms: int) -> bool:
    """Quarantine the chunks whose segment is missing or too short; return whether there were any. An interrupted run
    is finished by the next."""
    sizes = {number: segments.size_bytes(number) for number in segments.numbers()}
    ends = indexed_ends(index)
    short = {number: sizes.get(number, 0) for number, end in ends.items() if end > sizes.get(number, -1)}
    if not short:
        return False
    batch = index.batch()
    trees = TreeWrites(index)
    count = 0
    for chunk_id, packed in index.scan_in_bulk("chunks", b""):
        place = decode_place(packed)
        if place.segment in short and place.end > short[place.segment]:
            count += 1
            if count % BATCH_CHUNKS == 0:
                trees.write_to(batch)
                index.apply(batch)
                batch = index.batch()
                trees = TreeWrites(index)
            batch.delete("chunks", chunk_id)
            batch.put("quarantine", chunk_id, encode_quarantined(place, now_ms))
            remove_sums(batch, chunk_id, place)
            trees.set_chunk(chunk_id, is_here=False)
    batch.put("node", LAST_SEGMENT_KEY, b"%d" % last_segment(index))
    for number, size_bytes in short.items():
        if number in sizes:
            batch.put("node", indexed_key(number), b"%d" % size_bytes)
        else:
            batch.delete("node", indexed_key(number))
    if not all(ends[number] for number in short):
        # Releases up to 0.5.0 kept nothing else of a missing file.
        batch.put("node", RECOUNT_FACT.encode(), b"1")
    trees.write_to(batch)
    index.apply(batch)
    index.sync()
    log.warning("store.segments_lost", segments=sorted(short))
    return count > 0
