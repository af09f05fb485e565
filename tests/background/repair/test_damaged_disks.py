"""Disks of real nodes that report damage: bad sectors, and a flipped bit in the index."""

import asyncio
import errno
import gc
import os
from pathlib import Path

from aiohttp import ClientSession

from dynafs.cluster.jobs.job import JobStatus
from dynafs.launch.node import Node
from dynafs.local.storage.posix_disk import PosixFile
from tests.support.file_requests import get, put
from tests.support.local_cluster import LocalCluster
from tests.support.store_rows import StoreRows

KIB, MIB = 1 << 10, 1 << 20


async def run(node: Node, name: str) -> JobStatus:
    """Run a job, and return its status afterwards."""
    job = node.services.jobs[name]
    before = job.status.runs + job.status.failures
    job.run_now()
    async with asyncio.timeout(30):
        while job.status.runs + job.status.failures == before:
            await asyncio.sleep(0.02)
    return job.status


async def test_copy_in_a_bad_sector_is_replaced(make_cluster, session: ClientSession, monkeypatch) -> None:
    """A disk reports most damage as an error of the read."""
    cluster = make_cluster(healing={"anti_entropy_interval_s": 1.0, "anti_entropy_after_return_s": 0.2})
    await cluster.start()
    contents = os.urandom(MIB)
    assert await put(session, cluster.file_url("demo/a?w=3"), contents) == 201
    bad = str(cluster.path / "n3/segments/00000001.segment")
    read = PosixFile.read_into

    def read_into(self, room, offset, *, cached_only=False):
        if os.readlink(f"/proc/self/fd/{self._fd}") == bad and offset <= 500_000 < offset + len(room):
            raise OSError(errno.EIO, "Input/output error")
        return read(self, room, offset, cached_only=cached_only)

    monkeypatch.setattr(PosixFile, "read_into", read_into)
    assert await get(session, cluster.file_url("demo/a", "n3")) == (200, contents)
    await run(cluster.nodes["n3"], "scrub")
    async with session.get(f"{cluster.url()}/v1/metadata/demo/a") as response:
        (chunk,) = (await response.json())["chunks"]
    async with asyncio.timeout(30):
        while cluster.nodes["n3"].store.chunk_state(bytes.fromhex(chunk["id"])) != "present":
            for name in cluster.nodes:
                await run(cluster.nodes[name], "anti-entropy")
    assert bytes(await cluster.nodes["n3"].store.read_chunk(bytes.fromhex(chunk["id"]))) == contents


def table_of(cluster: LocalCluster, name: str, key: bytes) -> Path:
    """Return the largest file of a running node's index that begins with this key."""
    tables = [one for one in StoreRows(cluster.nodes[name].store).tables() if bytes(one["start_key"]) == key]
    return cluster.path / name / "index" / max(tables, key=lambda one: one["size"])["name"].strip("/")


async def test_flipped_bit_in_the_index_costs_no_chunk(make_cluster, session: ClientSession, request) -> None:
    """A scan that ends at the damage must not look complete: compaction would remove all chunks behind it."""
    cluster = make_cluster(cluster={"chunk_size_bytes": 64 * KIB}, storage={"segment_size_bytes_max": 2 * MIB})
    await cluster.start()
    assert await put(session, cluster.file_url("demo/a?w=3"), os.urandom(40 * MIB)) == 201
    first = min(one.chunk_id for one in await cluster.nodes["n3"].store.scan_chunks(b"", 10_000))
    # The second start writes RocksDB's log of the first into tables.
    await cluster.stop("n3")
    await cluster.start("n3")
    table = table_of(cluster, "n3", first)
    await cluster.stop("n3")
    data = bytearray(table.read_bytes())
    data[len(data) // 4] ^= 1
    table.write_bytes(data)
    await cluster.start("n3")
    before = cluster.nodes["n3"].store.segment_sizes()
    gc.disable()
    request.addfinalizer(gc.enable)
    status = await run(cluster.nodes["n3"], "compaction")
    assert (status.failures, status.mended) == (1, 0)
    assert cluster.nodes["n3"].store.segment_sizes() == before
    # The error is not collected yet, and must not keep the index locked.
    await cluster.stop("n3")
    await cluster.start("n3")
