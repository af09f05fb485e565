"""A real server whose import of a small volume stands still until the test lets it go on."""

import os
from contextlib import contextmanager

import pytest

from dynafs.from_minio.importing.report import SKIP_VARIABLE
from tests.support.minio_volumes import flip
from tools.stress.migration.old_formats import FsVolume
from tools.stress.migration.servers import ServerEnded, dynafs_on


@contextmanager
def paused_import(work, *, is_failing=False, **variables):
    """Yield the server, and a function that lets its import go on. The volume has docs/kept, and the user `writer`.

    A damaged object stops the first start. In the second, a pipe stands in place of an fs.json.
    """
    volume = FsVolume(work / "drive")
    volume.put("docs/damaged", b"first")
    volume.put("docs/kept", b"kept")
    volume.write_json("config/iam/users/writer/identity.json", {"credentials": {"secretKey": "writer-secret"}})
    volume.write_json("config/iam/policydb/users/writer.json", {"policy": "readwrite"})
    flip(volume.drive / "docs/damaged", 2)
    with pytest.raises(ServerEnded), dynafs_on(work, str(volume.drive), **variables):
        pass
    held = volume.drive / ".minio.sys/buckets/docs/kept/fs.json"
    text = held.read_bytes()
    held.unlink()
    os.mkfifo(held)

    def resume():
        if held.is_fifo():
            with held.open("r+b", buffering=0) as pipe:  # unlike "wb", this does not wait for a reader
                held.unlink()
                held.write_bytes(text)
                pipe.write(text)

    skip = {} if is_failing else {SKIP_VARIABLE: "true"}
    with dynafs_on(work, str(volume.drive), is_awaited=False, **skip, **variables) as server:
        server.wait_for("import.progress")
        try:
            yield server, resume
        finally:
            if server.process.poll() is None:
                resume()
