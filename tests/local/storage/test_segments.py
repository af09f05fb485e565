"""Segment files on a real file system."""

from pathlib import Path

import pytest

from dynafs.local.storage.posix_disk import PosixSegments
from dynafs.local.storage.segment_writer import EVICTED_SIZE_BYTES_MIN
from dynafs.local.storage.segments import PREALLOCATED_SIZE_BYTES, SegmentFiles
from tests.support.storage.page_cache import is_cached

pytestmark = pytest.mark.everyday

BLOCK_SIZE_BYTES = 512


def allocated_bytes(path: Path) -> int:
    """Return the space that a file uses on its file system."""
    return path.stat().st_blocks * BLOCK_SIZE_BYTES


def test_space_is_preallocated_and_released(tmp_path: Path) -> None:
    medium = PosixSegments(tmp_path)
    segments = SegmentFiles(medium, size_bytes_max=1 << 30)
    places = segments.new.append([(b"head", b"x" * 1000)])
    segments.new.sync()
    path = tmp_path / "00000001.segment"
    assert medium.size_bytes(1) == path.stat().st_size == 1004
    assert allocated_bytes(path) >= PREALLOCATED_SIZE_BYTES
    segments.close_segment(1)
    assert allocated_bytes(path) < PREALLOCATED_SIZE_BYTES // 8
    assert segments.read(places[0]) == b"x" * 1000


def test_space_that_a_killed_process_had_preallocated_is_released(tmp_path: Path) -> None:
    killed = SegmentFiles(PosixSegments(tmp_path), size_bytes_max=1 << 30)
    for _ in range(2):
        killed.new.append([(b"head", b"x" * 1000)])
        killed.new.sync()
        SegmentFiles(PosixSegments(tmp_path), size_bytes_max=1 << 30)
    assert allocated_bytes(tmp_path / "00000001.segment") < PREALLOCATED_SIZE_BYTES // 8


def test_next_append_after_closing_has_room_of_its_own(tmp_path: Path) -> None:
    segments = SegmentFiles(PosixSegments(tmp_path), size_bytes_max=2000)
    for _ in range(3):
        segments.new.append([(b"head", b"y" * 2000)])
        segments.new.sync()
    segments.close()
    sizes = {path.name: (path.stat().st_size, allocated_bytes(path)) for path in tmp_path.glob("*.segment")}
    assert len(sizes) == 3
    assert all(size == 2004 and allocated < 1 << 20 for size, allocated in sizes.values()), sizes


def test_large_bodies_are_evicted_and_cached_again_by_reads(tmp_path: Path) -> None:
    """Large bodies are evicted once they are durable; small ones stay, because readers often want them soon.

    The kernel may keep any page, or drop it when memory is short, so many bodies are compared.
    """
    segments = SegmentFiles(PosixSegments(tmp_path), size_bytes_max=1 << 30)
    # A page that is shared with a large body may be evicted, too. The bodies between them keep the others apart.
    small, between, large = EVICTED_SIZE_BYTES_MIN - 1, 9000, EVICTED_SIZE_BYTES_MIN + 1
    sizes = [small, between, large, between] * 8
    bodies = [bytes([number]) * size_bytes for number, size_bytes in enumerate(sizes)]
    places = []
    for body in bodies:
        places += segments.new.append([(b"head", body)])
        segments.new.sync()
    kept = [is_cached(tmp_path, place) for place in places]
    if all(kept):
        pytest.skip("the kernel dropped none of the pages that it was asked to drop")
    assert sum(kept[0::4]) > sum(kept[2::4]), kept
    assert [segments.read(place) for place in places] == bodies
    assert sum(segments.read(place, cached_only=True) is not None for place in places[2::4]) > sum(kept[2::4]), kept
