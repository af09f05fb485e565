"""The cluster of `bench scale`: filled once and kept, and cloned for each start."""

import asyncio
import os
import shutil
import sys
import time
import urllib.request
from pathlib import Path

from dynafs.local.storage.directory import BALLAST_FILE, POSITION_FILE
from tools.bench.peers.refill import census
from tools.bench.peers.stores import NativeStore
from tools.bench.scale.fill import fill
from tools.bench.scale.rows import Objects

NODES = ("n1", "n2", "n3")
#: One bucket for each entry node.
BUCKETS = ("scale-0", "scale-1", "scale-2")
#: After this time, references of a fill are near `healing.reference_age_s`, and nodes would soon suspect them all.
CHUNKS_KEPT_S = 12 * 3600
FOUNDING_S_MAX = 60


async def kept_fill(folder: Path, objects: Objects, source: Path) -> Path:
    """Return a stopped cluster below a folder that has these objects. source: the checkout that founds a new one."""
    kept = folder / f"{objects.kind}-{len(objects.numbers)}-of-{objects.size_bytes}-bytes"
    if kept.exists() and (objects.kind == "small" or time.time() - kept.stat().st_mtime < CHUNKS_KEPT_S):
        return kept
    draft = kept.with_suffix(".draft")
    for outdated in (kept, draft):
        shutil.rmtree(outdated, ignore_errors=True)
    began_s, spent_s = time.monotonic(), time.process_time()
    await _found(NativeStore("dynafs", draft, source), is_coded=objects.kind == "coded")
    folders, numbers = [draft / node for node in NODES], objects.numbers
    await asyncio.to_thread(fill, folders, list(BUCKETS), numbers.start, numbers.stop, objects.size_bytes, objects.kind)
    for node in folders:
        # A clone with a position file would be taken for a restored backup.
        for name in (POSITION_FILE, BALLAST_FILE):
            (node / name).unlink(missing_ok=True)
    took_s, spent_s = time.monotonic() - began_s, time.process_time() - spent_s
    print(f"{kept.name}: filled in {took_s:.0f} s, {spent_s:.0f} s of CPU", file=sys.stderr)
    return draft.rename(kept)


async def _found(store: NativeStore, *, is_coded: bool) -> None:
    store.cluster.is_forked = False
    try:
        await store.cluster.start(source=store.source)
        if is_coded:
            await store.turn_code_on()
        for bucket in BUCKETS:
            send(store.url("PUT", "", bucket=bucket), "PUT")
        # A write does not wait for its third copy.
        async with asyncio.timeout(FOUNDING_S_MAX):
            while not (await census(store, FOUNDING_S_MAX, is_deep=False))["is_whole"]:  # noqa: ASYNC110
                await asyncio.sleep(0.5)
    finally:
        await store.stop()


def send(url: str, method: str = "GET") -> bytes:
    """Return the body of the response."""
    with urllib.request.urlopen(urllib.request.Request(url, method=method), timeout=120) as answer:
        return bytes(answer.read())


def clone(kept: Path, folder: Path) -> None:
    """Replace a folder by a copy of a stopped cluster. Nodes never change a table, or a segment with a second link."""

    def copy(source: str, target: str) -> None:
        (os.link if source.endswith((".sst", ".segment")) else shutil.copy2)(source, target)

    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(kept, folder, copy_function=copy, ignore=shutil.ignore_patterns("n?.log"))
