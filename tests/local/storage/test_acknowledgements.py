"""Every kind of write against every accident: what the store has acknowledged survives a power cut."""

import asyncio
from collections.abc import Callable
from itertools import count
from typing import NamedTuple

import pytest

from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import ChunkCorrupt, StoreError, StoreFailed, StoreFull
from dynafs.local.ports import Hint
from dynafs.local.ports.progress import PEER_POSITION_FACT
from tests.support.storage.contents import UPLOAD, put
from tests.support.storage.machine import Machine, settle, virtually

pytestmark = pytest.mark.everyday

OLD_KEY = b"b\0old"
NEW_KEY = b"b\0new"
OLD = chunk_id_of(b"old")
NEW = chunk_id_of(b"new")
DAMAGED = chunk_id_of(b"damaged")
OTHER_UPLOAD = b"v" * 16
OLD_HINT = Hint("n2", OLD_KEY)
RECORD_HINT = Hint("n3", NEW_KEY, since_ms=5, size_bytes=3, is_counted=True)
CHUNK_HINT = Hint("n3", NEW_KEY, NEW, UPLOAD, since_ms=6, size_bytes=3)
POSITION = PEER_POSITION_FACT + "n2"


class Write(NamedTuple):
    """A call of the store, and a check for its effect."""

    send: Callable
    is_done: Callable


def has_record(key, data):
    return lambda store: store.read_record(key) == data


def has_hint(hint):
    return lambda store: store.stored_hint(hint) == hint


def has_reference(chunk_id, upload_id):
    return lambda store: store.chunk_state(chunk_id) == "present" and store.reference(chunk_id, upload_id) is not None


WRITES = {
    "new record": Write(lambda store: store.put_record(NEW_KEY, b"new"), has_record(NEW_KEY, b"new")),
    "replaced record": Write(lambda store: store.put_record(OLD_KEY, b"new"), has_record(OLD_KEY, b"new")),
    "removed record": Write(lambda store: store.put_record(OLD_KEY, b""), has_record(OLD_KEY, b"")),
    "copied records": Write(lambda store: store.put_new_records({NEW_KEY: b"new"}), has_record(NEW_KEY, b"new")),
    "record with a hint": Write(lambda store: store.put_record(NEW_KEY, b"new", RECORD_HINT), has_hint(RECORD_HINT)),
    "hint": Write(lambda store: store.put_hint(RECORD_HINT), has_hint(RECORD_HINT)),
    "removed hint": Write(lambda store: store.remove_hint(OLD_HINT), lambda store: not store.stored_hint(OLD_HINT)),
    "promise": Write(lambda store: store.put_promise(NEW_KEY, b"7"), lambda store: store.promise(NEW_KEY) == b"7"),
    "fact": Write(lambda store: store.put_fact("name", b"7"), lambda store: store.fact("name") == b"7"),
    "peer's position": Write(lambda store: store.put_fact(POSITION, b"7"), lambda store: store.fact(POSITION) == b"7"),
    "clock ceiling": Write(lambda store: store.put_clock_ceiling(7), lambda store: store.clock_ceiling() == 7),
    "new chunk": Write(lambda store: put(store, b"new"), has_reference(NEW, UPLOAD)),
    "repaired chunk": Write(lambda store: put(store, b"damaged"), has_reference(DAMAGED, UPLOAD)),
    "stored chunk": Write(lambda store: put(store, b"old", OTHER_UPLOAD), has_reference(OLD, OTHER_UPLOAD)),
    "chunk with a hint": Write(
        lambda store: store.put_chunk(NEW, UPLOAD, NEW_KEY, b"new", hint=CHUNK_HINT),
        has_hint(CHUNK_HINT),
    ),
    "new reference": Write(
        lambda store: store.confirm_reference(OLD, OTHER_UPLOAD, NEW_KEY),
        has_reference(OLD, OTHER_UPLOAD),
    ),
    "renewed reference": Write(
        lambda store: store.confirm_reference(OLD, UPLOAD, OLD_KEY),
        lambda store: store.reference(OLD, UPLOAD).since_ms == 2000,
    ),
    "accepted damage": Write(lambda store: store.accept_damage(DAMAGED), lambda store: not store.damaged_chunks()),
}

each_write = pytest.mark.parametrize("write", WRITES.values(), ids=WRITES)


