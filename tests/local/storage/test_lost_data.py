"""What a store notices when its files shrink, vanish, return or go back in time, and what it then stops relying on."""

import pytest

from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import ChunkCorrupt, StoreFailed
from dynafs.local.ports.progress import PEER_POSITION_FACT, Doubt
from dynafs.local.ports.rows import GUESSED_MS, LostFile
from dynafs.local.storage.lost_files.at_start import COPY_GAP
from dynafs.sim.environment.medium import PlatterIndex
from tests.support.storage.contents import UPLOAD, put
from tests.support.storage.machine import Machine, virtually

pytestmark = pytest.mark.everyday

BODIES = [b"first", b"second", b"third"]
IDS = [chunk_id_of(body) for body in BODIES]
OTHER_UPLOAD = b"v" * 16


async def filled_machine(**settings):
    """Return a machine with two chunks in its first segment, and one in its second."""
    machine = Machine(**settings)
    await put(machine.store, BODIES[0])
    await put(machine.store, BODIES[1])
    await machine.store.close_segment(1)
    await put(machine.store, BODIES[2])
    await machine.store.put_record(b"b\0p", b"record")
    return machine


async def at_start(machine):
    return machine.restart()


async def while_open(machine):
    await machine.store.check_files()
    return machine.store


each_check = pytest.mark.parametrize("check", [at_start, while_open])


def states(store):
    return [store.chunk_state(chunk_id) for chunk_id in IDS]


def restore_index(machine, index):
    machine.kill()
    machine.platter.index = index
    return machine.start()


def backup_of_index(machine):
    return PlatterIndex.copy_of(machine.platter.index, machine.platter)


@each_check
@virtually
async def test_exactly_the_chunks_beyond_the_end_of_a_file_are_quarantined_until_it_returns(check):
    first, second = map((await filled_machine()).place, IDS[:2])
    for size_bytes, intact in [(second.end - 1, 1), (first.end, 1), (first.end - 1, 0), (0, 0), (None, 0)]:
        machine = await filled_machine()
        contents = machine.file(1)
        machine.replace_file(1, None if size_bytes is None else contents[:size_bytes])
        for store in (await check(machine), machine.cut_power()):
            assert states(store) == ["present"] * intact + ["quarantined"] * (2 - intact) + ["present"], size_bytes
            assert store.lost_files() == [LostFile(1, "segments/00000001.segment", size_bytes)]
            assert (store.damaged_chunks(), store.pinned_segments()) == (2 - intact, {1})

        machine.replace_file(1, contents)
        store = await check(machine)
        assert (states(store), store.lost_files(), store.pinned_segments()) == (["present"] * 3, [], set())
        assert [await store.read_chunk(chunk_id) for chunk_id in IDS] == BODIES
        assert [store.reference(chunk_id, UPLOAD).since_ms for chunk_id in IDS] == [1000] * 3


@each_check
@virtually
async def test_file_that_returns_leaves_a_repaired_chunk_where_it_is(check):
    machine = await filled_machine()
    contents = machine.file(1)
    machine.replace_file(1, None)
    await put(await check(machine), BODIES[0])
    repaired = machine.place(IDS[0])
    machine.replace_file(1, contents)
    await check(machine)
    assert (machine.place(IDS[0]), machine.place(IDS[1]).segment) == (repaired, 1)


@each_check
@virtually
async def test_number_of_a_lost_file_is_not_used_again(check):
    machine = await filled_machine()
    machine.replace_file(2, None)
    await check(machine)
    # As after the loss of the position file, which has the number too.
    machine.platter.last_segment = 0
    await put(machine.cut_power(), b"later")
    assert list(machine.platter.files) == [1, 3]


@pytest.mark.parametrize("is_removed", [False, True])
@virtually
async def test_no_chunk_is_appended_to_a_file_that_another_program_has_cut_or_removed(is_removed):
    machine = await filled_machine()
    reports = []
    machine.store.watch_damage(lambda: reports.append("changed"))
    machine.replace_file(2, None if is_removed else machine.file(2)[:-1])
    later = await put(machine.store, b"later")
    assert (machine.place(later).segment, reports) == (3, ["changed"])


