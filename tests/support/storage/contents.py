"""Chunks, records and rows to fill a store with."""

from dynafs.core.causality import Stamp
from dynafs.core.files import Record, Version, VersionKind
from dynafs.core.wire.records import encode_record
from dynafs.core.wire.segments import chunk_id_of

UPLOAD = b"u" * 16


async def put(store, body: bytes, upload: bytes = UPLOAD) -> bytes:
    chunk_id = chunk_id_of(body)
    await store.put_chunk(chunk_id, upload, b"b\0p", body)
    return chunk_id


def record(number):
    stamp = Stamp((1_700_000_000_000 + number) << 16, "other")
    return encode_record(Record.of({}, [Version(stamp, VersionKind.FILE, size_bytes=1, etag="e", inline=b"x")]))


def write(index, rows) -> None:
    batch = index.batch()
    for key, value in rows.items():
        batch.put("records", key, value)
    index.apply(batch)