async def used_machine():
    """Return a machine with a record, a hint, an intact chunk and a quarantined one, all of them synced."""
    machine = Machine()
    await put(machine.store, b"old")
    await put(machine.store, b"damaged")
    machine.damage(DAMAGED)
    with pytest.raises(ChunkCorrupt):
        await machine.store.read_chunk(DAMAGED)
    await settle()
    await machine.store.put_record(OLD_KEY, b"old", OLD_HINT)
    machine.now_ms = 2000
    return machine


async def error_of(sending):
    (outcome,) = await asyncio.gather(sending, return_exceptions=True)
    return outcome if isinstance(outcome, Exception) else None


@each_write
@virtually
async def test_acknowledged_write_is_visible_and_survives_a_power_cut(write):
    machine = await used_machine()
    assert not write.is_done(machine.store)
    await write.send(machine.store)
    assert write.is_done(machine.store)
    assert write.is_done(machine.cut_power())


@each_write
@virtually
async def test_write_is_lost_with_a_reopened_index_only_if_it_has_failed(write):
    for number in count(1):
        machine = await used_machine()
        reached = machine.operation(number)
        sending = asyncio.ensure_future(write.send(machine.store))
        await asyncio.wait([sending, reached], return_when=asyncio.FIRST_COMPLETED)
        if sending.done():
            break
        machine.reopen_index()
        error = await error_of(sending)
        assert isinstance(error, StoreFailed) or write.is_done(machine.cut_power()), number
    assert number > 1


@virtually
async def test_write_whose_sync_fails_is_not_acknowledged_and_can_be_repeated():
    for name, write in WRITES.items():
        machine = await used_machine()
        machine.platter.sync_failures = 1
        assert isinstance(await error_of(write.send(machine.store)), StoreFailed), name
        await write.send(machine.store)
        assert write.is_done(machine.cut_power()), name


@virtually
async def test_disk_without_space_acknowledges_nothing():
    machine = await used_machine()
    machine.platter.is_full = True
    for name, write in WRITES.items():
        assert isinstance(await error_of(write.send(machine.store)), StoreFull), name
        assert not write.is_done(machine.store), name


@virtually
async def test_directory_that_was_unmounted_acknowledges_nothing_until_a_restart():
    for name, write in WRITES.items():
        machine = await used_machine()
        for is_mounted in (False, True):
            machine.platter.is_mounted = is_mounted
            assert isinstance(await error_of(write.send(machine.store)), StoreFailed), name
        await write.send(machine.restart())


@virtually
async def test_closing_commits_the_queued_writes_and_refuses_later_ones():
    for name, write in WRITES.items():
        machine = await used_machine()
        sending = asyncio.ensure_future(write.send(machine.store))
        await asyncio.sleep(0)
        await machine.store.close()
        await sending
        assert isinstance(await error_of(write.send(machine.store)), StoreError), name
        assert write.is_done(machine.cut_power()), name


@virtually
async def test_chunks_that_arrive_during_a_commit_are_as_durable_as_its_first():
    machine = Machine(segment_size_bytes_max=1000)
    bodies = [bytes([number]) * 200 for number in range(12)]
    sending = []
    for body in bodies:
        sending.append(asyncio.create_task(put(machine.store, body)))
        await asyncio.sleep(0.001)
    chunk_ids = await asyncio.gather(*sending)
    assert [await machine.store.read_chunk(chunk_id) for chunk_id in chunk_ids] == bodies

    store = machine.cut_power()
    assert [await store.read_chunk(chunk_id) for chunk_id in chunk_ids] == bodies
    assert len(store.segment_sizes()) > 1


@virtually
async def test_append_whose_sync_has_failed_is_not_recovered_and_spares_earlier_chunks():
    machine = Machine()
    await put(machine.store, b"old")
    machine.platter.sync_failures = 1
    with pytest.raises(StoreFailed):
        await put(machine.store, b"new")
    later = await put(machine.store, b"later")
    assert machine.place(later).segment != machine.place(OLD).segment

    store = machine.restart()
    assert [store.chunk_state(chunk_id) for chunk_id in (OLD, NEW, later)] == ["present", "missing", "present"]


@virtually
async def test_without_fsync_writes_survive_a_killed_process_but_not_a_power_cut():
    machine = Machine(durability="os")
    writes = [WRITES["new record"], WRITES["new chunk"], WRITES["chunk with a hint"]]
    for write in writes:
        await write.send(machine.store)
    machine.restart()
    assert [write.is_done(machine.store) for write in writes] == [True, True, True]

    machine = Machine(durability="os")
    for write in writes:
        await write.send(machine.store)
    machine.cut_power()
    assert [write.is_done(machine.store) for write in writes] == [False, False, False]
