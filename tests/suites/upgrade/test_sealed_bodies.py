"""Large bodies on sealed connections between this checkout and releases that take only small records."""

import os

from dynafs.core.files.policy import MIB
from tests.support.file_requests import get, put
from tests.support.processes import PatientCluster
from tests.support.releases import release


async def test_nodes_of_three_wire_versions_store_each_others_chunks(tmp_path, session) -> None:
    cluster = PatientCluster(tmp_path / "cluster", 3, peers={"seal": '"always"'})
    try:
        await cluster.launch("n1", source=release("cec9fe5e", tmp_path))
        await cluster.launch("n2", source=release("ef88f0bc", tmp_path))
        await cluster.launch("n3")
        await cluster.wait_ready()
        assert await put(session, f"{cluster.url('n3')}/v1/buckets/demo", b"") == 201
        for writer, reader in (("n3", "n1"), ("n1", "n3"), ("n2", "n3")):
            # Enough for the send window to grow to the size that allows large records.
            body = os.urandom(24 * MIB + 1)
            assert await put(session, f"{cluster.url(writer)}/v1/files/demo/{writer}?w=3", body) == 201
            is_whole = await get(session, f"{cluster.url(reader)}/v1/files/demo/{writer}") == (200, body)
            assert is_whole
    finally:
        await cluster.stop()
