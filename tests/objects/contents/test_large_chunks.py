"""Chunks of 4 MiB on real nodes: ranges, uploads and downloads cost no more than with chunks of 1 MiB."""

import asyncio
import os
from itertools import accumulate, pairwise

import msgspec
import pytest
from crc32c import crc32c

from dynafs.api.uploads import NewUpload
from dynafs.client import DynafsClient
from dynafs.core.files import FileName
from dynafs.core.files.policy import KIB, MIB, StoredPolicy
from dynafs.core.wire.segments import chunk_id_of, transfer_checksum
from dynafs.errors import ChunkCorrupt, ChunkMismatch
from dynafs.local.storage.chunk_checksums import BLOCKS
from dynafs.local.storage.posix_disk import PosixDisk, PosixFile
from dynafs.local.storage.recovery import forget_places, rebuild
from dynafs.objects.gateway import BodyInfo, Write
from tests.support.compression import text
from tests.support.file_requests import get, put
from tests.support.store_rows import StoreRows
from tests.support.waiting import until

START, STOP = 3 * MIB - 5000, 3 * MIB + 5000
UPLOAD, KEY = bytes(16), b"demo\0a"


@pytest.fixture
async def single(make_cluster):
    """One node with buffers for eight uploads, and without jobs that read chunks."""
    cluster = make_cluster(count=1, n=1, r=1, w=1, limits={"upload_seat_bytes": 8 * MIB, "download_bytes": 4 * MIB})
    await cluster.start()
    for job in cluster.nodes["n1"].services.jobs.by_name.values():
        job.pause()
    return cluster


@pytest.fixture
def store(single):
    return single.nodes["n1"].store


@pytest.fixture
def disk_reads(monkeypatch):
    """A live list of the sizes of reads from segments. The page cache has nothing."""
    sizes, read_into = [], PosixFile.read_into

    def counted(self, room, offset, *, cached_only=False):
        if cached_only:
            raise BlockingIOError
        sizes.append(len(room))
        return read_into(self, room, offset)

    monkeypatch.setattr(PosixFile, "read_into", counted)
    return sizes


@pytest.mark.parametrize("is_rebuilt", [False, True])
@pytest.mark.parametrize(("is_compressed", "read_bytes_max"), [(False, 64 * KIB), (True, 200 * KIB)])
async def test_first_range_reads_a_small_part(
    single, store, session, disk_reads, is_compressed, read_bytes_max, is_rebuilt
):
    body, index = text(4 * MIB), single.rows("n1").index
    assert await put(session, single.file_url("demo/a"), body) == 201
    if is_compressed:
        await store.move_chunks([chunk_id_of(body)], 1)
    if is_rebuilt:
        forget_places(index)
        rebuild(index, single.rows("n1").disk.segments)
    assert index.chunk(chunk_id_of(body)).is_compressed == is_compressed
    disk_reads.clear()
    async with session.get(single.file_url("demo/a"), headers={"Range": f"bytes={START}-{STOP - 1}"}) as response:
        assert await response.read() == body[START:STOP]
    assert 0 < sum(disk_reads) <= read_bytes_max
    assert await get(session, single.file_url("demo/a")) == (200, body)


async def test_first_range_finds_a_flipped_bit(store, tmp_path):
    body = os.urandom(4 * MIB)
    await store.put_chunk(chunk_id_of(body), UPLOAD, KEY, body)
    with next(tmp_path.rglob("*.segment")).open("r+b") as file:
        file.seek(file.read().index(body[START:STOP]))
        file.write(bytes([body[START] ^ 1]))
    with pytest.raises(ChunkCorrupt):
        await store.read_range(chunk_id_of(body), START, STOP)


@pytest.mark.parametrize("change", [lambda _: b"", lambda row: row[:-1], lambda row: row[:8] + row[:7:-1]])
async def test_chunk_without_usable_checksums_is_hashed_once_for_all_slices(single, store, disk_reads, change):
    body, index = os.urandom(4 * MIB), single.rows("n1").index
    await store.put_chunk(chunk_id := chunk_id_of(body), UPLOAD, KEY, body)
    batch = index.batch()
    batch.put("node", BLOCKS + chunk_id, change(index.get("node", BLOCKS + chunk_id)))
    index.apply(batch)
    slices = await asyncio.gather(*(store.read_range(chunk_id, at, at + MIB) for at in range(0, 4 * MIB, MIB)))
    assert b"".join(slices) == body
    assert disk_reads.count(4 * MIB) == 1


