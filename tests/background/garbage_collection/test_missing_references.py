"""Chunks in use outlive missing references, on real disks. The census counts the gaps, and collection closes them."""

import asyncio
import os

import pytest

from dynafs.background.garbage_collection import backstop
from dynafs.core.files import FileName
from dynafs.core.ring import file_hash
from dynafs.errors import WriteQuorumLost
from dynafs.local.storage.index.row_codecs import encode_reference
from dynafs.objects.contents.assembly import Assembly
from dynafs.objects.contents.publish import WriteTarget
from tests.support.file_requests import get, put
from tests.support.operating.census import census
from tests.support.recovery.references import (
    BODY,
    CHUNK_ID,
    QUICK,
    SINGLE,
    lose_references,
    put_paged,
    references_of,
    started,
    version_of,
)
from tests.support.waiting import until


async def delete_and_collect(cluster, session, path) -> None:
    async with session.delete(cluster.file_url(f"demo/{path}")) as response:
        assert response.status == 204
    await until(lambda: not any(references_of(cluster, name, path) for name in cluster.names))


@pytest.mark.parametrize("shape", [{}, SINGLE], ids=["three nodes", "one node"])
async def test_file_survives_though_no_owner_has_its_reference(make_cluster, session, shape) -> None:
    cluster = await started(make_cluster, session, **shape)
    lose_references(cluster, "kept")
    await delete_and_collect(cluster, session, "gone")
    assert await get(session, cluster.file_url("demo/kept")) == (200, BODY)
    await delete_and_collect(cluster, session, "kept")
    assert {node.store.chunk_state(CHUNK_ID) for node in cluster.nodes.values()} == {"missing"}


async def test_gaps_are_counted_and_closed_before_anything_is_collected(make_cluster, session) -> None:
    cluster = await started(make_cluster, session)
    lose_references(cluster, "kept")
    assert (await census(session, cluster.url()))["missing_references"] == dict.fromkeys(cluster.names, 1)
    assert await put(session, cluster.file_url("demo/other?w=3"), os.urandom(len(BODY))) == 201
    await delete_and_collect(cluster, session, "other")
    assert (await census(session, cluster.url()))["missing_references"] == {}


async def test_manifest_pages_and_their_chunks_survive(make_cluster, session) -> None:
    cluster = await started(make_cluster, session, **SINGLE)
    body = BODY + BODY[:5000]
    for path in ("large", "twin"):
        await put_paged(cluster, path, body)
    lose_references(cluster, "large")
    await delete_and_collect(cluster, session, "twin")
    assert await get(session, cluster.file_url("demo/large")) == (200, body)


async def test_lost_manifest_page_does_not_stop_collection(make_cluster, session) -> None:
    cluster = await started(make_cluster, session, **SINGLE)
    await put_paged(cluster, "large", BODY + BODY[:5000])
    cluster.rows("n1").delete("chunks", version_of(cluster, "large").manifest.listed()[0])
    for path in ("gone", "kept"):
        await delete_and_collect(cluster, session, path)
    assert cluster.nodes["n1"].store.chunk_state(CHUNK_ID) == "missing"


async def test_file_survives_pages_of_dead_references(make_cluster, session) -> None:
    cluster = await started(make_cluster, session, **SINGLE)
    lose_references(cluster, "kept")
    dead = encode_reference(FileName("demo", "gone").key, 0)
    cluster.rows("n1").put("references", {CHUNK_ID + os.urandom(16): dead for _ in range(2000)})
    cluster.nodes["n1"].services.collector.job.run_now()
    await delete_and_collect(cluster, session, "gone")
    assert await get(session, cluster.file_url("demo/kept")) == (200, BODY)


async def test_record_that_is_handed_off_does_not_slip_past_the_scan(make_cluster, session, monkeypatch) -> None:
    """The only record is on a fallback, and moves to its owner just before the fallback reads it."""
    cluster = make_cluster(healing=QUICK, count=2, n=1, r=1, w=1)
    await cluster.start()
    owner, fallback = cluster.nodes.values()
    ring = owner.services.cluster
    path = next(one for one in map(str, range(100)) if ring.owners(file_hash(FileName("demo", one).key)) == ("n1",))
    key = FileName("demo", path).key
    for one in (path, "gone"):
        assert await put(session, cluster.file_url(f"demo/{one}"), BODY) == 201
    lose_references(cluster, path)
    await fallback.store.put_record(key, owner.store.read_record(key))
    await owner.store.put_record(key, b"")
    sift_records = fallback.store.sift_records

    async def scan_after_handoff(*arguments):
        if fallback.store.read_record(key):
            await fallback.services.handoff.hint_record(key)
            await until(lambda: not fallback.store.read_record(key))
        return await sift_records(*arguments)

    monkeypatch.setattr(fallback.store, "sift_records", scan_after_handoff)
    await delete_and_collect(cluster, session, "gone")
    assert await get(session, cluster.file_url(f"demo/{path}")) == (200, BODY)


async def test_copy_that_outlasts_its_chunks_is_not_committed(make_cluster, session, monkeypatch) -> None:
    monkeypatch.setattr(backstop, "ORPHAN_GRACE_S", 0)
    cluster = make_cluster(healing={**QUICK, "reference_age_s": 1.0, "walk_interval_s": 0.25}, **SINGLE)
    await cluster.start()
    assert await put(session, cluster.file_url("demo/gone"), BODY) == 201
    node, version = cluster.nodes["n1"], version_of(cluster, "gone")
    async with Assembly(
        node.services.assembly, WriteTarget(FileName("demo", "copy"), node.services.own_quorum)
    ) as copy:
        await copy.add([CHUNK_ID], len(BODY))
        await delete_and_collect(cluster, session, "gone")
        await until(lambda: node.store.chunk_state(CHUNK_ID) == "missing")
        with pytest.raises(WriteQuorumLost, match="nothing was written"):
            await copy.commit(version)
    assert (await get(session, cluster.file_url("demo/copy")))[0] == 404


async def test_walk_resumes_after_a_restart(make_cluster, session, monkeypatch) -> None:
    monkeypatch.setattr("dynafs.background.scrub.record_walk.PAGE_RECORDS", 2)
    monkeypatch.setattr("dynafs.cluster.jobs.schedule.POSITION_INTERVAL_S", 0)
    cluster = make_cluster(**SINGLE)
    await cluster.start()
    for number in range(20):
        assert await put(session, cluster.file_url(f"demo/{number:02}"), BODY) == 201
    lose_references(cluster, "19")
    records, first = len(cluster.rows("n1").read("records")), cluster.nodes["n1"].services.walker.job
    first.run_now()
    while first.status.items < 10:
        await asyncio.sleep(0)
    first.pause()
    await until(lambda: first.status.state == "paused")
    await cluster.stop()
    await cluster.start(healing={"anti_entropy_after_return_s": 0.05})
    second = cluster.nodes["n1"].services.walker.job
    await until(lambda: second.status.runs)
    assert 0 < second.status.items == records - first.status.items
    assert references_of(cluster, "n1", "19")
