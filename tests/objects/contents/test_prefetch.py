"""Cold downloads on real nodes: what their disks load, and when."""

import os
import time

import pytest

from dynafs.core.files import FileName
from dynafs.core.files.policy import MIB
from dynafs.core.wire.messages.chunks import PieceRange
from dynafs.core.wire.segments import chunk_id_of
from dynafs.local.storage import prefetch
from dynafs.local.storage.posix_disk import PosixFile
from dynafs.objects.contents import lookahead
from tests.support.coding import turn_code_on
from tests.support.encryption import ENCRYPTION, turn_encryption_on
from tests.support.file_requests import get, put
from tests.support.waiting import until

NAME, BODY = FileName("demo", "a"), os.urandom(12 * MIB)


@pytest.fixture
def loads(monkeypatch):
    """A live list of (node, bytes) that disks were told to load. The page cache has nothing."""
    found, read_into = [], PosixFile.read_into

    def read_cold(self, room, offset, *, cached_only=False):
        if cached_only:
            raise BlockingIOError
        time.sleep(0.005)
        return read_into(self, room, offset)

    def note(self, offset, size_bytes):
        found.append((os.readlink(f"/proc/self/fd/{self._fd}").split("/")[-3], size_bytes))

    monkeypatch.setattr(PosixFile, "read_into", read_cold)
    monkeypatch.setattr(PosixFile, "is_cached", lambda *_: False)
    monkeypatch.setattr(PosixFile, "start_reading", note)
    return found


async def with_file(make_cluster, session, *, is_coded=False, is_encrypted=False):
    cluster = make_cluster(timeouts={"hedge_min_ms": 60_000, "request_s": 60}, **ENCRYPTION)
    await cluster.start()
    if is_encrypted:
        await turn_encryption_on(cluster, for_all=True)
    if is_coded:
        await turn_code_on(cluster)
    for node in cluster.nodes.values():
        for job in node.services.jobs.by_name.values():
            job.pause()
    assert await put(session, cluster.file_url("demo/a?w=3"), BODY) == 201
    return cluster


async def opened(cluster, start=0, stop=12 * MIB):
    services = cluster.nodes["n1"].services
    return await services.files.open(NAME, await services.files.newest(NAME, services.own_quorum), [(start, stop)])


@pytest.mark.parametrize("is_coded", [False, True])
async def test_just_the_range_is_loaded_before_the_client_takes_a_byte(make_cluster, session, loads, is_coded):
    cluster = await with_file(make_cluster, session, is_coded=is_coded)
    download = await opened(cluster, MIB + 7, 10 * MIB + 7)
    await until(lambda: sum(size for _, size in loads) >= 9 * MIB)
    assert cluster.nodes["n1"].services.downloads.held_bytes == MIB
    is_equal = b"".join([piece.data async for piece in download.pieces()]) == BODY[MIB + 7 : 10 * MIB + 7]
    assert is_equal
    assert sum(size for _, size in loads) == 9 * MIB


@pytest.mark.parametrize(("seek_s", "nodes"), [(-1, ["n1", "n2", "n3"]), (60, ["n1"] * 3)])
async def test_other_owners_help_only_a_slow_disk(make_cluster, session, loads, monkeypatch, seek_s, nodes):
    monkeypatch.setattr(prefetch, "SEEK_S", seek_s)
    cluster = await with_file(make_cluster, session)
    for _ in range(2):
        loads.clear()
        download = await opened(cluster)
        await until(lambda: len(loads) == 3)
        is_equal = b"".join([piece.data async for piece in download.pieces()]) == BODY
        assert is_equal
    assert sorted(loads) == [(node, 4 * MIB) for node in nodes]


@pytest.mark.parametrize(("waiting_max", "count"), [(1024, 3), (0, 0)])
async def test_download_beyond_a_step_and_a_full_queue(make_cluster, session, loads, monkeypatch, waiting_max, count):
    monkeypatch.setattr(lookahead, "STEP_CHUNKS", 2)
    monkeypatch.setattr(prefetch, "WAITING_MAX", waiting_max)
    cluster = await with_file(make_cluster, session)
    is_equal = await get(session, cluster.file_url("demo/a")) == (200, BODY)
    assert is_equal
    assert len(loads) == count


@pytest.mark.parametrize(("seek_s", "count"), [(-1, 3), (60, 1)], ids=["slow", "fast"])
async def test_only_a_disk_that_has_proved_fast_is_read_instead_of_advised(
    make_cluster, session, loads, monkeypatch, seek_s, count
):
    monkeypatch.setattr(prefetch, "SEEK_S", seek_s)
    monkeypatch.setattr(prefetch, "NEWEST_WEIGHT", 1)
    monkeypatch.setattr(prefetch, "JUDGED_COUNT", 1)
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    store, chunks = cluster.nodes["n1"].store, [BODY[start : start + MIB] for start in range(0, 3 * MIB, MIB)]
    for chunk in chunks:
        await store.put_chunk(chunk_id_of(chunk), bytes(16), NAME.key, chunk)
    await store.prefetch([PieceRange(chunk_id_of(chunk), 0, MIB) for chunk in chunks])
    assert len(loads) == count


@pytest.mark.parametrize("case", ["plain", "coded", "encrypted", "fast disk"])
async def test_paced_download_has_its_range_loaded_in_long_runs(make_cluster, session, loads, monkeypatch, case):
    """A hard disk would otherwise seek for each small read. A fast one is spared what the client may never take."""
    monkeypatch.setattr("dynafs.http.shared.download.CROWD_COUNT", 0)
    monkeypatch.setattr("dynafs.http.connections.feeder.FAST_S", -1)
    monkeypatch.setattr(prefetch, "JUDGED_COUNT", 0 if case == "fast disk" else 1000)
    monkeypatch.setattr(PosixFile, "read_through", PosixFile.start_reading)
    cluster = await with_file(make_cluster, session, is_coded=case == "coded", is_encrypted=case == "encrypted")
    async with session.get(cluster.file_url("demo/a"), headers={"Range": f"bytes={3 * MIB}-{9 * MIB - 1}"}) as response:
        is_equal = await response.read() == BODY[3 * MIB : 9 * MIB]
    assert is_equal
    assert sum(size for _, size in loads) == pytest.approx(0 if case == "fast disk" else 6 * MIB, rel=0.03)
    assert len(loads) <= 6
