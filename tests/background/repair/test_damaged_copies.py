"""Damage that nobody has found yet, on real nodes: good bytes that arrive are never dropped in its favour."""

import errno
import os

import pytest

from dynafs.core.files import FileName
from dynafs.core.wire.segments import chunk_id_of
from dynafs.local.ports import Hint
from tests.support.file_requests import get, put
from tests.support.recovery.references import SINGLE
from tests.support.returning_nodes import PATIENT
from tests.support.storage.failing_disks import failing
from tests.support.waiting import until

BODY = os.urandom(100_000)
CHUNK_ID = chunk_id_of(BODY)


def damage(cluster, name) -> None:
    """Flip a bit in the last chunk of a node."""
    (segment,) = (cluster.path / name / "segments").iterdir()
    data = bytearray(segment.read_bytes())
    data[-1] ^= 1
    segment.write_bytes(data)


@pytest.mark.parametrize("shape", [SINGLE, {}], ids=["one copy", "three copies"])
async def test_upload_of_the_same_bytes_repairs_every_copy_that_counts(make_cluster, session, shape) -> None:
    cluster, body = make_cluster(timeouts=PATIENT, **shape), os.urandom(3_000_000)
    await cluster.start()
    assert await put(session, cluster.file_url(f"demo/monday?w={cluster.n}"), body) == 201
    await cluster.stop()
    for name in cluster.names:
        damage(cluster, name)
    await cluster.start()
    assert await put(session, cluster.file_url(f"demo/tuesday?w={cluster.n}"), body) == 201
    for node in cluster.nodes.values():
        for chunk in await node.store.scan_chunks(b"", 100):
            await node.store.read_chunk(chunk.chunk_id)
    for path in ("tuesday", "monday"):
        assert await get(session, cluster.file_url(f"demo/{path}")) == (200, body)


@pytest.fixture
async def pair(make_cluster, session):
    """Return a cluster with one copy, the owner of demo/f's chunk, and another node that holds a stray copy of it."""
    # A hedged read could win before the owner is found to lack its copy.
    cluster = make_cluster(count=2, n=1, r=1, w=1, timeouts={"hedge_min_ms": 10_000})
    await cluster.start()
    assert await put(session, cluster.file_url("demo/f"), BODY) == 201
    (owner,) = cluster.nodes["n1"].services.cluster.owners(CHUNK_ID)
    (other,) = set(cluster.names) - {owner}
    for node in cluster.nodes.values():
        node.services.collector.job.pause()
    reference = cluster.nodes[owner].store.reference_of(CHUNK_ID)
    await cluster.nodes[other].store.put_chunk(CHUNK_ID, reference.upload_id, reference.key, BODY)
    return cluster, owner, other


async def hand_off(cluster, owner, other) -> None:
    """Give the stray copy a hint, and run the handoff once."""
    store, job = cluster.nodes[other].store, cluster.nodes[other].services.handoff.job
    reference = store.reference_of(CHUNK_ID)
    await store.put_hint(Hint(owner, reference.key, CHUNK_ID, reference.upload_id, is_counted=True))
    await until(lambda: job.status.state == "idle")
    runs = job.status.runs
    job.run_now()
    await until(lambda: job.status.runs > runs)


async def test_stray_copy_is_dropped_only_for_an_intact_one(pair) -> None:
    cluster, owner, other = pair
    damage(cluster, owner)
    await hand_off(cluster, owner, other)
    assert cluster.nodes[other].store.chunk_state(CHUNK_ID) == "missing"
    assert await cluster.nodes[owner].store.read_chunk(CHUNK_ID) == BODY


async def test_passing_read_error_does_not_drop_a_copy_that_the_owner_lacks(pair, monkeypatch) -> None:
    cluster, owner, other = pair
    cluster.rows(owner).delete("chunks", CHUNK_ID)
    with monkeypatch.context() as patch:
        patch.setattr(os, "preadv", failing(errno.EIO))
        patch.setattr("dynafs.local.storage.chunk_reader.REREAD_PAUSE_S", 0.0)
        await hand_off(cluster, owner, other)
        await until(lambda: cluster.nodes[other].store.chunk_state(CHUNK_ID) != "present")
        await hand_off(cluster, owner, other)
    assert cluster.nodes[other].store.chunk_state(CHUNK_ID) == "quarantined"
    await hand_off(cluster, owner, other)
    assert await cluster.nodes[owner].store.read_chunk(CHUNK_ID) == BODY


@pytest.mark.parametrize("repair", ["handoff", "read repair"])
async def test_repair_renews_no_released_reference(pair, repair) -> None:
    cluster, owner, other = pair
    store, chunks = cluster.nodes[owner].store, cluster.nodes[owner].services.chunks
    upload_id = store.reference_of(CHUNK_ID).upload_id
    await store.release_reference(CHUNK_ID, upload_id)
    cluster.rows(owner).delete("chunks", CHUNK_ID)
    if repair == "handoff":
        await hand_off(cluster, owner, other)
    else:
        await chunks.read(CHUNK_ID, upload_id, FileName("demo", "f").key)
        await chunks.repairs.close()
    assert store.chunk_state(CHUNK_ID) == "present"
    assert store.reference(CHUNK_ID, upload_id).is_released
