"""The spool gives each upload its own bytes back, and returns their space to the disk."""

import asyncio
import io
import tempfile

import pytest

from dynafs.core.files.layout import SLICE_SIZE_BYTES
from dynafs.errors import StoreFailed, StoreFull
from dynafs.local.storage.spool import TRIM_INTERVAL_S
from tests.support.storage.machine import Machine, virtually

pytestmark = pytest.mark.everyday


def spool_on(file):
    machine = Machine()
    machine.disk.temporary_file = lambda: file
    return machine.store.spool


async def read(spool, slots, size_bytes):
    room = bytearray(size_bytes)
    await spool.read(slots, memoryview(room))
    return room


@virtually
async def test_slots_are_read_in_the_given_order_and_the_file_goes_with_the_last_one():
    file = io.BytesIO()
    spool = spool_on(file)
    end = await spool.write([b"e", b"n"])
    start = await spool.write([b"s" * SLICE_SIZE_BYTES])
    await spool.extend(end, 2, [b"d"])
    assert await read(spool, [start, end], SLICE_SIZE_BYTES + 3) == b"s" * SLICE_SIZE_BYTES + b"end"

    spool.release([start])
    assert (spool.held_bytes, file.closed) == (SLICE_SIZE_BYTES, False)
    spool.release([end])
    assert (spool.held_bytes, file.closed) == (0, True)


@virtually
async def test_released_slot_is_erased_and_used_again_while_its_neighbours_stay(tmp_path):
    with tempfile.TemporaryFile(buffering=0, dir=tmp_path) as file:
        spool = spool_on(file)
        before, released, after = [await spool.write([letter * SLICE_SIZE_BYTES]) for letter in (b"a", b"b", b"c")]
        spool.release([released])
        await asyncio.sleep(2 * TRIM_INTERVAL_S)
        assert 2 * SLICE_SIZE_BYTES <= spool.allocated_bytes() < 3 * SLICE_SIZE_BYTES
        kept = await read(spool, [before, after], 2 * SLICE_SIZE_BYTES)
        assert kept == b"a" * SLICE_SIZE_BYTES + b"c" * SLICE_SIZE_BYTES
        assert await spool.write([b"d"]) == released

        spool.release([released])
        spool.release([before, after])
        assert (spool.allocated_bytes(), file.closed) == (0, True)


@virtually
async def test_slot_of_a_cancelled_write_is_not_used_again_before_that_has_ended():
    spool = spool_on(io.BytesIO())
    cancelled = asyncio.create_task(spool.write([b"cancelled"]))
    await asyncio.sleep(0)
    cancelled.cancel()
    await asyncio.wait([cancelled])
    assert spool.held_bytes == SLICE_SIZE_BYTES
    slot = await spool.write([b"next"])
    assert (await read(spool, [slot], 4), spool.held_bytes) == (b"next", SLICE_SIZE_BYTES)


@virtually
async def test_bytes_that_the_file_lacks_are_an_error():
    file = io.BytesIO()
    spool = spool_on(file)
    slot = await spool.write([b"body"])
    file.truncate(3)
    with pytest.raises(StoreFailed, match="lost bytes"):
        await read(spool, [slot], 4)


@virtually
async def test_partial_write_means_a_full_disk_and_keeps_no_slot():
    class FullFile(io.BytesIO):
        def write(self, data):
            return super().write(data[:-1])

    spool = spool_on(FullFile())
    with pytest.raises(StoreFull):
        await spool.write([b"body"])
    await asyncio.sleep(0)
    assert spool.held_bytes == 0


@virtually
async def test_spool_is_limited_by_its_slots_and_by_the_reserve_mark(monkeypatch):
    monkeypatch.setattr("dynafs.local.storage.spool.SLOTS_MAX", 2)
    machine = Machine()
    spool = machine.store.spool
    await machine.fill(0.97)
    await spool.write([b"1"])
    await machine.fill(0.99)
    with pytest.raises(StoreFull, match="reserve mark"):
        await spool.write([b"2"])
    await machine.fill(0)
    await spool.write([b"2"])
    with pytest.raises(StoreFull, match="its limit"):
        await spool.write([b"3"])
