"""Portable builds of Python lack the system calls that their old C library did not have."""

import os

import pytest

from tests.support.file_requests import put


@pytest.mark.parametrize("missing", ["RWF_NOWAIT", "preadv2", "posix_fadvise"])
async def test_files_are_stored_and_read_without_optional_system_calls(cluster, session, monkeypatch, missing) -> None:
    preadv = os.preadv

    def preadv_without_flags(fd, buffers, offset, flags=0):
        if flags:
            raise NotImplementedError("preadv2: flags unavailable on this platform")
        return preadv(fd, buffers, offset)

    if missing == "preadv2":
        monkeypatch.setattr(os, "preadv", preadv_without_flags)
    else:
        monkeypatch.delattr(os, missing, raising=False)
    body = os.urandom(200_000)
    assert await put(session, cluster.file_url("demo/a"), body) == 201
    async with session.get(cluster.file_url("demo/a")) as response:
        assert response.status == 200
        assert await response.read() == body
