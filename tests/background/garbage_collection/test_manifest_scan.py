"""The scan that proves chunks unused: it finds every use, or it fails."""

import asyncio

import pytest

from dynafs.background.garbage_collection.accepted_losses import note_accepted
from dynafs.background.garbage_collection.candidates import Candidates
from dynafs.background.garbage_collection.manifest_scan import ManifestScan
from dynafs.background.garbage_collection.use_reader import ATTEMPTS_MAX, UseReader
from dynafs.core.files import FileName, Manifest
from dynafs.core.files.history.fields import History
from dynafs.core.files.manifest import split_ids
from dynafs.core.wire.messages.chunks import ReadChunk
from dynafs.core.wire.messages.scans import END_KEY, Cursor, ScanUses, checked_uses
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import ChunkCorrupt, ChunkUnavailable, PeerError, PeerUnreachable, ReplicaIncomplete, RingOutdated
from dynafs.local.ports import Reference
from dynafs.sim.scenarios.coded_stage import Obstacle
from tests.support.overtaking import overtake
from tests.support.simulated.collection import commit, current, idle_job, note_handoff, reference
from tests.support.simulated.replicas import (
    OK,
    UPLOAD,
    at,
    chunked_file,
    file,
    on_nodes,
    outcome,
    record,
    upload,
)
from tests.support.world_steps import block, stage_of

IDS = [chunk_id_of(b"%d" % number) for number in range(12)]
HISTORY = History(at(10).time, at(10).time)


def reader_of(replica):
    return UseReader(replica.services.cluster, replica.store, replica.services.chunks)


def scan_of(replica):
    return ManifestScan(replica.services.cluster, replica.store, reader_of(replica), idle_job(replica))


async def used_among(scan, chunk_ids):
    candidates = Candidates()
    for chunk_id in sorted(chunk_ids):
        candidates.add(Reference(chunk_id, UPLOAD, b"", 0))
    await scan.note_uses(candidates)
    return set(filter(candidates.is_used, chunk_ids))


async def paged_file(replica, tick, *pages):
    """Store manifest pages with these chunk ids, and return the version that lists them."""
    page_ids = [await replica.with_chunk(b"".join(page)) for page in pages]
    return file(at(tick), upload_id=upload(tick), inline=None, manifest=Manifest(1, b"".join(page_ids), paged=True))


def noncurrent_key(key, version):
    return FileName.from_key(key).noncurrent(version.internal_id).key


async def store_files(replica):
    """Store the first ten of IDS in every way in which a record can list a chunk."""
    await replica.holding(record(chunked_file(at(1), upload(1), IDS[0], IDS[1])))
    for _ in range(5):
        await replica.holding(record(file(at(2))))
    await replica.holding(record(chunked_file(at(3), upload(3), IDS[2]), chunked_file(at(4), upload(4), IDS[3])))
    await replica.holding(
        record(await paged_file(replica, 5, IDS[4:6], IDS[6:7]), await paged_file(replica, 6, IDS[7:9]))
    )
    noncurrent = chunked_file(at(10), upload(10), IDS[9], history=HISTORY)
    await replica.holding(record(noncurrent), noncurrent_key(replica.new_key(), noncurrent))


@on_nodes(2)
async def test_scan_finds_exactly_the_chunks_that_a_record_of_any_member_lists(replica, monkeypatch):
    monkeypatch.setattr("dynafs.background.garbage_collection.use_reader.PAGE_RECORDS", 2)
    monkeypatch.setattr("dynafs.background.garbage_collection.shared_pass.REPLIES_SIZE_BYTES_MAX", 1)
    await store_files(replica.peer("n2"))
    await replica.holding(record(chunked_file(at(1), UPLOAD, IDS[10])))
    scan = scan_of(replica)
    for has_history in (False, True):
        replica.see_ring(has_history=has_history)
        assert await used_among(scan, IDS) == set(IDS[:11]), has_history
    assert await used_among(scan, [IDS[5], IDS[11]]) == {IDS[5]}


@on_nodes(1)
async def test_first_scan_restores_all_missing_references_and_later_ones_those_of_their_candidates(
    replica, monkeypatch
):
    monkeypatch.setattr("dynafs.background.garbage_collection.manifest_scan.PAGE_REFERENCES", 1)
    monkeypatch.setattr("dynafs.background.garbage_collection.manifest_scan.IDS_PER_TURN", 1)
    scan = scan_of(replica)
    for is_first in (True, False):
        intact = await reference(replica, "listed")
        candidate, other = [(await reference(replica))._replace(upload_id=UPLOAD) for _ in range(2)]
        absent = Reference(IDS[0], UPLOAD, replica.new_key(), 0)
        for one in (intact, candidate, other, absent):
            await commit(one, replica)
        await used_among(scan, [intact.chunk_id, candidate.chunk_id, absent.chunk_id])
        assert current(replica, intact) == intact
        assert current(replica, candidate).is_released
        assert not current(replica, candidate).has_ended
        assert bool(current(replica, other)) == is_first
        assert current(replica, absent) is None


