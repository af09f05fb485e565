"""Where the chunks of a file lie, and how downloads read them."""

from itertools import accumulate, product

import pytest

from dynafs.core.files import Manifest
from dynafs.core.files.layout import Layout, Span, join_layouts, read_size_bytes
from dynafs.core.files.manifest import plan_pages, split_ids
from dynafs.errors import RemoteProtocolError
from tests.support.file_rules import error_of

pytestmark = pytest.mark.everyday

MIB = 1 << 20
RUNS = list(product((1, 2, 3), (1, 4, 5, 8, 9)))


def chunk_sizes(chunk_size_bytes, runs):
    """Cut each part into chunks."""
    parts = [size for repeat, size in runs for _ in range(repeat)]
    return [min(chunk_size_bytes, size - at) for size in parts for at in range(0, size, chunk_size_bytes)]


def sizes_in(layout):
    return [layout.size_of(number) for number in range(layout.chunk_count)]


def test_each_part_begins_a_new_chunk():
    for runs in [(), *product(RUNS), *product(RUNS, repeat=2)]:
        layout = Layout(4, runs)
        sizes = chunk_sizes(4, runs)
        assert (sizes_in(layout), layout.size_bytes) == (sizes, sum(sizes)), runs
        assert layout.is_even is (set(sizes[:-1]) <= {4}), runs
        spans = list(layout.spans(0, sum(sizes)))
        assert spans == [Span(number, 0, size, size) for number, size in enumerate(sizes)], runs
        assert sizes_in(layout.of_chunks(spans[1:])) == sizes[1:], runs


def test_every_range_is_cut_at_the_ends_of_chunks():
    runs = [(2, 5), (1, 9)]
    sizes = chunk_sizes(4, runs)
    starts = [0, *accumulate(sizes)]
    for start, stop in product(range(20), repeat=2):
        spans = list(Layout(4, runs).spans(start, stop))
        covered = [starts[one.number] + at for one in spans for at in range(one.start, one.stop)]
        assert covered == list(range(start, stop))
        for one in spans:
            assert one.is_whole is (start <= starts[one.number] and starts[one.number + 1] <= stop)


def test_joined_files_keep_their_chunks():
    for first, second, chunk_size_bytes in product(RUNS, RUNS, (2, 4)):
        joined = join_layouts([Layout(chunk_size_bytes, [first]), Layout(4, [second])])
        assert sizes_in(joined) == chunk_sizes(chunk_size_bytes, [first]) + chunk_sizes(4, [second]), (first, second)


def test_joined_file_has_few_runs():
    for layouts, runs in [
        ([Layout(4, [(2, 5)]), Layout(4, [(3, 5)])], ((5, 5),)),
        ([Layout(4, [(2, 8)]), Layout(4, [(1, 5)])], ((1, 21),)),
        ([Layout(4, [(2, 8)]), Layout(4, [(3, 4)])], ((1, 28),)),
        ([Layout(4, [(1, 0)]), Layout(4, [(1, 5)]), Layout(4, [(1, 0)])], ((1, 5),)),
        ([Layout(4, [(1, 0)])], ()),
    ]:
        assert join_layouts(layouts).runs == runs


def test_parts_of_one_chunk_stay_one_run_in_larger_chunks():
    assert list(Layout(4, [(9, 3), (9, 4), (1, 9)]).runs_for(8)) == [(9, 3), (9, 4), (2, 4), (1, 1)]


def test_chunks_of_up_to_4_mib_are_read_in_slices_of_1_mib():
    expected = {5: 5, MIB: MIB, MIB + 1: MIB, 4 * MIB: MIB, 4 * MIB + 1: 4 * MIB + 1}
    assert {size: read_size_bytes(size) for size in expected} == expected


def test_slices_end_at_multiples_of_their_size():
    layout = Layout(2 * MIB, [(1, 4 * MIB)])

    def cuts(**options):
        return [(one.number, one.start, one.stop) for one in layout.spans(5, 4 * MIB, **options)]

    assert cuts() == [(0, 5, 2 * MIB), (1, 0, 2 * MIB)]
    assert cuts(is_sliced=True) == [(0, 5, MIB), (0, MIB, 2 * MIB), (1, 0, MIB), (1, MIB, 2 * MIB)]
    assert cuts(is_sliced=True, keeps_whole=True) == [(0, 5, MIB), (0, MIB, 2 * MIB), (1, 0, 2 * MIB)]


def test_ranges_in_one_slice_share_a_read():
    layout = Layout(2 * MIB, [(1, 4 * MIB)])
    ranges = [(0, 1), (5, MIB + 1), (MIB + 5, MIB + 6), (2 * MIB, 4 * MIB)]

    def reads(**options):
        return [[(index, span.read) for index, span in group] for group in layout.shared_spans(ranges, **options)]

    first_chunk = [[(0, (0, 0)), (1, (0, 0))], [(1, (0, 1)), (2, (0, 1))]]
    assert reads() == [*first_chunk, [(3, (1, 0))], [(3, (1, 1))]]
    assert reads(keeps_whole=True) == [*first_chunk, [(3, (1, 0))]]


def test_chunk_that_is_not_sliced_is_one_read():
    for size_bytes in (5, MIB - 1, 4 * MIB + 1):
        assert Span(3, size_bytes - 1, size_bytes, size_bytes).read == (3, 0)


def test_manifest_without_runs_is_one_part():
    assert sizes_in(Manifest(4, b"").layout(10)) == [4, 4, 2]
    assert sizes_in(Manifest(4, b"", runs=((2, 5),)).layout(10)) == [4, 1, 4, 1]


def test_manifest_lists_up_to_1024_chunks_and_beyond_that_pages():
    ids = tuple(number.to_bytes(32, "big") for number in range(2049))
    assert Manifest(4, b"".join(ids[:2])).listed() == ids[:2]
    assert plan_pages(ids[:1024]) == []
    assert [split_ids(page) for page in plan_pages(ids[:1025])] == [ids[:1024], ids[1024:1025]]
    assert [len(page) // 32 for page in plan_pages(ids)] == [1024, 1024, 1]
    assert isinstance(error_of(split_ids, bytes(33)), RemoteProtocolError)