async def test_checksums_go_with_their_chunk(single, store):
    body, index = os.urandom(MIB + 1), single.rows("n1").index
    await store.put_chunk(chunk_id := chunk_id_of(body), UPLOAD, KEY, body)
    assert index.get("node", BLOCKS + chunk_id)
    await store.drop_reference(store.reference(chunk_id, UPLOAD))
    assert index.get("node", BLOCKS + chunk_id) is None


@pytest.mark.parametrize("size_bytes", [100, 2 * MIB])
async def test_checksum_admits_no_other_body_or_id_and_replaces_no_good_copy(store, size_bytes):
    body, other = os.urandom(size_bytes), os.urandom(size_bytes)
    checksum = transfer_checksum(chunk_id := chunk_id_of(body), crc32c(body))
    for sent_id, sent in ((chunk_id, other), (chunk_id_of(other), body)):
        with pytest.raises(ChunkMismatch):
            await store.put_chunk(sent_id, UPLOAD, KEY, sent, checksum=checksum)
    await store.put_chunk(chunk_id, UPLOAD, KEY, body, checksum=checksum)
    with pytest.raises(ChunkMismatch):
        await store.put_chunk(chunk_id, UPLOAD, KEY, other, checksum=transfer_checksum(chunk_id, crc32c(other)))
    assert await store.read_chunk(chunk_id) == body


