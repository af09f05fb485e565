"""Byte ranges and chunk spans."""

from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dynafs.core.files.layout import Layout, join_layouts
from dynafs.core.files.manifest import PAGE_CHUNKS, plan_pages, split_ids
from dynafs.core.files.ranges import RANGE_COUNT_MAX, parse_ranges
from dynafs.core.wire.fragments import FragmentOrigin, quarters
from dynafs.errors import RangeNotSatisfiable

pytestmark = pytest.mark.everyday


@pytest.mark.parametrize(
    ("header", "expected"),
    [
        ("bytes=0-0", [(0, 1)]),
        ("bytes=90-", [(90, 100)]),
        ("bytes=-10", [(90, 100)]),
        ("bytes=-1000", [(0, 100)]),
        ("bytes=50-1000", [(50, 100)]),
        ("bytes=0-9,20-29", [(0, 10), (20, 30)]),
        ("bytes=20-29,0-9,5-21", [(0, 30)]),
        ("bytes=0-9,200-300", [(0, 10)]),
        ("items=0-9", None),
        ("bytes=9-0", None),
        ("bytes=a-b", None),
        ("bytes=-", None),
        ("Bytes=0-1", [(0, 2)]),
        ("BYTES=-10", [(90, 100)]),
        ("bytes=0-1,,8-9", [(0, 2), (8, 10)]),
        ("bytes=, 0-1\t,", [(0, 2)]),
        ("bytes=,", None),
        ("bytes =0-1", None),
        ("bytes=0-1;2-3", None),
        ("bytes=\u0661-\u0662", None),
        ("bytes=0-" + "9" * 5000, [(0, 100)]),
        ("bytes=-" + "9" * 5000, [(0, 100)]),
        ("bytes=" + "0" * 30 + "5-6", [(5, 7)]),
        ("bytes=" + ",".join(["0-0"] * RANGE_COUNT_MAX), [(0, 1)]),
        ("bytes=" + ",".join(["0-0"] * (RANGE_COUNT_MAX + 1)), None),
        (None, None),
    ],
)
def test_parse_ranges(header: str | None, expected: list[tuple[int, int]] | None) -> None:
    """Valid ranges follow RFC 9110; malformed ones are ignored."""
    assert parse_ranges(header, 100) == expected


@pytest.mark.parametrize("header", ["bytes=100-", "bytes=200-300", "bytes=-0", "bytes=" + "9" * 5000 + "-"])
def test_parse_ranges_outside_the_file_is_refused(header: str) -> None:
    """A range behind the end raises an error that contains the file's size."""
    with pytest.raises(RangeNotSatisfiable):
        parse_ranges(header, 100)


def test_suffix_of_an_empty_file_is_the_whole_file() -> None:
    """The suffix is satisfiable, but no Content-Range can express zero bytes; a range with a start is not
    satisfiable."""
    assert parse_ranges("bytes=-5", 0) is None
    for header in ("bytes=0-", "bytes=0-0", "bytes=-0"):
        with pytest.raises(RangeNotSatisfiable):
            parse_ranges(header, 0)


@given(st.integers(0, 20), st.lists(st.tuples(st.integers(0, 25) | st.none(), st.integers(0, 25) | st.none())))
def test_ranges_are_the_bytes_that_were_asked_for(size: int, pairs: list[tuple[int | None, int | None]]) -> None:
    """The ranges are ascending, separate, not empty and inside the file, and contain every requested byte."""
    text = ",".join(f"{'' if a is None else a}-{'' if b is None else b}" for a, b in pairs)
    try:
        found = parse_ranges(f"bytes={text}", size)
    except RangeNotSatisfiable:
        found = []
    if found is None:
        return
    wanted: set[int] = set()
    for first, last in pairs:
        if first is None:
            wanted |= set(range(max(0, size - (last or 0)), size))
        else:
            wanted |= set(range(first, size if last is None else min(last + 1, size)))
    assert wanted == {i for one in found for i in range(one.start, one.stop)}
    assert all(a.stop < b.start for a, b in pairwise(found))
    assert all(0 <= one.start < one.stop <= size for one in found)


def chunks_of(parts: list[tuple[int, int]]) -> list[bytes]:
    """Return the chunks of parts of (size, chunk size), all of them different."""
    sizes = [min(chunk, size - at) for size, chunk in parts for at in range(0, size, chunk)]
    return [bytes((17 * number + i) % 251 for i in range(size)) for number, size in enumerate(sizes)]


@given(
    st.lists(st.tuples(st.integers(0, 90), st.sampled_from([8, 16, 32]))
             | st.sampled_from([(48, 16), (40, 16), (64, 16)]), min_size=1, max_size=12),
    st.data(),
)  # fmt: skip
def test_spans_cut_exactly_the_asked_bytes(parts: list[tuple[int, int]], data: st.DataObject) -> None:
    """In files of any parts, also of parts with different chunks: the spans of a range add up to the range, and each
    fits into its chunk."""
    chunks = chunks_of(parts)
    contents = b"".join(chunks)
    layout = join_layouts(Layout(chunk, ((1, size),)) for size, chunk in parts)
    assert (layout.size_bytes, layout.chunk_count) == (len(contents), len(chunks))
    start = data.draw(st.integers(0, len(contents)))
    stop = data.draw(st.integers(start, len(contents)))
    pieces = []
    for span in layout.spans(start, stop):
        assert len(chunks[span.number]) == span.size_bytes
        pieces.append(chunks[span.number][span.start : span.stop])
    assert b"".join(pieces) == contents[start:stop]
    sizes = [len(chunk) for chunk in chunks]
    assert layout.is_even == all(size == layout.chunk_size_bytes for size in sizes[:-1])


@given(st.lists(st.integers(1, 5), min_size=1), st.integers(1, 40))
def test_parts_of_whole_chunks_need_no_runs(counts: list[int], rest: int) -> None:
    """They are like a file that was sent at once."""
    parts = [Layout(16, ((1, 16 * count),)) for count in counts]
    assert join_layouts(parts).is_even
    assert join_layouts([*parts, Layout(16, ((1, rest),))]).is_even
    assert join_layouts([*parts, Layout(16, ((1, 5),)), *parts]).is_even is False


def test_equal_parts_are_one_run() -> None:
    """Clients send equal parts and a last one."""
    parts = [Layout(16, ((1, 20),))] * 9_999 + [Layout(16, ((1, 7),))]
    assert join_layouts(parts).runs == ((9_999, 20), (1, 7))


@given(st.integers(0, 3 * PAGE_CHUNKS + 1))
def test_pages_list_every_chunk_in_order(count: int) -> None:
    """Long manifests are split into pages, short ones are not."""
    ids = [i.to_bytes(32, "big") for i in range(count)]
    pages = plan_pages(ids)
    assert (not pages) == (count <= PAGE_CHUNKS)
    if pages:
        assert [one for page in pages for one in split_ids(page)] == ids


@pytest.mark.parametrize("size_bytes", [(1 << 20) + 1, 1_500_000, 2 << 20, 2_500_001, (4 << 20) - 1, 4 << 20])
def test_download_of_a_coded_chunk_asks_for_each_fragment_once(size_bytes):
    reads = [span for ((_, span),) in Layout(4 << 20, [(1, size_bytes)]).shared_spans([(0, size_bytes)])]
    origin = FragmentOrigin(bytes(32), size_bytes)
    assert len([part for one in reads for part in quarters(origin, one.start, one.stop)]) == 4
    assert max(one.stop - one.start for one in reads) <= 1 << 20