@virtually
async def test_unmounted_directory_is_no_loss_of_chunks():
    machine = await filled_machine()
    machine.platter.is_mounted = False
    machine.replace_file(1, None)
    with pytest.raises(StoreFailed, match="unmounted"):
        await machine.store.check_files()
    assert states(machine.store) == ["present"] * 3


@pytest.mark.parametrize(("index_dir", "doubt"), [("", None), ("/ssd", Doubt.CHUNKS_BEHIND)])
@virtually
async def test_lost_chunks_put_the_data_disk_in_doubt_if_the_index_has_its_own(index_dir, doubt):
    machine = await filled_machine(index_dir=index_dir)
    assert machine.restart().progress.doubt is None
    machine.replace_file(2, None)
    assert machine.restart().progress.doubt is doubt


@virtually
async def test_damage_is_reported_until_it_is_accepted_or_every_use_of_the_chunk_has_ended():
    machine = await filled_machine()
    store = machine.store
    await store.confirm_reference(IDS[0], OTHER_UPLOAD, b"b\0copy")
    for chunk_id in IDS[:2]:
        machine.damage(chunk_id)
        with pytest.raises(ChunkCorrupt):
            await store.read_chunk(chunk_id)
    await store.release_reference(IDS[0], UPLOAD)
    await store.release_reference(IDS[0], OTHER_UPLOAD, is_guess=True)
    await store.accept_damage(IDS[2])
    assert (store.damaged_chunks(), store.lost_files()) == (2, [])
    await store.release_reference(IDS[0], OTHER_UPLOAD)
    assert store.damaged_chunks() == 1
    await store.accept_damage(IDS[1])
    assert store.damaged_chunks() == 0
    assert (states(store), store.pinned_segments()) == (["quarantined", "quarantined", "present"], {1})


@virtually
async def test_crash_is_no_loss_and_its_unindexed_chunks_are_queued_for_collection():
    machine = await filled_machine()
    await machine.store.progress.sync()
    later = await put(machine.store, b"later", OTHER_UPLOAD)
    store = machine.cut_power()
    progress = store.progress
    assert (progress.doubt, progress.missing, progress.may_be_old_image) == (None, None, False)
    assert progress.interrupted_chunks == 1
    (entry,) = await store.scan_queue(b"", 10)
    assert entry.reference == (later, OTHER_UPLOAD, b"b\0p", GUESSED_MS)
    assert machine.cut_power().progress.interrupted_chunks == 0


@virtually
async def test_index_that_lacks_one_confirmed_commit_is_in_doubt_until_that_is_cleared():
    machine = await filled_machine()
    backup = backup_of_index(machine)
    await machine.store.put_fact("lost", b"1")
    confirmed = machine.store.progress.position
    store = restore_index(machine, backup)
    for _ in range(2):
        assert (store.progress.doubt, store.progress.missing) == (Doubt.BEHIND, confirmed)
        await store.put_fact("later", b"1")
        store = machine.restart()

    store.progress.clear_doubt()
    await store.put_fact("accepted", b"1")
    assert machine.restart().progress.doubt is None


@virtually
async def test_old_image_of_all_but_the_segments_is_noticed_by_the_records_that_followed_new_chunks():
    machine = await filled_machine()
    backup, noted = backup_of_index(machine), machine.platter.noted
    await put(machine.store, b"later")
    await machine.store.put_record(b"b\0later", b"record")
    confirmed = machine.store.progress.position
    machine.platter.noted = noted
    for store in (restore_index(machine, backup), machine.cut_power()):
        assert (store.progress.doubt, store.progress.missing) == (Doubt.BEHIND, confirmed)


NO_PROOF_OF_A_CRASH = {
    "no mark with the segments": {"segments_mark": None},
    "no position": {"noted": None},
    "position from before the segment": {"last_segment": 1},
}


@pytest.mark.parametrize("changes", NO_PROOF_OF_A_CRASH.values(), ids=NO_PROOF_OF_A_CRASH)
@virtually
async def test_unindexed_chunks_may_show_an_old_image_unless_a_crash_explains_them(changes):
    machine = await filled_machine()
    backup = backup_of_index(machine)
    await put(machine.store, b"later")
    vars(machine.platter).update(changes)
    progress = restore_index(machine, backup).progress
    assert (progress.may_be_old_image, progress.interrupted_chunks, progress.doubt) == (True, 0, None)


