#!/usr/bin/env python3
"""What many chunks cost an idle node, and what it costs to free some of them.

    tools/dev bench collect [--chunks 1000000] [--shares 0.001,0.15] [--against REV]

One node is filled through its store, with files of ten tiny, incompressible chunks. Its jobs then run one at a time.
Collection runs twice a second and has a grace of 2 s. Figures include the requests that watch a job, twenty a second.
"Rows" are what a job counts as its items; "read" is what the process reads from files, so not from the index's cache.
"""

import argparse
import asyncio
import json
import shutil
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from blake3 import blake3

from dynafs.client import DynafsClient
from dynafs.config import StorageSettings
from dynafs.core.causality import Stamp
from dynafs.core.causality.stamp import hybrid_time
from dynafs.core.files import FileName, Manifest, Record, Version, VersionKind
from dynafs.core.files.version import etag_of
from dynafs.core.ring import file_hash
from dynafs.core.wire.records import encode_record
from dynafs.core.wire.segments import chunk_id_of
from dynafs.local.storage import LocalStore, open_store_in
from tests.support.processes import ProcessCluster
from tools.bench.job_runs import NodeJob, send, statuses
from tools.bench.machine import cpu_s, heading, peak_resident_bytes, resident_bytes
from tools.bench.scale.fill import directory_in, table_bytes
from tools.bench.scale.rows import path_of
from tools.checkout import ROOT, checked_out

BUCKET, FILE_CHUNKS = "chunks", 10
#: Large enough that compaction does not take a segment of live chunks for one of headers.
CHUNK_SIZE_BYTES = 256
FILL_FILES, DELETERS, IDLE_RUNS = 100, 32, 3
#: Age of the references: a walk renews them, as it does every six hours.
AGE_MS = 7 * 3_600_000
HEALING: dict[str, object] = {
    "collection_interval_s": 0.5,
    "collection_grace_s": 2.0,
    "anti_entropy_after_return_s": 3600.0,
}
MIB = 1 << 20

Figures = dict[str, float]


def file_writes(
    store: LocalStore,
    number: int,
    since_ms: int,
    chunks: int = FILE_CHUNKS,
    is_owned: Callable[[bytes], bool] = lambda _: True,
) -> Iterator["asyncio.Future[None]"]:
    """Store a node's part of a file. is_owned: takes a chunk id or the hash of a key."""
    key, upload_id = FileName(BUCKET, path_of(number)).key, chunk_id_of(b"%d" % number)[:16]
    bodies = [blake3(b"%d.%d" % (number, part)).digest(CHUNK_SIZE_BYTES) for part in range(chunks)]
    ids = [chunk_id_of(body) for body in bodies]
    for chunk_id, body in zip(ids, bodies, strict=True):
        if is_owned(chunk_id):
            yield store.put_chunk(chunk_id, upload_id, key, body, is_verified=True)
    if not is_owned(file_hash(key)):
        return
    version = Version(
        Stamp(hybrid_time(since_ms), "fill-00000000"),
        VersionKind.FILE,
        upload_id,
        chunks * CHUNK_SIZE_BYTES,
        "text/plain",
        etag_of(ids),
        {},
        manifest=Manifest(CHUNK_SIZE_BYTES, b"".join(ids)),
    )
    yield store.put_record(key, encode_record(Record.of({}, [version])))


async def fill(folder: Path, files: int) -> None:
    """Store files in a stopped node."""
    since_ms = int(1000 * time.time()) - AGE_MS
    store = open_store_in(directory_in(folder), StorageSettings(), lambda: since_ms)
    try:
        for first in range(0, files, FILL_FILES):
            numbers = range(first, min(first + FILL_FILES, files))
            await asyncio.gather(*(write for number in numbers for write in file_writes(store, number, since_ms)))
    finally:
        await store.close()


async def _delete(url: str, numbers: range) -> None:
    async def delete(some: range) -> None:
        for number in some:
            await client.delete(BUCKET, path_of(number))

    async with DynafsClient(url) as client:
        await asyncio.gather(*(delete(numbers[first::DELETERS]) for first in range(DELETERS)))


def _idle(collection: NodeJob, compaction: NodeJob, limit_s: float) -> Figures:
    costs = {
        "first collection": collection.measure("resume", lambda cost: cost.runs > 0, limit_s),
        "idle collection": collection.measure("resume", lambda cost: cost.runs >= IDLE_RUNS, limit_s),
        "first compaction": compaction.measure("start", lambda cost: cost.runs > 0, limit_s),
        "idle compaction": compaction.measure("start", lambda cost: cost.runs > 0, limit_s),
    }
    figures = Figures()
    for name, cost in costs.items():
        if not cost.runs:
            sys.exit(f"the {name} takes more than {limit_s:g} s; raise --limit")
        figures |= {f"{name}: CPU s": cost.cpu_s / cost.runs, f"{name}: MiB read": cost.read_mib / cost.runs}
        if name.endswith("collection"):
            figures[f"{name}: rows"] = cost.items / cost.runs
    return figures


