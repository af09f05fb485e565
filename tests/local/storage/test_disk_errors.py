"""Errors that only special file systems or broken devices report, injected at the system call."""

import errno
import math
import os
import shutil

import pytest

from dynafs.errors import ChunkCorrupt, StoreFull
from tests.support.storage.failing_disks import failing, put

DAMAGE = [errno.EIO, errno.EUCLEAN, errno.EBADMSG]


@pytest.mark.parametrize("number", DAMAGE)
async def test_transient_read_error_does_not_lose_the_only_copy(posix_box, monkeypatch, number) -> None:
    store = posix_box.open()
    chunk_id = await put(store, b"body")
    with monkeypatch.context() as patch:
        patch.setattr(os, "preadv", failing(number))
        with pytest.raises(ChunkCorrupt):
            await store.read_chunk(chunk_id)
    await posix_box.close()
    store = posix_box.open()
    assert store.chunk_state(chunk_id) == "quarantined"
    assert await store.read_chunk(chunk_id) == b"body"
    assert (store.chunk_state(chunk_id), store.pinned_segments()) == ("present", set())


@pytest.mark.parametrize("number", DAMAGE)
async def test_recovery_retries_a_failed_read(posix_box, monkeypatch, number) -> None:
    chunk_id = await put(posix_box.open(), b"body")
    await posix_box.close()
    shutil.rmtree(posix_box.path / "index")
    preadv, first = os.preadv, iter([failing(number)])
    monkeypatch.setattr(os, "preadv", lambda *arguments: next(first, preadv)(*arguments))  # noqa: PLW0108
    assert await posix_box.open().read_chunk(chunk_id) == b"body"


@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EDQUOT])
async def test_refused_append_means_full_and_leaves_no_segment(posix_box, monkeypatch, number) -> None:
    store = posix_box.open()
    monkeypatch.setattr(os, "pwritev", failing(number))
    # After this time the ballast grows back, and the disk no longer counts as full.
    monkeypatch.setattr("dynafs.local.storage.ballast.HOLD_S", math.inf)
    with pytest.raises(StoreFull):
        await put(store, b"body")
    assert store.segment_sizes() == {}
    with pytest.raises(StoreFull):
        store.check_room()


@pytest.mark.everyday
async def test_truncation_spares_a_hard_linked_backup(posix_box, tmp_path) -> None:
    store = posix_box.open()
    await put(store, b"body")
    os.link(posix_box.path / "segments/00000001.segment", tmp_path / "backup")
    await store.close_segment(1)
    await store.truncate_segment(1, 0)
    assert (tmp_path / "backup").read_bytes().endswith(b"body")
