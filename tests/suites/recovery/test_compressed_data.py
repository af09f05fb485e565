"""The operator's tools on a node whose chunks are compressed."""

import os
import shutil

from dynafs.client import DynafsClient
from tests.support.cli.in_process import dynafs
from tests.support.compression import text
from tests.support.file_requests import get
from tests.support.recovery.checkpoints import take_checkpoint
from tests.support.recovery.exports import export, files_in
from tests.support.stored_files import compact, read_back, running, store


async def test_export_rebuild_and_restore_read_compressed_chunks(tmp_path, session) -> None:
    async with running(tmp_path / "cluster") as cluster:
        data, out, config = cluster.data("n1"), tmp_path / "out", ("--config", cluster.configs["n1"])
        files = await store(cluster, {"text": text(5 << 20), "random": os.urandom(300_000)})
        assert await take_checkpoint(cluster) == ""
        saved_bytes = await compact(cluster)
        assert saved_bytes > 3 << 20
        table = (await dynafs("ring", "status", url=cluster.url("n1")))[1]
        assert f"{saved_bytes / (1 << 20):.1f} MiB saved by compression" in table
        async with DynafsClient(cluster.url("n1")) as client:
            assert (await client.ring_status()).nodes[0].bytes < 3 << 20
        for _ in range(2):
            part = await session.get(f"{cluster.url('n1')}/v1/files/demo/text", headers={"Range": "bytes=70000-70099"})
            assert await part.read() == files["text"][70_000:70_100]
            await read_back(cluster, files)
        metrics = (await get(session, f"{cluster.url('n1')}/metrics"))[1].decode()
        assert float(metrics.partition("\ndynafs_compression_saved_bytes ")[2].split()[0]) == saved_bytes
        await cluster.stop()
        assert ((await export(out, data))[0], files_in(out / "demo")) == (0, files)

        # The checkpoint names a segment that is gone, so this export has to find the chunks by their headers.
        copy = shutil.copytree(data, tmp_path / "copy", ignore=shutil.ignore_patterns("index", "ballast", "position"))
        shutil.copytree(next(data.glob("checkpoints/*/index")), copy / "index")
        await export(out, copy)
        assert files_in(out / "demo") == files

        for repair in (("rebuild-index",), ("restore-index", "--yes")):
            assert (await dynafs("storage", *repair, *config))[0] == 0
            await cluster.start()
            await read_back(cluster, files)
            assert await compact(cluster) == saved_bytes
            await cluster.stop()
