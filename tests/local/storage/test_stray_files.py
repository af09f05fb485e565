"""Files that other programs leave in a data directory."""

import os
from pathlib import Path

import pytest

from dynafs.client import DynafsClient

pytestmark = pytest.mark.everyday


async def test_node_starts_beside_copies_of_its_segments(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    body = os.urandom(1 << 20)
    await cluster.start()
    async with DynafsClient(cluster.url()) as client:
        await client.put("demo", "f", body)
    segments = Path(cluster.settings("n1").node.data_dir, "segments")
    await cluster.stop("n1")
    strays = [segments / name for name in ("._00000001.segment", "00000001 copy.segment", "7.segment")]
    for stray in strays:
        stray.write_bytes(b"stray")
    await cluster.launch("n1")
    async with DynafsClient(cluster.url()) as client:
        assert await client.get("demo", "f") == body
    assert {stray.read_bytes() for stray in strays} == {b"stray"}