def is_page_of_n2(node, request):
    return node == "n2" and isinstance(request, ScanUses)


async def overtaken_scan(replica, meanwhile):
    """Scan for the first of IDS. Something happens when n1 has been read, and n2 has not."""
    obstacle = Obstacle(stage_of(replica.bucket), "holds", is_page_of_n2)
    scanning = asyncio.create_task(used_among(scan_of(replica), IDS[:1]))
    await asyncio.sleep(0.5)
    await meanwhile()
    obstacle.lift()
    return await scanning


@on_nodes(2)
async def test_version_that_moves_between_members_during_the_scan_is_found_or_fails_it(replica):
    peer = replica.peer("n2")
    version = chunked_file(at(10), UPLOAD, IDS[0], history=HISTORY)
    key = replica.new_key()

    async def make_noncurrent():
        await replica.holding(record(version), noncurrent_key(key, version))
        await peer.store.put_record(key, b"")

    async def hand_off():
        note_handoff(peer)

    replica.see_ring(has_history=True)
    await peer.holding(record(version), key)
    assert await overtaken_scan(replica, make_noncurrent) == {IDS[0]}
    assert await outcome(overtaken_scan(replica, hand_off)) == PeerError


@on_nodes(2)
async def test_scan_outlasts_a_few_lost_requests(replica):
    for lost, expected in [(ATTEMPTS_MAX - 1, OK), (ATTEMPTS_MAX, PeerUnreachable)]:
        losses = iter([True] * lost)
        Obstacle(
            stage_of(replica.bucket), "fails", lambda *call, left=losses: is_page_of_n2(*call) and next(left, False)
        )
        assert await outcome(used_among(scan_of(replica), IDS[:1])) == expected


@on_nodes(2)
async def test_manifest_page_counts_as_empty_only_if_no_copy_can_return(replica):
    peer = replica.peer("n2")
    page = b"".join(IDS[:2])

    def read(*uploads):
        return reader_of(replica).read_page(b"demo\0large", chunk_id_of(page), list(map(upload, uploads)))

    assert await read(1) == b""
    obstacle = block(replica.bucket, ReadChunk, "n2")
    assert await outcome(read(1)) == ChunkUnavailable
    obstacle.lift()

    await peer.with_chunk(page)
    assert await read(1) == page
    peer.rot(page)
    await note_accepted(replica.store, [upload(1)])
    with pytest.raises(ChunkCorrupt, match=r"n2.*demo/large"):
        await read(1, 2)
    assert await read(1) == b""
    assert await reader_of(replica).read_page(b"~~demo:\0large\0id", chunk_id_of(page), [upload(2)]) == b""


async def uses_for(replica, collector, partitions, after=b""):
    """Return the chunk ids that a collector gets from n1, page by page."""
    cursor = Cursor(after)
    ids = []
    while cursor.key < END_KEY:
        answer = await replica.ask(ScanUses(cursor, END_KEY, 1), list(partitions), collector)
        ids += [one for use in checked_uses(answer.body) for one in split_ids(use.ids)]
        cursor = answer.message.after
    return ids


@on_nodes(2)
async def test_collectors_that_share_a_pass_get_their_own_partitions_after_their_own_cursors(replica, monkeypatch):
    monkeypatch.setattr("dynafs.background.garbage_collection.shared_pass.REPLIES_SIZE_BYTES_MAX", 1)
    keys = [await replica.holding(record(chunked_file(at(1), UPLOAD, one))) for one in IDS]
    partition_of = replica.services.cluster.view.partition_of
    found = await asyncio.gather(uses_for(replica, "n1", range(16), keys[5]), uses_for(replica, "n2", range(0, 16, 2)))
    assert found == [IDS[6:], [one for one in IDS if partition_of(one) % 2 == 0]]

    # One that does not ask again, or gives up its request, delays the other only for a while.
    await replica.ask(ScanUses(Cursor(b""), END_KEY, 1), list(range(16)), "n2")
    async with asyncio.timeout(10):
        assert await uses_for(replica, "n1", range(16)) == IDS
    given_up, staying = (asyncio.create_task(uses_for(replica, name, range(16))) for name in ("n2", "n1"))
    await asyncio.sleep(0.0001)
    given_up.cancel()
    assert await staying == IDS


@on_nodes(1)
async def test_member_gives_no_uses_if_its_read_fails_or_is_overtaken(replica):
    async def change_ring():
        replica.see_ring(version=2)

    async def fail():
        raise ChunkCorrupt("it has rotted")

    for meanwhile, error in [(fail, ChunkCorrupt), (change_ring, RingOutdated), (replica.roll_back, ReplicaIncomplete)]:
        replica.see_ring(version=1)
        overtake(replica.store, "sift_records", meanwhile)
        assert await outcome(uses_for(replica, "n1", [0])) == error
