"""Estimates what compression would save in a segment file, by compressing a few short ranges ("windows") of it.

Each part of a segment is sampled once. The estimate is kept in the index, where it is only advice: a lost one is taken
again, and one that is wrong costs a rewrite or some savings.
"""

from contextlib import suppress
from itertools import takewhile
from typing import NamedTuple

from dynafs.core.wire.compression import compress, sample_windows
from dynafs.local.storage.disk import Batch, ChunkPlace, Index
from dynafs.local.storage.segments import SegmentFiles

#: Prefix of the index rows with samples; the segment's number follows.
SAMPLED = b"sampled:"
#: One window for so many bytes, within these limits: a full segment costs half a MiB of reads.
BYTES_PER_WINDOW = 256 << 10
WINDOWS_MIN = 4
WINDOWS_MAX = 32


class Sample(NamedTuple):
    """Compression would save about `saving_bytes` of a segment's first `end` bytes."""

    end: int = 0
    saving_bytes: int = 0


def extend_sample(files: SegmentFiles, segment: int, known: Sample, end: int) -> Sample:
    """Sample a segment from `known.end` to `end`, and return the combined estimate. Blocks; raises StoreFailed."""
    size_bytes = end - known.end
    count = min(max(size_bytes // BYTES_PER_WINDOW, WINDOWS_MIN), WINDOWS_MAX)
    saved_bytes = 0
    sampled_bytes = 0
    for offset, window_bytes in sample_windows(size_bytes, count):
        window = files.read_uncompressed(ChunkPlace(segment, known.end + offset, window_bytes))
        sampled_bytes += window_bytes
        saved_bytes += len(window) - len(compress(window) or window)
    return Sample(end, known.saving_bytes + size_bytes * saved_bytes // max(sampled_bytes, 1))


def stored_samples(index: Index) -> dict[int, Sample]:
    """Return {segment: its sample}. Raises StoreError."""
    samples = {}
    for key, value in takewhile(lambda row: row[0].startswith(SAMPLED), index.scan("node", SAMPLED)):
        with suppress(ValueError):
            end, saving_bytes = map(int, value.split())
            samples[int(key[len(SAMPLED) :])] = Sample(end, saving_bytes)
    return samples


def write_sample(batch: Batch, segment: int, sample: Sample | None) -> None:
    """Store the sample of a segment; None removes it."""
    key = SAMPLED + b"%08d" % segment
    if sample is None:
        batch.delete("node", key)
    else:
        batch.put("node", key, b"%d %d" % sample)
