"""Byte ranges and chunk spans."""

from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dynafs.core.files.layout import Layout, join_layouts
from dynafs.core.files.ranges import ByteRange, parse_ranges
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
        ("bytes=0-9,10-19,5-6", [(0, 20)]),
        ("bytes=0-0,2-2,3-3", [(0, 1), (2, 4)]),
        ("bytes=99-100", [(99, 100)]),
        ("bytes=0-1,9-8", None),
        ("bytes=X0-1", None),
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
        ("bytes=" + ",".join(["0-0"] * 64), [(0, 1)]),
        ("bytes=" + ",".join(["0-0"] * 65), None),
        (None, None),
    ],
)
def test_parse_ranges(header: str | None, expected: list[tuple[int, int]] | None) -> None:
    """Valid ranges follow RFC 9110; malformed ones are ignored."""
    assert parse_ranges(header, 100) == expected


@pytest.mark.parametrize("header", ["bytes=100-", "bytes=200-300", "bytes=-0", "bytes=" + "9" * 5000 + "-"])
def test_parse_ranges_outside_the_file_is_refused(header: str) -> None:
    """A range behind the end raises an error that contains the file's size."""
    with pytest.raises(RangeNotSatisfiable) as caught:
        parse_ranges(header, 100)
    assert caught.value.size_bytes == 100


def test_content_range_names_the_last_byte():
    assert ByteRange(5, 10).content_range(100) == "bytes 5-9/100"


def test_positions_of_18_digits_are_exact():
    assert parse_ranges(f"bytes={10**17}-", 10**17 + 1) == [(10**17, 10**17 + 1)]
    assert parse_ranges(f"bytes=0-{10**19}", 10**17) == [(0, 10**17)]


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


def test_equal_parts_are_one_run() -> None:
    """Clients send equal parts and a last one."""
    parts = [Layout(16, ((1, 20),))] * 9_999 + [Layout(16, ((1, 7),))]
    assert join_layouts(parts).runs == ((9_999, 20), (1, 7))


@pytest.mark.parametrize("size_bytes", [(1 << 20) + 1, 1_500_000, 2 << 20, 2_500_001, (4 << 20) - 1, 4 << 20])
def test_download_of_a_coded_chunk_asks_for_each_fragment_once(size_bytes):
    reads = [span for ((_, span),) in Layout(4 << 20, [(1, size_bytes)]).shared_spans([(0, size_bytes)])]
    origin = FragmentOrigin(bytes(32), size_bytes)
    assert len([part for one in reads for part in quarters(origin, one.start, one.stop)]) == 4
    assert max(one.stop - one.start for one in reads) <= 1 << 20
