"""Which writes a filling disk refuses at each watermark. Those that free space always pass."""

import asyncio

import pytest

from dynafs.core.causality import Stamp
from dynafs.core.files import Record, Version, VersionKind
from dynafs.core.files.name import ACCESS_KEYS
from dynafs.core.wire.records import encode_record
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import StoreFull
from dynafs.local.ports import Hint
from tests.support.storage.contents import UPLOAD, put
from tests.support.storage.machine import Machine, virtually

pytestmark = pytest.mark.everyday

KEY = b"b\0stored"
STORED = chunk_id_of(b"stored")
NEW = chunk_id_of(b"new")
#: {mark: the used share of the disk from which it applies}. Powers of two make these boundaries exact.
MARKS = {"soft": 1 - 1 / 8, "hard": 1 - 1 / 16, "reserve": 1 - 1 / 32}
DISK_BYTES = 1 << 30


def file_of(size_bytes):
    version = Version(Stamp(1, "a"), VersionKind.FILE, size_bytes=size_bytes, inline=bytes(size_bytes))
    return encode_record(Record.of({}, [version]))


LARGE_TOMBSTONE = encode_record(Record.of({}, [Version(Stamp(2, "a" * 200), VersionKind.TOMBSTONE)]))

#: {name: (the lowest mark that refuses it, the write)}
WRITES = {
    "chunk for another node": ("soft", lambda store: store.put_chunk(NEW, UPLOAD, KEY, b"new", hint=Hint("n2", KEY))),
    "chunk": ("hard", lambda store: store.put_chunk(NEW, UPLOAD, KEY, b"new")),
    "new file": ("reserve", lambda store: store.put_record(b"b\0new", file_of(1))),
    "copied records": ("reserve", lambda store: store.put_new_records({b"b\0new": file_of(1)})),
    "file of the same size": ("reserve", lambda store: store.put_record(KEY, file_of(10))),
    "undecodable record": ("reserve", lambda store: store.put_record(KEY, bytes(1000))),
    "smaller file": (None, lambda store: store.put_record(KEY, file_of(9))),
    "large tombstone": (None, lambda store: store.put_record(KEY, LARGE_TOMBSTONE)),
    "removal": (None, lambda store: store.put_record(KEY, b"")),
    "forced file": (None, lambda store: store.put_record(KEY, file_of(5000), is_forced=True)),
    "settings of a bucket": (None, lambda store: store.put_record(b"\0bucket", file_of(10))),
    "access key": (None, lambda store: store.put_record(ACCESS_KEYS + b"id", file_of(10))),
    "release": (None, lambda store: store.release_reference(STORED, UPLOAD)),
    "move": (None, lambda store: store.move_chunks([STORED], 1)),
}


async def machine_with_free(free_bytes):
    machine = Machine(**{f"{mark}_mark": share for mark, share in MARKS.items()})
    await put(machine.store, b"stored")
    await machine.store.put_record(KEY, file_of(10))
    await machine.fill(1 - free_bytes / DISK_BYTES)
    return machine


def free_bytes_at(mark):
    return int((1 - MARKS[mark]) * DISK_BYTES)


async def is_refused(store, write):
    try:
        await write(store)
    except StoreFull:
        return True
    return False


@virtually
async def test_write_is_refused_from_its_mark_on_and_not_a_byte_earlier():
    for name, (mark, write) in WRITES.items():
        free_bytes = free_bytes_at(mark) if mark else 0
        machine = await machine_with_free(free_bytes + 1)
        assert not await is_refused(machine.store, write), name
        if mark:
            machine = await machine_with_free(free_bytes)
            assert await is_refused(machine.store, write), name
            await machine.fill(1)
            assert await is_refused(machine.store, write), name
            assert (machine.store.latest_record(KEY), machine.store.chunk_state(NEW)) == (file_of(10), "missing")


@pytest.mark.parametrize(("mark", "is_full"), [("soft", False), ("hard", True), ("reserve", True)])
@virtually
async def test_mark_is_reported_and_lifts_when_space_is_freed(mark, is_full):
    machine = await machine_with_free(free_bytes_at(mark))
    store = machine.store
    assert (store.reached_mark(), store.is_full()) == (mark, is_full)
    await machine.fill(0)
    assert (store.reached_mark(), store.is_full()) == ("", False)


@pytest.mark.parametrize("name", ["chunk", "new file", "copied records"])
@virtually
async def test_write_counts_towards_the_mark_before_the_disk_is_measured_again(name):
    mark, write = WRITES[name]
    machine = await machine_with_free(free_bytes_at(mark) + 1)
    await write(machine.store)
    assert machine.store.reached_mark() == mark


@pytest.mark.parametrize(("size_bytes", "is_stored"), [(4096, True), (4097, False)])
@virtually
async def test_only_a_small_forced_record_may_use_the_space_of_the_ballast(size_bytes, is_stored, monkeypatch):
    machine = Machine()
    monkeypatch.setattr(type(machine.disk), "is_exhausted", True)
    assert machine.store.reached_mark() == "reserve"
    refused = await is_refused(machine.store, lambda store: store.put_record(KEY, bytes(size_bytes), is_forced=True))
    assert refused != is_stored


@virtually
async def test_disk_that_has_refused_a_chunk_counts_as_full_for_a_minute():
    machine = Machine()
    machine.platter.is_full = True
    assert await is_refused(machine.store, lambda store: put(store, bytes(2000)))
    assert machine.platter.files == {}
    await asyncio.sleep(59)
    assert machine.store.is_full()
    await asyncio.sleep(2)
    assert not machine.store.is_full()