@virtually
async def test_empty_index_beside_chunks_is_in_doubt_without_any_other_evidence():
    machine = await filled_machine()
    machine.platter.noted = machine.platter.segments_mark = None
    store = restore_index(machine, PlatterIndex(machine.platter))
    assert (store.progress.doubt, states(store)) == (Doubt.BEHIND, ["present"] * 3)


@pytest.mark.parametrize("doubt", [Doubt.LIVE_COPY, Doubt.COLD_COPY])
@virtually
async def test_copy_of_a_directory_leaves_the_next_segment_numbers_to_its_original(doubt):
    machine = await filled_machine()
    machine.platter.doubt = doubt
    later = await put(machine.restart(), b"later")
    assert (machine.store.progress.doubt, machine.place(later).segment) == (doubt, 3 + COPY_GAP)


@pytest.mark.parametrize(("durability", "doubt"), [("fsync", None), ("os", Doubt.BEHIND)])
@virtually
async def test_reopened_index_confirms_nothing_more_if_it_has_lost_confirmed_writes(durability, doubt):
    machine = await filled_machine(durability=durability)
    machine.reopen_index()
    assert machine.store.progress.doubt is doubt
    if doubt is None:
        await machine.store.put_record(b"b\0later", b"record")
    else:
        with pytest.raises(StoreFailed, match="lost confirmed writes"):
            await machine.store.put_record(b"b\0later", b"record")
        assert machine.store.latest_record(b"b\0later") == b""


@virtually
async def test_every_write_but_the_position_of_a_peer_is_a_change_to_report():
    store = Machine().store
    for write, is_change in [
        (lambda: store.put_fact(PEER_POSITION_FACT + "n2", b"1"), False),
        (lambda: store.put_fact("name", b"1"), True),
        (lambda: store.put_record(b"b\0p", b"record"), True),
        (lambda: put(store, b"body"), True),
    ]:
        store.progress.has_changed = False
        await write()
        assert store.progress.has_changed is is_change


@virtually
async def test_any_commit_of_a_run_lets_the_next_start_recognize_its_crash():
    machine = await filled_machine()
    store = machine.restart()
    await store.put_fact("name", b"1")
    await store.progress.sync()
    await put(store, b"one")
    await put(store, b"two")
    progress = machine.cut_power().progress
    assert (progress.may_be_old_image, progress.interrupted_chunks) == (False, 2)


@virtually
async def test_recovered_chunk_does_not_count_as_deleted_by_a_release_from_before_its_upload():
    machine = await filled_machine()
    machine.replace_file(2, None)
    store = machine.restart()
    await store.release_reference(IDS[2], UPLOAD)
    await store.put_fact("synced", b"1")
    await put(store, BODIES[2])
    assert machine.cut_power().reference(IDS[2], UPLOAD).since_ms == GUESSED_MS


@virtually
async def test_returned_file_is_indexed_again_if_the_index_was_reopened_meanwhile():
    machine = await filled_machine()
    contents = machine.file(1)
    machine.replace_file(1, None)
    store = machine.restart()
    machine.replace_file(1, contents)
    machine.operation(1).add_done_callback(lambda _: machine.reopen_index())
    with pytest.raises(StoreFailed, match="reopened"):
        await store.check_files()
    await store.check_files()
    assert states(machine.cut_power()) == ["present"] * 3


@virtually
async def test_file_that_appears_under_the_next_number_is_not_overwritten():
    machine = await filled_machine()
    await machine.store.close_segment(2)
    machine.replace_file(3, b"foreign")
    with pytest.raises(StoreFailed):
        await put(machine.store, b"later")
    assert (machine.place(await put(machine.store, b"later")).segment, machine.file(3)) == (4, b"foreign")


@virtually
async def test_no_further_record_is_written_while_the_directory_cannot_be_examined(monkeypatch):
    def refuse():
        raise StoreFailed("permission denied")

    machine = Machine()
    monkeypatch.setattr(machine.disk.root, "is_in_place", refuse)
    for key in (b"b\0first", b"b\0further"):
        with pytest.raises(StoreFailed, match="permission denied"):
            await machine.store.put_record(key, b"record")
    assert machine.store.latest_record(b"b\0further") == b""
    monkeypatch.undo()
    await machine.store.put_record(b"b\0further", b"record")
