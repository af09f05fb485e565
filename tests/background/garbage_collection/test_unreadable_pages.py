"""A manifest page that cannot be read may list any chunk, so collection waits for it, and says why."""

import errno
import os

import pytest

from dynafs.core.wire.segments import chunk_id_of
from tests.support.cli.in_process import dynafs
from tests.support.file_requests import get
from tests.support.recovery.references import QUICK, SINGLE, lose_references, put_paged, version_of
from tests.support.waiting import until

SHARED = os.urandom(100)
LARGE = SHARED * 1050


@pytest.fixture
async def stuck(make_cluster, session, monkeypatch):
    """Return a cluster whose collector has met a read error in a page of demo/large, and a function that ends the
    error. The only reference to the file's chunk is that of a deleted file, as after `rebuild-index`."""
    cluster = make_cluster(healing=QUICK, **SINGLE)
    await cluster.start()
    await cluster.nodes["n1"].services.buckets.find_or_make("demo")
    await put_paged(cluster, "large", LARGE)
    await put_paged(cluster, "twin", LARGE + SHARED)
    lose_references(cluster, "large")
    node, preadv = cluster.nodes["n1"], os.preadv
    bad = {cluster.rows("n1").index.chunk(one).offset for one in version_of(cluster, "large").manifest.listed()}

    def read(descriptor, buffers, offset, *flags):
        if offset in bad:
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        return preadv(descriptor, buffers, offset, *flags)

    job = node.services.collector.job
    job.pause()
    async with session.delete(cluster.file_url("demo/twin")) as response:
        assert response.status == 204
    await until(lambda: node.store.reference_of(chunk_id_of(SHARED)).is_released)
    monkeypatch.setattr(os, "preadv", read)
    job.resume()
    await until(lambda: job.status.last_error or node.store.chunk_state(chunk_id_of(SHARED)) == "missing")
    return cluster, bad.clear


async def test_passing_read_error_frees_no_chunk_of_the_file(stuck, session) -> None:
    cluster, end_error = stuck
    node = cluster.nodes["n1"]
    assert node.store.chunk_state(chunk_id_of(SHARED)) == "present"
    end_error()
    await until(lambda: node.store.reference(chunk_id_of(SHARED), version_of(cluster, "large").upload_id))
    assert await get(session, cluster.file_url("demo/large")) == (200, LARGE)


async def test_lasting_damage_names_the_file_and_ends_with_it(stuck, session) -> None:
    cluster, _ = stuck
    shown = (await dynafs("jobs", url=cluster.url()))[1]
    assert "demo/large" in shown
    assert "delete" in shown
    async with session.delete(cluster.file_url("demo/large")) as response:
        assert response.status == 204
    await until(lambda: cluster.nodes["n1"].store.chunk_state(chunk_id_of(SHARED)) == "missing")
