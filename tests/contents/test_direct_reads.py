"""First downloads from a disk that has proved fast: they bypass the page cache, and survive what goes wrong there."""

import errno
import os
import threading
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from dynafs.files import FileName
from dynafs.files.policy import MIB
from dynafs.storage import posix_disk, prefetch
from dynafs.wire.messages.chunks import PieceRange
from dynafs.wire.segments import chunk_id_of
from tests.support.file_requests import get, put
from tests.support.waiting import WAIT_S_MAX

NAME = FileName("demo", "a")
#: Two chunks with stored checksums, and one that only its hash can verify.
BODY = os.urandom(9 * MIB - 77)
CHUNKS = [BODY[start : start + 4 * MIB] for start in range(0, len(BODY), 4 * MIB)]


@pytest.fixture
def with_cold_file(make_cluster, session, monkeypatch):
    monkeypatch.setattr(prefetch, "JUDGED_COUNT", 0)
    monkeypatch.setattr(prefetch, "SEEK_S", 60)

    async def start(count=1, late_s=60):
        cluster = make_cluster(count=count, n=count, r=1, w=count)
        await cluster.start()
        node = cluster.nodes["n1"]
        node.services.cluster.limits.cold_read_s = late_s
        for job in node.services.jobs.by_name.values():
            job.pause()
        assert await put(session, cluster.file_url("demo/a"), BODY) == 201
        for path in segments(cluster):
            with path.open("rb") as file:
                evict(file)
        if not all(coldness(cluster)):
            pytest.skip("this file system keeps its files in memory")
        return cluster

    return start


def segments(cluster):
    return Path(cluster.nodes["n1"].settings.node.data_dir).rglob("*.segment")


def evict(file):
    os.fsync(file.fileno())
    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def coldness(cluster):
    store = cluster.nodes["n1"].store
    return [store.is_cold(PieceRange(chunk_id_of(chunk), 0, len(chunk) // 2)) for chunk in CHUNKS]


async def is_served(cluster, session):
    return await get(session, cluster.file_url("demo/a")) == (200, BODY)


@pytest.mark.parametrize(("start", "stop"), [(0, len(BODY)), (MIB + 7, len(BODY) - 5001)])
async def test_only_the_second_download_fills_the_page_cache(with_cold_file, session, start, stop):
    cluster = await with_cold_file()
    for is_cold in (True, False):
        async with session.get(cluster.file_url("demo/a"), headers={"Range": f"bytes={start}-{stop - 1}"}) as response:
            is_equal = await response.read() == BODY[start:stop]
        assert is_equal
        assert coldness(cluster) == [is_cold] * 3


async def test_disk_that_has_not_proved_fast_uses_the_page_cache(with_cold_file, session, monkeypatch):
    cluster = await with_cold_file()
    monkeypatch.setattr(prefetch, "JUDGED_COUNT", 1000)
    assert await is_served(cluster, session)
    assert not any(coldness(cluster))


@pytest.mark.parametrize("number", [1, 2], ids=["checksums", "hash"])
async def test_damaged_chunk_comes_from_another_owner(with_cold_file, session, number):
    cluster = await with_cold_file(count=2)
    (path,) = segments(cluster)
    with path.open("r+b", buffering=0) as file:
        file.seek(file.read().index(CHUNKS[number][-32:]))
        file.write(bytes(32))
        evict(file)
    assert await is_served(cluster, session)


@pytest.mark.parametrize("code", [errno.EINVAL, errno.EIO])
async def test_failed_direct_read_is_repeated_through_the_page_cache(with_cold_file, session, monkeypatch, code):
    def fail(*_):
        raise OSError(code, os.strerror(code))

    cluster = await with_cold_file()
    monkeypatch.setattr(posix_disk, "read_directly", fail)
    assert await is_served(cluster, session)
    assert not any(coldness(cluster))


async def test_hung_direct_read_does_not_hold_the_download(with_cold_file, session, monkeypatch):
    cluster = await with_cold_file(late_s=0.05)
    is_over = threading.Event()
    ended = []
    monkeypatch.setattr(posix_disk, "read_directly", lambda *_: ended.append(is_over.wait(WAIT_S_MAX)))
    try:
        assert await is_served(cluster, session)
        assert not ended
    finally:
        is_over.set()


@pytest.mark.parametrize(("taken_mib", "held_mib"), [(0, 8), (24, 4), (30, 3)])
async def test_direct_reads_take_only_plentiful_memory(with_cold_file, taken_mib, held_mib):
    services = (await with_cold_file()).nodes["n1"].services
    version = await services.files.newest(NAME, services.own_quorum)
    with ExitStack() as stack:
        for _ in range(taken_mib):
            stack.enter_context(await services.files.take(MIB))
        download = stack.enter_context(closing(await services.files.open(NAME, version, [(0, len(BODY))])))
        pieces = download.pieces()
        await anext(pieces)
        assert services.downloads.held_bytes == (taken_mib + held_mib) * MIB
        await pieces.aclose()
    assert services.downloads.held_bytes == 0
