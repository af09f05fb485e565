"""Requests for many records have a thread load those that are not cached."""

import msgspec
import pytest

from dynafs.core.files import FileName
from dynafs.core.files.version import Record, Version, VersionKind
from dynafs.core.wire.messages.listings import ReadRows
from dynafs.core.wire.messages.records import ConfirmRecords, ReapRecords, StoreWrites
from dynafs.core.wire.messages.trees import CompareRecords
from dynafs.core.wire.records import encode_record
from dynafs.local.storage.disk import NotCached
from dynafs.local.storage.index.rocks_index import RocksIndex

PATHS = ["a", "b"]
KEYS = [FileName("demo", path).key for path in PATHS]


@pytest.mark.parametrize("kind", [CompareRecords, ConfirmRecords, ReadRows, ReapRecords, StoreWrites])
async def test_records_of_a_request_are_loaded(cluster, monkeypatch, kind) -> None:
    services = cluster.nodes["n1"].services
    version, rows = services.cluster.view.version, [(key, b"digest") for key in KEYS]
    tombstone = encode_record(Record.of({}, [Version(await services.stamps.next(above=0), VersionKind.TOMBSTONE)]))
    request, body = {
        CompareRecords: (CompareRecords(), rows),
        ConfirmRecords: (ConfirmRecords(services.stamps.wall_ms(), version), rows),
        ReadRows: (ReadRows("demo", version), PATHS),
        ReapRecords: (ReapRecords(), rows),
        StoreWrites: (StoreWrites(version), [(key, tombstone) for key in KEYS]),
    }[kind]
    cold, get_cached = set(KEYS), RocksIndex.get_cached

    def get_unless_cold(index: RocksIndex, family: str, key: bytes) -> bytes | None:
        if key in cold:
            raise NotCached
        return get_cached(index, family, key)

    monkeypatch.setattr(RocksIndex, "get_cached", get_unless_cold)
    monkeypatch.setattr(RocksIndex, "load", lambda _index, _family, keys: cold.difference_update(keys))
    await services.cluster.call("n2", request, msgspec.msgpack.encode(body))
    assert not cold
