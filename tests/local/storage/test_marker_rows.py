"""Heads with delete markers: in version listings, and nowhere else."""

import asyncio

import pytest

from dynafs.core.causality import Stamp
from dynafs.core.files import Record, Version, VersionKind
from dynafs.core.files.history.fields import History, Note
from dynafs.core.files.name import common_prefix
from dynafs.core.wire.messages.listings import COUNTED_SLICES, PathRange
from dynafs.core.wire.records import encode_record
from dynafs.local.storage.index import scans


def record(kind=VersionKind.TOMBSTONE, history=None):
    return encode_record(Record.of({}, [Version(Stamp(1, "a"), kind, history=history)]))


FILE = record(VersionKind.FILE)
LISTED = [FILE, record(history=History(1, 1, is_marker=True)), record(history=History(1, note=Note("0" * 48)))]
HIDDEN = [record(), record(history=History(1)), b""]


async def listed(store, prefix, delimiter, limit):
    """Return the paths and common prefixes of all pages."""
    names, after = [], b""
    while True:
        paths = PathRange(prefix, delimiter, after, limit)
        page, second = await store.list_ranges("bucket", [paths, paths], with_markers=True)
        assert second == page or (not second.is_end and second.records == page.records[: len(second.records)])
        assert len(page.records) <= limit
        names += [common_prefix(row.path, prefix, delimiter) or row.path for row in page.records]
        if page.is_end:
            return names
        after = names[-1].encode() + b"\xff"


@pytest.mark.parametrize("page_size_bytes", [scans.PAGE_SIZE_BYTES_MAX, pytest.param(150, marks=pytest.mark.everyday)])
async def test_marker_rows_follow_every_write_and_a_rebuild(box, rng, monkeypatch, page_size_bytes):
    store, held = box.open(), {}
    for step in range(6):
        paths = [f"{rng.choice(['a/', 'a', 'b/', 'c'])}{rng.randrange(6)}" for _ in range(60)]
        writes = [(path, rng.choice(LISTED + HIDDEN)) for path in paths]
        await asyncio.gather(*(store.put_record(b"bucket\0" + path.encode(), data) for path, data in writes))
        held |= writes
        if step == 4:
            await store.put_fact("live", b"")
            await box.close()
            store = box.open()
        files = sorted(path for path in held if held[path] == FILE)
        assert [
            row.path for row in (await store.list_records("bucket", "", "", b"", 99, is_live=True)).records
        ] == files
        assert (await store.count_files(["bucket"], b"\1" * COUNTED_SLICES))[0].files == len(files)
        with monkeypatch.context() as patch:
            patch.setattr(scans, "PAGE_SIZE_BYTES_MAX", page_size_bytes)
            for prefix, delimiter, limit in ("", "", 99), ("", "", 3), ("", "/", 1), ("a", "/", 2), ("b/", "/", 4):
                inside = [path for path in held if held[path] in LISTED and path.startswith(prefix)]
                names = {common_prefix(path, prefix, delimiter) or path for path in inside}
                assert await listed(store, prefix, delimiter, limit) == sorted(names)