async def _freed(url: str, pid: int, numbers: range, limit_s: float) -> Figures:
    chunks, spent_s = len(numbers) * FILE_CHUNKS, cpu_s([pid])
    await _delete(url, numbers)
    deleted_s = cpu_s([pid]) - spent_s
    cost = NodeJob(url, "collection", [pid]).measure("resume", lambda cost: cost.mended >= chunks, limit_s)
    figures = {"deletes CPU s": deleted_s, "freed": cost.mended, "freeing s": cost.took_s, "freeing CPU s": cost.cpu_s}
    return {f"{chunks} dead chunks: {measure}": figure for measure, figure in figures.items()}


async def measure(cluster: ProcessCluster, source: Path, files: int, shares: list[float], limit_s: float) -> Figures:
    """Start the filled node with the code of a checkout, and return its figures."""
    began_s, url = time.monotonic(), cluster.url("n1")
    await cluster.start(source=source)
    figures, pid = {"start s": time.monotonic() - began_s}, cluster.processes["n1"].pid
    jobs = {one.name: NodeJob(url, one.name, [pid]) for one in statuses(url)}
    for job in jobs.values():
        job.order("pause")
    figures["index MiB"] = table_bytes(cluster.data("n1")) / MIB
    figures |= _idle(jobs["collection"], jobs["compaction"], limit_s)
    figures["idle RSS MiB"], first = resident_bytes(pid) / MIB, 0
    for share in shares:
        numbers = range(first, first := first + max(round(share * files), 1))
        figures |= await _freed(url, pid, numbers, limit_s)
    figures |= jobs["walk"].run_once(files, limit_s / 10)
    figures["peak RSS MiB"] = peak_resident_bytes(pid) / MIB
    await cluster.stop()
    return figures


async def measure_all(work: Path, chosen: argparse.Namespace) -> dict[str, Figures]:
    """Return {revision: figures}. The older revision creates the data directory, and each gets a copy of it."""
    sources = {chosen.against: checked_out(chosen.against, work / "source")} if chosen.against else {}
    sources["this checkout"], found = ROOT, dict[str, Figures]()
    cluster, files = ProcessCluster(work / "cluster", 1, healing=HEALING), chosen.chunks // FILE_CHUNKS
    try:
        await cluster.start(source=next(iter(sources.values())))
        send(f"{cluster.url('n1')}/v1/buckets/{BUCKET}", "PUT")
        await cluster.stop()
        began_s, spent_s = time.monotonic(), time.process_time()
        await fill(cluster.data("n1"), files)
        took_s, spent_s = time.monotonic() - began_s, time.process_time() - spent_s
        print(f"{files * FILE_CHUNKS} chunks: filled in {took_s:.0f} s, {spent_s:.1f} s of CPU", file=sys.stderr)
        if chosen.against:
            shutil.copytree(cluster.data("n1"), work / "filled")
        for name, source in sources.items():
            if found:
                shutil.rmtree(cluster.data("n1"))
                (work / "filled").rename(cluster.data("n1"))
            found[name] = await measure(cluster, source, files, chosen.shares, chosen.limit)
            print(name, json.dumps(found[name]), file=sys.stderr)
    finally:
        await cluster.stop()
    return found


def _shares(text: str) -> list[float]:
    shares = [float(share) for share in text.split(",")]
    if min(shares) <= 0 or sum(shares) > 1:
        raise argparse.ArgumentTypeError("use shares above 0 that add up to at most 1, for example 0.001,0.15")
    return shares


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--chunks", type=int, default=1_000_000)
    parser.add_argument("--shares", type=_shares, default=[0.001, 0.15], help="of the files, deleted one after another")
    parser.add_argument("--against", metavar="REV", help="also measure this earlier commit")
    parser.add_argument("--limit", type=float, default=120.0, help="seconds for each step; a tenth for the walk")
    parser.add_argument("--data", type=Path, default=ROOT / ".dynafs", help="folder for temporary data")
    chosen = parser.parse_args()
    if chosen.chunks < 100 * FILE_CHUNKS:
        parser.error(f"--chunks must be at least {100 * FILE_CHUNKS}")
    chosen.data.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=chosen.data) as name:
        found = asyncio.run(measure_all(Path(name), chosen))
    print(f"{heading()}; {chosen.chunks} chunks\n\n| measure | {' | '.join(found)} |\n| --- |{' ---: |' * len(found)}")
    for row in next(iter(found.values())):
        print(f"| {row} | {' | '.join(f'{figures[row]:.2f}' for figures in found.values())} |")


if __name__ == "__main__":
    main()
