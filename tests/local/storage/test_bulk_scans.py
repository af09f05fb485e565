"""Background jobs read the whole index without filling RocksDB's block cache; listings fill it."""

from contextlib import closing

import pytest

from dynafs.core.causality import Stamp
from dynafs.core.files import Record, Version, VersionKind
from dynafs.core.wire.messages.listings import PathRange
from dynafs.core.wire.records import encode_record
from dynafs.local.storage.index import scans
from dynafs.local.storage.index.listing_rows import add_listing_row
from dynafs.local.storage.index.rocks_index import RocksIndex
from tests.support.store_rows import rocks_family

pytestmark = pytest.mark.everyday

MIB = 1 << 20
KEYS = [b"bucket\0%04d" % number for number in range(1000)]
RECORD = encode_record(Record.of({}, [Version(Stamp(1, "a"), VersionKind.FILE, metadata={"note": "x" * 2000})]))


def test_only_listings_fill_the_cache(tmp_path):
    with closing(RocksIndex(tmp_path / "index", 32 * MIB, 8 * MIB)) as index:
        batch = index.batch()
        for key in KEYS:
            batch.put("records", key, RECORD)
            add_listing_row(batch, key, RECORD)
        index.apply(batch)
        for family in ("records", "live"):
            rocks_family(index, family).flush()

        def cached_bytes():
            return rocks_family(index, "live").property_int_value("rocksdb.block-cache-usage")

        assert [key for key, _ in scans.scan_records(index, b"", len(KEYS)).rows] == KEYS
        assert len(scans.sift_records(index, b"", len(KEYS), lambda *_: True, len(KEYS)).rows) == len(KEYS)
        assert scans.stored_keys(index, KEYS) == KEYS
        assert cached_bytes() < MIB
        paths = PathRange("", "", b"", len(KEYS))
        (page,) = scans.list_ranges(index, "bucket", [paths], with_markers=True, is_bulk=True)
        assert cached_bytes() < MIB
        assert scans.list_records(index, "bucket", *paths, is_live=True) == page
        assert cached_bytes() > len(KEYS) * len(RECORD)
