"""Every way to read a chunk in every stored form: it returns the right bytes or none, and damage is quarantined."""

import asyncio
import random

import pytest
from crc32c import crc32c

from dynafs.core.files.layout import SLICE_SIZE_BYTES
from dynafs.core.wire.segments import chunk_id_of, transfer_checksum
from dynafs.errors import ChunkCorrupt, ChunkMismatch, ChunkMissing
from dynafs.local.ports.rows import ColdRange
from dynafs.local.storage.chunk_reader import REREAD_PAUSE_S, REREAD_SLOW_S
from tests.support.overtaking import precede
from tests.support.storage.contents import UPLOAD, put
from tests.support.storage.machine import Machine, settle, virtually

pytestmark = pytest.mark.everyday

SMALL = random.Random(1).randbytes(200) * 20
#: Only a chunk above the size of a slice has its block checksums in the index.
LARGE = SMALL * (SLICE_SIZE_BYTES // len(SMALL) + 1)
START = 30
STOP = 700
#: {name: (body, whether it is compressed)}
FORMS = {
    "small": (SMALL, False),
    "large": (LARGE, False),
    "small compressed": (SMALL, True),
    "large compressed": (LARGE, True),
}


def part_of(body):
    return None if body is None else body[START:STOP]


def read_in_thread(store, chunk_id):
    handle = store.cached_range(chunk_id, START, STOP)
    return handle and handle.read(handle.start, handle.stop)


async def whole(store, chunk_id):
    return part_of(await store.read_chunk(chunk_id))


async def part(store, chunk_id):
    return await store.read_range(chunk_id, START, STOP)


async def whole_now(store, chunk_id):
    return part_of(store.read_chunk_now(chunk_id)) or await whole(store, chunk_id)


async def part_now(store, chunk_id):
    return store.read_range_now(chunk_id, START, STOP) or await part(store, chunk_id)


async def part_in_thread(store, chunk_id):
    return read_in_thread(store, chunk_id) or await part(store, chunk_id)


#: Each returns the same range, and falls back to the disk as the callers of the store do.
READS = (whole, part, whole_now, part_now, part_in_thread)


async def machine_with(body, is_compressed=False):
    machine = Machine()
    chunk_id = await put(machine.store, body)
    if is_compressed:
        await machine.store.move_chunks([chunk_id], 1)
    assert machine.place(chunk_id).is_compressed == is_compressed
    return machine, chunk_id


async def quarantined_chunk():
    """Return a machine and a chunk in its quarantine, whose damage was transient."""
    machine, chunk_id = await machine_with(SMALL)
    machine.flip(1, -1)
    with pytest.raises(ChunkCorrupt):
        await machine.store.read_chunk(chunk_id)
    await settle()
    machine.flip(1, -1)
    return machine, chunk_id


@pytest.mark.parametrize("form", FORMS.values(), ids=FORMS)
@virtually
async def test_intact_chunk_is_read_whatever_is_cached(form):
    machine, chunk_id = await machine_with(*form)
    for cached, cached_rows in ((1, 1), (0, 1), (1, 0)):
        machine.conditions.cached = cached
        machine.conditions.cached_rows = cached_rows
        for read in READS:
            store = machine.restart()
            for _ in range(3):
                assert await read(store, chunk_id) == part_of(SMALL), (read, cached, cached_rows)
            with pytest.raises(ChunkMissing):
                await read(store, chunk_id_of(b"other"))
        assert await store.read_chunk(chunk_id) == form[0]


@pytest.mark.parametrize("form", FORMS.values(), ids=FORMS)
@pytest.mark.parametrize("was_read", [False, True], ids=["first read", "later read"])
@virtually
async def test_flipped_bit_is_never_served_and_puts_the_chunk_into_quarantine(form, was_read):
    for read in READS:
        machine, chunk_id = await machine_with(*form)
        reports = []
        machine.store.watch_damage(lambda reports=reports: reports.append("damage"))
        if was_read:
            await read(machine.store, chunk_id)
            await settle()
        machine.damage(chunk_id, 150)
        with pytest.raises(ChunkCorrupt):
            await read(machine.store, chunk_id)
        await settle()
        assert reports == ["damage"], read

        store = machine.cut_power()
        assert store.chunk_state(chunk_id) == "quarantined", read
        with pytest.raises(ChunkMissing):
            await read(store, chunk_id)


@pytest.mark.parametrize("cached", [0, 1])
@virtually
async def test_chunk_that_lacks_its_last_byte_is_damaged(cached):
    for read in READS:
        machine, chunk_id = await machine_with(SMALL)
        machine.conditions.cached = cached
        machine.replace_file(1, machine.file(1)[:-1])
        with pytest.raises(ChunkCorrupt):
            await read(machine.store, chunk_id)


@pytest.mark.parametrize("is_compressed", [False, True])
@virtually
async def test_range_of_a_large_chunk_needs_only_its_own_blocks(is_compressed):
    machine, chunk_id = await machine_with(LARGE, is_compressed)
    machine.damage(chunk_id, machine.place(chunk_id).size_bytes - 1)
    assert await part(machine.restart(), chunk_id) == part_of(LARGE)


@virtually
async def test_reads_in_the_event_loop_use_only_what_is_cached():
    machine, chunk_id = await machine_with(LARGE)
    store = machine.store
    assert store.read_chunk_now(chunk_id) == LARGE
    assert store.read_range_now(chunk_id, START, STOP) == read_in_thread(store, chunk_id) == part_of(LARGE)
    assert not isinstance(store.cached_range(chunk_id, START, STOP), ColdRange)

    machine.conditions.cached_rows = 0
    assert store.read_chunk_now(chunk_id) is store.cached_range(chunk_id, START, STOP) is None

    machine.conditions.cached_rows = 1
    machine.conditions.cached = 0
    assert store.read_chunk_now(chunk_id) is None
    assert store.read_range_now(chunk_id, START, STOP) is None
    assert store.read_range_now(chunk_id, 0, len(LARGE)) is None
    assert isinstance(store.cached_range(chunk_id, START, STOP), ColdRange)


@virtually
async def test_concurrent_ranges_get_their_own_bytes_as_far_as_the_chunk_has_them():
    machine, chunk_id = await machine_with(SMALL)
    machine.conditions.cached = 0
    ranges = [(0, 1), (START, STOP), (124, 126), (len(SMALL) - 1, len(SMALL)), (START, len(SMALL) + 1)]
    parts = await asyncio.gather(*(machine.store.read_range(chunk_id, start, stop) for start, stop in ranges))
    assert parts == [SMALL[start:stop] for start, stop in ranges]


@virtually
async def test_read_follows_a_chunk_that_compaction_moves_meanwhile():
    machine, chunk_id = await machine_with(SMALL)
    store = machine.restart()

    async def compact():
        await store.move_chunks([chunk_id], 1)
        await store.remove_segment(1)

    precede(machine.disk, "read", compact)
    assert await store.read_chunk(chunk_id) == SMALL
    assert list(store.segment_sizes()) == [2]


@pytest.mark.parametrize(("used_share", "state"), [(0.97, "present"), (0.99, "quarantined")])
@virtually
async def test_quarantined_chunk_that_reads_right_is_served_and_restored_if_there_is_room(used_share, state):
    for read in READS:
        machine, chunk_id = await quarantined_chunk()
        await machine.fill(used_share)
        assert await read(machine.store, chunk_id) == part_of(SMALL), read
        assert machine.store.chunk_state(chunk_id) == state, read
        assert machine.store.pinned_segments() == (set() if state == "present" else {1}), read


@pytest.mark.parametrize(("read_s", "is_paused"), [(0.9 * REREAD_SLOW_S, False), (1.1 * REREAD_SLOW_S, True)])
@virtually
async def test_quarantined_chunk_is_left_alone_for_a_while_after_a_slow_read(read_s, is_paused):
    machine, chunk_id = await quarantined_chunk()
    await machine.fill(0.99)
    machine.conditions.read_s = read_s
    assert await machine.store.read_chunk(chunk_id) == SMALL
    if is_paused:
        with pytest.raises(ChunkMissing):
            await machine.store.read_chunk(chunk_id)
        await asyncio.sleep(REREAD_PAUSE_S)
    assert await machine.store.read_chunk(chunk_id) == SMALL


@pytest.mark.parametrize("body", [SMALL, LARGE], ids=["small", "large"])
@virtually
async def test_put_needs_a_body_that_matches_its_id_or_its_checksum(body):
    chunk_id = chunk_id_of(body)
    checksum = transfer_checksum(chunk_id, crc32c(body))
    other_id = chunk_id_of(b"other")
    for claimed_id, sent, claimed_checksum, is_stored in [
        (chunk_id, body, None, True),
        (chunk_id, body, checksum, True),
        (chunk_id, body, checksum + 1, True),
        (chunk_id, body[:-1] + b"!", None, False),
        (chunk_id, body[:-1] + b"!", checksum, False),
        (other_id, body, checksum, False),
        # The sender has hashed the body, and its checksum vouches for the pair.
        (other_id, body, transfer_checksum(other_id, crc32c(body)), True),
    ]:
        store = Machine().store
        putting = store.put_chunk(claimed_id, UPLOAD, b"b\0p", sent, checksum=claimed_checksum)
        (error,) = await asyncio.gather(putting, return_exceptions=True)
        assert error is None if is_stored else isinstance(error, ChunkMismatch)
        assert store.chunk_size_bytes(claimed_id) == (len(body) if is_stored else 0)
        assert (store.reference_of(claimed_id) is not None) == is_stored


@pytest.mark.parametrize("copy", ["intact", "damaged", "just found damaged"])
@virtually
async def test_put_relies_on_a_stored_copy_only_if_that_is_intact(copy):
    machine, chunk_id = await machine_with(SMALL)
    before = machine.place(chunk_id)
    if copy != "intact":
        machine.damage(chunk_id)
    putting = machine.store.put_chunk(chunk_id, b"v" * 16, b"b\0p", SMALL)
    if copy == "just found damaged":
        with pytest.raises(ChunkCorrupt):
            machine.store.read_chunk_now(chunk_id)
    await putting
    assert (machine.place(chunk_id) == before) == (copy == "intact")
    assert await machine.cut_power().read_chunk(chunk_id) == SMALL
