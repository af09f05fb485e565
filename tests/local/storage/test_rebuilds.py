"""The index of chunks follows from the segments alone, whatever their form, number and damage."""

import asyncio
import errno

import pytest

from dynafs.core.files.layout import SLICE_SIZE_BYTES
from dynafs.core.ring.keyspace import LEAF_COUNT
from dynafs.local.storage.foreign_parts import foreign_segment
from dynafs.local.storage.recovery import PAGE_SIZE_BYTES, forget_places, rebuild, recover
from dynafs.sim.environment.medium import PlatterIndex
from tests.support.storage.contents import UPLOAD, put
from tests.support.storage.machine import Machine, virtually

pytestmark = pytest.mark.everyday


def start_without_index(machine):
    machine.kill()
    machine.platter.index = PlatterIndex(machine.platter)
    return machine.start()


async def chunks_and_tree(store):
    return await store.scan_chunks(b"", 1000), await store.tree_sums("chunks", [0], LEAF_COUNT)


def make_unreadable(file, page, number):
    """Fail the reads of a file that touch one page."""
    read_into = file.read_into

    def read(room, offset):
        if offset // PAGE_SIZE_BYTES <= page <= (offset + len(room) - 1) // PAGE_SIZE_BYTES:
            raise OSError(number, errno.errorcode[number])
        return read_into(room, offset)

    file.read_into = read


@virtually
async def test_hundreds_of_chunks_are_found_again_with_their_uploads_and_their_tree():
    machine = Machine()
    chunk_ids = await asyncio.gather(*(put(machine.store, b"%d" % number) for number in range(300)))
    before = await chunks_and_tree(machine.store)
    store = start_without_index(machine)
    assert await chunks_and_tree(store) == before
    queued = [entry.row for entry in await store.scan_queue(b"", 1000)]
    assert queued == sorted(chunk_id + UPLOAD for chunk_id in chunk_ids)


@virtually
async def test_large_chunk_gets_its_block_checksums_back():
    machine = Machine()
    chunk_id = await put(machine.store, bytes(SLICE_SIZE_BYTES + 1))
    store = start_without_index(machine)
    machine.damage(chunk_id, SLICE_SIZE_BYTES)
    assert await store.read_range(chunk_id, 0, 10) == bytes(10)


@pytest.mark.parametrize(("damaged_offset", "segment"), [(None, 2), (0, 1), (12, 1)], ids=["intact", "frame", "body"])
@virtually
async def test_rebuild_prefers_the_last_intact_copy_and_keeps_the_references(damaged_offset, segment):
    machine = Machine()
    chunk_id = await put(machine.store, b"text" * 100)
    await machine.store.move_chunks([chunk_id], 1)
    _, tree = await chunks_and_tree(machine.store)
    if damaged_offset is not None:
        machine.damage(chunk_id, damaged_offset)
    machine.kill()

    forget_places(machine.disk.index, last_number=7)
    assert machine.place(chunk_id) is None
    rebuild(machine.disk.index, machine.disk.segments)
    store = machine.cut_power()
    assert (machine.place(chunk_id).segment, await store.read_chunk(chunk_id)) == (segment, b"text" * 100)
    assert await store.tree_sums("chunks", [0], LEAF_COUNT) == tree
    assert store.reference(chunk_id, UPLOAD) is not None
    assert machine.place(await put(store, b"later")).segment == 8


@virtually
async def test_bad_sector_costs_only_its_own_chunk_and_another_error_stops_the_scan():
    machine = Machine()
    bodies = [b"before", b"x" * 3 * PAGE_SIZE_BYTES, b"after"]
    chunk_ids = [await put(machine.store, body) for body in bodies]
    file = machine.platter.files[1]
    make_unreadable(file, 1, errno.EIO)
    store = start_without_index(machine)
    assert [store.chunk_state(chunk_id) for chunk_id in chunk_ids] == ["present", "missing", "present"]

    make_unreadable(file, 1, errno.ENOMEM)
    with pytest.raises(OSError, match="ENOMEM"):
        recover(PlatterIndex(machine.platter), machine.disk.segments)


@virtually
async def test_file_is_foreign_only_if_intact_headers_lead_to_other_chunks():
    machine, other = Machine(), Machine()
    for body, other_body in [(b"first", b"FIRST"), (b"second", b"SECOND")]:
        await put(machine.store, body)
        await put(other.store, other_body)
    own = machine.file(1)
    first_entry = own[: own.index(b"first") + len(b"first")]
    for contents, foreign in [(own, None), (first_entry, None), (bytes(len(own)), None), (other.file(1), 1)]:
        machine.replace_file(1, contents)
        assert foreign_segment(machine.disk.index, machine.disk.segments) == foreign, contents
