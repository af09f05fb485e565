"""Random names and layouts, beyond the cases that the everyday tests enumerate."""

from hypothesis import given
from hypothesis import strategies as st

from dynafs.core.files import FileName
from dynafs.core.files.layout import Layout, join_layouts
from dynafs.core.files.name import check_key

BUCKETS = st.from_regex(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}", fullmatch=True)
PATHS = st.text(st.characters(exclude_categories=["Cs"], exclude_characters="\0"), min_size=1, max_size=200)


@given(BUCKETS, PATHS)
def test_key_round_trips(bucket: str, path: str) -> None:
    """Converting a name to a key and back gives the same name."""
    name = FileName.parse(bucket, path)
    assert FileName.from_key(name.key) == name


@given(BUCKETS, PATHS)
def test_keys_of_files_and_buckets_pass_the_check(bucket: str, path: str) -> None:
    """Every key of a valid name passes the check."""
    for name in (FileName.parse(bucket, path), FileName.of_bucket(bucket)):
        check_key(name.key)
        assert FileName.from_key(name.key) == name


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
