"""A crowd of slow uploads from one client finishes, and holds up no other upload."""

import asyncio
import base64
import hashlib
import os
from itertools import pairwise

import pytest

from tests.support.file_requests import get, put
from tests.support.s3.servers import SINGLE
from tests.support.waiting import until

KIB, MIB = 1 << 10, 1 << 20


async def upload_slowly(session, url, body, resume, *, has_size=True) -> int:
    """Pause after 600 KiB until `resume` is set, then twice more and before the end; return the status."""

    async def pieces():
        for start, stop in pairwise([0, 600 * KIB, 900 * KIB + 1, 1700 * KIB, len(body)]):
            yield body[start:stop]
            await resume.wait()
            await asyncio.sleep(0.3)

    headers = {"Content-Digest": f"sha-256=:{base64.b64encode(hashlib.sha256(body).digest()).decode()}:"}
    if has_size:
        headers["Content-Length"] = str(len(body))
    async with session.put(url, data=pieces(), headers=headers) as response:
        return response.status


@pytest.mark.parametrize("has_size", [True, False])
async def test_crowd_of_slow_uploads_finishes_and_lets_another_pass(make_cluster, session, has_size):
    cluster = make_cluster(**SINGLE, limits={"upload_seat_bytes": 4 * MIB})
    await cluster.start()
    buffers = cluster.nodes["n1"].services.upload_buffers
    spool = cluster.nodes["n1"].store.spool
    resume = asyncio.Event()
    bodies = {cluster.file_url(f"d/{number}"): os.urandom(2 * MIB + number * 250_000) for number in range(12)}
    crowd = asyncio.gather(*(upload_slowly(session, *one, resume, has_size=has_size) for one in bodies.items()))
    await until(lambda: buffers.held_bytes + spool.held_bytes >= 3 * MIB)
    status = await put(session, cluster.file_url("d/other"), bytes(2 * MIB))
    resume.set()
    assert [status, *await crowd] == [201] * 13
    for url, body in bodies.items():
        assert await get(session, url) == (200, body)
    await until(lambda: buffers.held_bytes == spool.held_bytes == 0)


@pytest.mark.parametrize(("lag_s_max", "status"), [(600, 201), (0.01, 408)])
async def test_without_a_spool_only_an_upload_that_is_far_behind_loses_scarce_memory(
    make_cluster, session, monkeypatch, lag_s_max, status
):
    monkeypatch.setattr("dynafs.local.storage.spool.SLOTS_MAX", 0)
    monkeypatch.setattr("dynafs.objects.contents.parking.LAG_WITHOUT_SPOOL_S_MAX", lag_s_max)
    cluster = make_cluster(**SINGLE, limits={"upload_seat_bytes": MIB}, cluster={"chunk_size_bytes": MIB})
    await cluster.start()
    resume = asyncio.Event()
    if status == 201:
        resume.set()
    assert await upload_slowly(session, cluster.file_url("d/x"), os.urandom(2 * MIB), resume) == status
