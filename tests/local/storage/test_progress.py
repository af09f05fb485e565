"""What a store notices by itself about a directory that went back in time or away."""

import os
import shutil
from contextlib import asynccontextmanager

import pytest

from dynafs.config import StorageSettings
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import StoreFailed
from dynafs.local.storage import open_store_in
from dynafs.local.storage.directory import DataDirectory
from tests.support.live_files import copy_live, current_manifest
from tests.support.waiting import until_equal

SETTINGS = StorageSettings(soft_mark=1.0, hard_mark=1.0, reserve_mark=1.0)
CHUNK = (chunk_id_of(b"body"), bytes(16), b"demo\0f", b"body")


@asynccontextmanager
async def opened(path):
    store = open_store_in(DataDirectory(path, "test", "n1", "g1"), SETTINGS, lambda: 0)
    try:
        yield store
    finally:
        await store.close()


@pytest.mark.parametrize("damage", ["torn tail", "truncated", "deleted", "older index"])
async def test_lost_writes_are_noticed_and_a_torn_tail_is_not(tmp_path, damage):
    data = tmp_path / "data"
    async with opened(data) as store:
        await store.put_fact("first", b"1")
        copy_live(data / "index", tmp_path / "older")
        await store.put_fact("second", b"2")
        copy_live(data / "index", tmp_path / "killed")
        position = (data / "position").read_bytes()
    (data / "position").write_bytes(position)
    shutil.rmtree(data / "index")
    (tmp_path / ("older" if damage == "older index" else "killed")).rename(data / "index")
    log = max(data.glob("index/*.log"))
    if damage == "deleted":
        log.unlink()
    elif damage == "truncated":
        log.write_bytes(log.read_bytes().rstrip(b"\0")[:-1])
    elif damage == "torn tail":
        log.write_bytes(log.read_bytes() + b"torn\x20\x00\x01" + bytes(40))
    # The doubt survives further writes and a restart.
    for _ in range(2):
        async with opened(data) as store:
            assert (store.progress.doubt is None) == (store.fact("second") == b"2") == (damage == "torn tail")
            await store.put_fact("third", b"3")


@pytest.mark.parametrize("is_truncated", [True, False])
async def test_truncated_manifest_is_noticed_although_the_newest_log_survives(tmp_path, is_truncated):
    data = tmp_path / "data"
    async with opened(data) as store:
        manifest = current_manifest(data / "index")
        size_bytes = manifest.stat().st_size
        await store.put_fact("flushed", b"1")
        await store.progress.set_aside()  # flushes the index
        await store.put_fact("logged", b"2")
        await store.progress.sync()
        # RocksDB removes the flushed log in the background. Until then, it could restore the first fact.
        await until_equal(1, lambda: len(list(data.glob("index/*.log"))))
        copy_live(data / "index", tmp_path / "killed")
        position = (data / "position").read_bytes()
    (data / "position").write_bytes(position)
    shutil.rmtree(data / "index")
    (tmp_path / "killed").rename(data / "index")
    if is_truncated:
        os.truncate(manifest, size_bytes)
    for _ in range(2):
        async with opened(data) as store:
            assert store.fact("logged") == b"2"
            assert (store.progress.doubt is not None) == (store.fact("flushed") is None) == is_truncated


async def test_replaced_directory_fails_writes_and_is_left_alone(tmp_path):
    data = tmp_path / "data"
    async with opened(data) as store:
        await store.put_fact("first", b"1")
        copy_live(data.rename(tmp_path / "moved"), data)
        before = sorted(data.rglob("*"))
        for write in (store.put_chunk(*CHUNK), store.put_fact("second", b"2")):
            with pytest.raises(StoreFailed, match="replaced"):
                await write
    assert sorted(data.rglob("*")) == before


async def test_chunk_of_a_missing_segment_is_stored_again(tmp_path):
    """An index from a snapshot names segments that compaction has removed since."""
    async with opened(tmp_path) as store:
        await store.put_chunk(*CHUNK)
    shutil.rmtree(tmp_path / "segments")
    async with opened(tmp_path) as store:
        assert store.chunk_state(CHUNK[0]) == "quarantined"
        await store.put_chunk(*CHUNK)
        assert await store.read_chunk(CHUNK[0]) == b"body"


async def test_new_directory_entries_are_synced(tmp_path, monkeypatch):
    durable, fsync = set(), os.fsync

    def noting(fd):
        fsync(fd)
        if os.path.isdir(fd):
            durable.update(os.listdir(fd))

    monkeypatch.setattr(os, "fsync", noting)
    directory = DataDirectory(tmp_path / "parent" / "data", "test", "n1", "g1")
    directory.node_key(bytes(32))
    assert {"parent", "data", "segments", "node.key"} <= durable
    await open_store_in(directory, SETTINGS, lambda: 0).close()
    assert "index" in durable
