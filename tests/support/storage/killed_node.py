"""The real data directory of a node that was killed, so that its last writes are only in the log of its index."""

import asyncio
import shutil
import tempfile
from contextlib import asynccontextmanager
from functools import cache
from pathlib import Path

import msgspec

from dynafs.config import ClusterSettings, NodeSettings, Settings
from dynafs.core.wire.segments import chunk_id_of
from dynafs.local.storage import open_store_in
from dynafs.local.storage.directory import BALLAST_FILE
from dynafs.local.storage.index_home import open_directory
from tests.support.disks import SETTINGS
from tests.support.storage.contents import put

#: The record of its last confirmed write.
LAST_KEY = b"b\0last"
CHUNK = chunk_id_of(b"body")


def settings_of(data, index_dir="", node="n1"):
    storage = msgspec.structs.replace(SETTINGS, index_dir=str(index_dir))
    return Settings(NodeSettings(name=node, data_dir=str(data)), ClusterSettings(id="c"), storage=storage)


@asynccontextmanager
async def started(data, index_dir=""):
    """Open the directories and their store as a node does."""
    store = open_store_in(open_directory(settings_of(data, index_dir), "renewed"), SETTINGS, lambda: 1000)
    try:
        yield store
    finally:
        await store.close()


async def _write_originals(root):
    live = root / "live"
    store = open_store_in(open_directory(settings_of(live), "first"), SETTINGS, lambda: 1000)
    await put(store, b"body")
    await store.put_record(b"b\0first", b"record")
    shutil.copytree(live / "index", root / "older")
    await store.put_record(LAST_KEY, b"record")
    shutil.copytree(live, root / "killed", ignore=shutil.ignore_patterns(BALLAST_FILE))
    await store.close()
    shutil.rmtree(live)


@cache
def _originals():
    """Return the folder that all tests copy from, which is removed when the process ends."""
    folder = tempfile.TemporaryDirectory(prefix="killed-node-")
    with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
        runner.run(_write_originals(Path(folder.name)))
    return folder


def copy_killed(target):
    """Create the data directory, and return its path. The first call needs a thread without a running loop."""
    return shutil.copytree(Path(_originals().name) / "killed", target)


def copy_index(target, *, is_older=False):
    """Replace a folder by the index as the node has left it, or as it was before its last write."""
    shutil.rmtree(target, ignore_errors=True)
    return shutil.copytree(Path(_originals().name) / ("older" if is_older else "killed/index"), target)