async def paused(body, resume):
    """Yield a body that stops in the last slice of its first chunk."""
    yield body[: 7 * MIB // 2]
    await resume.wait()
    yield body[7 * MIB // 2 :]


async def test_as_many_uploads_as_the_seats_have_mib_are_received_at_once(single, store, session):
    """One of them breaks off. The others get the usual chunks."""
    buffers, resume = single.nodes["n1"].services.upload_buffers, asyncio.Event()
    bodies = {single.file_url(f"demo/{number}"): os.urandom(4 * MIB + number * MIB // 2) for number in range(8)}
    uploads = [asyncio.create_task(put(session, url, paused(body, resume))) for url, body in bodies.items()]
    await until(lambda: buffers.held_bytes + store.spool.held_bytes >= 28 * MIB)
    uploads.pop().cancel()
    bodies.popitem()
    resume.set()
    assert await asyncio.gather(*uploads) == [201] * 7
    for url, body in bodies.items():
        assert store.chunk_state(chunk_id_of(body[: 4 * MIB])) == "present"
        assert await get(session, url) == (200, body)
    await until(lambda: buffers.held_bytes == store.spool.held_bytes == 0)


async def test_slice_that_is_damaged_in_the_spool_is_not_acknowledged(single, store, session, tmp_path, monkeypatch):
    spool, resume = tmp_path / "spool", asyncio.Event()
    monkeypatch.setattr(PosixDisk, "temporary_file", lambda _: spool.open("w+b", buffering=0))
    upload = asyncio.create_task(put(session, single.file_url("demo/a"), paused(os.urandom(4 * MIB), resume)))
    await until(lambda: spool.exists() and spool.stat().st_size >= MIB)
    with spool.open("r+b") as file:
        file.write(b"damaged")
    resume.set()
    assert await upload == 503
    assert (await get(session, single.file_url("demo/a")))[0] == 404


async def test_uploads_beyond_a_full_spool_use_free_memory_and_then_get_503(single, session, monkeypatch):
    monkeypatch.setattr("dynafs.local.storage.spool.SLOTS_MAX", 0)
    body = os.urandom(5 * MIB)
    assert await put(session, single.file_url("demo/a"), body) == 201
    assert await get(session, single.file_url("demo/a")) == (200, body)

    async def in_slices():
        """Of unknown length, since a chunk that arrives in one piece needs no spool."""
        yield body[: MIB + 1]

    with single.nodes["n1"].services.upload_buffers.try_take(5 * MIB):
        async with session.put(single.file_url("demo/b"), data=in_slices()) as response:
            assert response.status == 503
            assert "neither memory nor disk space" in await response.text()


async def test_download_needs_memory_for_one_slice(single, session):
    body = os.urandom(9 * MIB)
    assert await put(session, single.file_url("demo/a"), body) == 201
    with single.nodes["n1"].services.downloads.try_take(3 * MIB):
        assert await get(session, single.file_url("demo/a")) == (200, body)


@pytest.mark.parametrize(("part_mib", "chunks_mib"), [(5, [4, 1, 4, 1, 2]), (8, [4, 4, 4])])
async def test_usual_parts_keep_their_chunks(single, session, part_mib, chunks_mib):
    body, step = os.urandom(12 * MIB), part_mib * MIB
    async with DynafsClient(single.url()) as client:
        upload = await client.begin_upload(NewUpload(bucket="demo", path="a"))
        for number, start in enumerate(range(0, len(body), step), 1):
            url = f"{single.url()}/v1/uploads/{upload.id}/parts/{number}"
            assert await put(session, url, body[start : start + step]) == 201
        await client.complete_upload(upload.id)
        assert [chunk.size_bytes / MIB for chunk in (await client.stat("demo", "a")).chunks] == chunks_mib
        assert await client.get("demo", "a") == body
    async with session.get(single.file_url("demo/a"), headers={"Range": f"bytes={step - 9}-{step + 8}"}) as response:
        assert await response.read() == body[step - 9 : step + 9]


def test_stored_policy_without_a_chunk_size_means_1_mib():
    assert msgspec.json.decode(b'{"r": 2, "w": 2}', type=StoredPolicy).chunk_size_bytes == MIB


async def test_node_whose_index_is_closed_downloads_from_its_peers(make_cluster, session, monkeypatch):
    """As while it is reopened after a failed write."""
    cluster, body = make_cluster(count=3), os.urandom(5 * MIB)
    await cluster.start()
    assert await put(session, url := cluster.file_url("demo/a"), body) == 201
    with monkeypatch.context() as closed:
        closed.setattr(cluster.rows("n1").index, "_tables", {})
        assert await get(session, url) == (200, body)


async def test_node_at_its_hard_mark_receives_as_many_uploads_for_its_peers(make_cluster, session, monkeypatch):
    marks = {"soft_mark": 0.9, "hard_mark": 0.95, "reserve_mark": 0.98}
    monkeypatch.setattr(PosixDisk, "room_bytes", lambda _: (100 << 30, 50 << 30))
    cluster, resume = make_cluster(count=3, storage=marks, limits={"upload_seat_bytes": 4 * MIB}), asyncio.Event()
    await cluster.start()
    store, buffers = cluster.nodes["n1"].store, cluster.nodes["n1"].services.upload_buffers
    monkeypatch.setattr(StoreRows(store).disk, "room_bytes", lambda: (100 << 30, 4 << 30))
    await until(lambda: store.reached_mark() == "hard")
    bodies = {cluster.file_url(f"demo/{number}"): os.urandom(4 * MIB) for number in range(4)}
    uploads = [asyncio.create_task(put(session, url, paused(body, resume))) for url, body in bodies.items()]
    await until(lambda: buffers.held_bytes + store.spool.held_bytes >= 14 * MIB or any(one.done() for one in uploads))
    resume.set()
    assert await asyncio.gather(*uploads) == [201] * 4
    for url, body in bodies.items():
        assert await get(session, url) == (200, body)


@pytest.mark.parametrize("sizes_mib", [(4, 2), (1, 4, 1), (4, 1, 1), (6,), (2, 2, 2)], ids=str)
async def test_chunks_do_not_depend_on_the_pieces_in_which_a_body_arrives(single, sizes_mib):
    services, body = single.nodes["n1"].services, os.urandom(6 * MIB)

    async def pieces():
        for start, stop in pairwise(accumulate(sizes_mib, initial=0)):
            yield bytearray(body[start * MIB : stop * MIB])

    write = Write(FileName("demo", "a"), creates_bucket=True)
    version = (await services.gateway.put(write, BodyInfo(len(body)), pieces())).receipt.version
    assert version.manifest.listed() == (chunk_id_of(body[: 4 * MIB]), chunk_id_of(body[4 * MIB :]))
    assert services.upload_buffers.held_bytes == 0
