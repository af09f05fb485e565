"""What a replica still accepts while its disk fills."""

import asyncio
from dataclasses import replace
from itertools import product

import pytest

from dynafs.cluster.replica.record_merge import Origin
from dynafs.cluster.replica.references import clients_bytes
from dynafs.cluster.replica.settings_room import ALLOWANCE_BYTES_MAX, RECORD_BYTES_MIN, WINDOW_S, SettingsRoom
from dynafs.core.files import FileName
from dynafs.core.ring.fragments import fragment_id
from dynafs.core.ring.transition import Step
from dynafs.core.wire.messages.chunks import StoreChunk, StoreHint
from dynafs.core.wire.messages.references import ConfirmReferences
from dynafs.core.wire.records import encode_record
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import StoreFull
from tests.support.simulated.replicas import OK, UPLOAD, at, file, on_nodes, outcome, outcome_of_call, record, tombstone

pytestmark = pytest.mark.everyday

MIB = 1 << 20
FILE = record(file(at(10)))
DELETE = record(tombstone(at(20)), seen=[at(10)])
SETTING = FileName.of_bucket("other").key


@on_nodes(2)
async def test_each_watermark_refuses_more_but_never_a_delete(replica):
    key = replica.new_key()
    chunk_id = await replica.with_chunk(b"stored", key)

    async def refill():
        await replica.services.record_service.merge_record(replica.new_key(), encode_record(FILE), Origin.REFILL)

    for mark, refused in [
        ("", set()),
        ("soft", {"for another node"}),
        ("hard", {"for another node", "file"}),
        ("reserve", {"for another node", "file", "refill"}),
    ]:
        await replica.fill_disk("")
        deleted, overwritten, merged = [await replica.holding(FILE) for _ in range(3)]
        await replica.fill_disk(mark)
        found = {
            "for another node": await replica.write(replica.new_key(), FILE, hint_for="n2"),
            "file": await replica.write(replica.new_key(), FILE),
            "refill": await outcome(refill()),
            "delete": await replica.write(deleted, DELETE),
            "forced": await replica.write(replica.new_key(), FILE, is_forced=True),
            "forced overwrite": await replica.write(overwritten, record(file(at(20)), seen=[at(10)]), is_forced=True),
            "forced merge": await replica.write(merged, record(file(at(20))), is_forced=True),
        }
        assert found == {kind: StoreFull if kind in refused else OK for kind in found}, mark
        if mark != "reserve":
            assert await replica.outcome(StoreHint("n2", key, chunk_id, UPLOAD)) == OK
            assert await replica.write(replica.new_key(bucket=""), FILE) == OK


def take(room, size_bytes, replaced_bytes=0, key=SETTING, *, is_for_others=False):
    return outcome_of_call(room.check, key, bytes(size_bytes), bytes(replaced_bytes), is_for_others=is_for_others)


@on_nodes(1)
async def test_settings_grow_by_an_allowance_of_which_new_ones_get_half(replica):
    room = SettingsRoom(replica.store)
    half_bytes = ALLOWANCE_BYTES_MAX // 2
    for _ in range(2):
        await replica.fill_disk("hard")
        assert take(room, 1, key=replica.new_key()) == StoreFull
        assert take(room, 1, is_for_others=True) == StoreFull
        assert take(room, half_bytes + 1) == StoreFull
        assert take(room, half_bytes - RECORD_BYTES_MIN) == OK
        assert [take(room, 1), take(room, 1)] == [OK, StoreFull]
        assert take(room, RECORD_BYTES_MIN + half_bytes + 1, replaced_bytes=1) == StoreFull
        assert take(room, RECORD_BYTES_MIN + half_bytes, replaced_bytes=1) == OK
        assert take(room, RECORD_BYTES_MIN + 1, replaced_bytes=1) == StoreFull
        assert take(room, RECORD_BYTES_MIN, replaced_bytes=1) == OK

        # The allowance is whole again once the disk has had room.
        await replica.fill_disk("soft")
        assert take(room, 1) == OK


@on_nodes(1)
async def test_settings_are_rewritten_at_one_allowance_a_minute_above_the_reserve_mark(replica):
    room = SettingsRoom(replica.store)

    def rewrites():
        return [take(room, MIB, replaced_bytes=MIB) for _ in range(6)].count(OK)

    await replica.fill_disk("hard")
    assert rewrites() == 6
    await replica.fill_disk("reserve")
    assert rewrites() == 5
    await asyncio.sleep(WINDOW_S - 0.5)
    assert rewrites() == 0
    await asyncio.sleep(1)
    assert rewrites() == 5


@on_nodes(2, n=1)
async def test_ring_change_fills_the_disk_of_a_new_owner_only_to_the_soft_mark(replica):
    ring = replica.services.cluster.ring
    bodies = {
        ring_owner: body for body in map(bytes, range(1, 20)) for ring_owner in replica.world.owners(chunk_id_of(body))
    }
    await replica.fill_disk("soft")
    for changes, owner, is_repair in product(
        [{}, {"is_forced": True}, {"is_recovery": True}, {"step": Step.STABLE, "next_ring": None}],
        bodies,
        (False, True),
    ):
        replica.see_ring(**{"step": Step.MOVING, "next_ring": ring, "is_forced": False, "is_recovery": False} | changes)
        request = StoreChunk(chunk_id_of(bodies[owner]), UPLOAD, replica.new_key(), keeps_release=is_repair)
        is_refused = not changes and owner == "n2" and is_repair
        assert await replica.outcome(request, bodies[owner]) == (StoreFull if is_refused else OK), (changes, owner)

    coded = replace(ring, holders=(("n1", "n2") * 3,) * ring.partition_count)
    replica.see_ring(step=Step.MOVING, ring=coded, next_ring=coded)
    check = replica.services.fence.check_room_for_repair
    found = [outcome_of_call(check, replica.store, fragment_id(bytes(32), slot)) for slot in range(6)]
    assert found == [OK, StoreFull] * 3


@on_nodes(1)
async def test_node_that_lacks_a_chunk_says_when_only_the_space_for_clients_is_left(replica):
    key = replica.new_key()
    present = await replica.with_chunk(b"present", key)
    for used_share, ids, expected in [
        (0.5, bytes(32), False),
        (0.91, bytes(32), False),
        (0.93, bytes(32), True),
        (0.93, present + bytes(32), True),
        (0.93, present, False),
    ]:
        replica.node.platter.used_share = used_share
        await asyncio.sleep(2)
        assert (await replica.ask(ConfirmReferences(ids, UPLOAD, key))).message.is_nearly_full == expected, used_share


def test_clients_keep_a_hundredth_of_a_large_disk_and_more_of_a_small_one():
    assert [clients_bytes(total * MIB) // MIB for total in (100, 1000, 10_000)] == [5, 32, 100]
