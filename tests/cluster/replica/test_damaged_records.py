"""Damaged rows in a node's index: the error names the disk as the cause, and other records are not affected."""

import asyncio

import pytest
from aiohttp import ClientSession

from dynafs.core.files import FileName
from dynafs.core.ring import file_hash
from dynafs.errors import StoreCorrupt
from dynafs.local.storage.disk import decode_place
from dynafs.local.storage.index.row_codecs import decode_hint
from dynafs.local.storage.index.stored import decode_stored, stored_record


@pytest.mark.parametrize(
    ("what", "decode", "value"),
    [
        ("record", stored_record, b"\1rot"),
        ("place of a chunk", decode_place, b"\x93\1\2"),
        ("place of a chunk", decode_place, b"\xa1x"),
        ("count", lambda data: decode_stored("count", int, data), b"x1"),
        ("hint", lambda data: decode_stored("hint", lambda value: decode_hint(b"n2\0rk", value), data), b"\0\1"),
    ],
)
def test_damaged_values_raise_store_corrupt(what: str, decode, value: bytes, events: list[dict]) -> None:
    """Callers see one error for every kind of value, and the log names the damaged one."""
    with pytest.raises(StoreCorrupt) as caught:
        decode(value)
    assert caught.value.evidence["what"] == what
    assert [(one["event"], one["what"]) for one in events] == [("record.corrupt", what)]


async def test_scans_over_a_damaged_row_raise_store_corrupt(cluster) -> None:
    """Listings and scans of hints."""
    store, rows = cluster.nodes["n1"].store, cluster.rows("n1")
    rows.corrupt("records", b"demo\0a/b")
    rows.corrupt("hints", b"n2\0rk")
    rows.corrupt("hints", b"\xff\xfe\0rk")
    with pytest.raises(StoreCorrupt):
        await store.list_records("demo", "", "/", b"", 10)
    with pytest.raises(StoreCorrupt):
        await store.scan_hints("n2", None, 10)
    with pytest.raises(StoreCorrupt):
        await store.hint_targets()


async def test_background_jobs_skip_a_damaged_record(cluster, session: ClientSession, events: list[dict]) -> None:
    """The record walk finishes, and the reaper ignores the damaged record."""
    node = cluster.nodes["n1"]
    keys = {path: FileName("demo", path).key for path in map(str, range(100))}
    path = next(path for path, key in keys.items() if node.services.cluster.owners(file_hash(key))[0] == "n1")
    async with session.put(cluster.file_url(f"demo/{path}"), data=b"one") as response:
        assert response.status == 201
    async with asyncio.timeout(20):
        # The other two owners may have confirmed it first.
        while not node.store.read_record(keys[path]):
            await asyncio.sleep(0.01)
    cluster.rows("n1").corrupt("records", keys[path])
    assert await node.services.reaper.reap([keys[path]]) == 0
    job = node.services.walker.job
    job.run_soon()
    async with asyncio.timeout(20):
        while job.status.runs + job.status.failures == 0:
            await asyncio.sleep(0.05)
    assert job.status.failures == 0
    corrupt = [one for one in events if one["event"] == "record.corrupt"]
    assert {one["what"] for one in corrupt} == {"record"}
