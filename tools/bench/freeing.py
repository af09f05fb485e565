#!/usr/bin/env python3
"""What it costs a node to free a few files, in clusters of different sizes with as many files per node.

    tools/dev bench free [--nodes 3,12] [--files 10000] [--against REV]

Stopped nodes are filled through their stores, with files of one tiny chunk. Only collection runs, on each node's own
timer. A figure is the mean processor time of a node from the deletes until the last chunk is gone. "Net" subtracts what
the idle node uses in as much time, mostly for gossip. The first scan after a start also checks all references.
"""

import argparse
import asyncio
import re
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from multiprocessing import get_context
from pathlib import Path

from dynafs.config import StorageSettings
from dynafs.config.loading import load_settings
from dynafs.core.ring.transition import RingState
from dynafs.core.ring.view import RingView
from dynafs.local.observe.events import configure_logs
from dynafs.local.storage import open_store_in
from dynafs.node import ring_of
from tests.support.processes import ProcessCluster
from tools.bench.collection import AGE_MS, BUCKET, Figures, file_writes
from tools.bench.job_runs import NodeJob, Status, send, statuses
from tools.bench.machine import cpu_s, heading
from tools.bench.scale.fill import directory_in
from tools.bench.scale.rows import path_of
from tools.checkout import ROOT, checked_out

COPIES, FILL_FILES = 3, 4000
#: Files per measurement: enough that every one of twelve nodes has a chunk to free.
DELETED = 20
GRACE_S, IDLE_S, POLL_S = 8.0, 3.0, 1.0
HEALING: dict[str, object] = {
    "collection_interval_s": GRACE_S / 6,
    "collection_grace_s": GRACE_S,
    "anti_entropy_after_return_s": 3600.0,
}
SCANS = "first", "later"


def _fill(config: Path, folder: Path, files: int, since_ms: int) -> None:
    """Store a node's share of the files."""
    configure_logs("warning", "json")
    settings = load_settings(config, {})
    view, me = RingView(RingState.first(ring_of(settings))), settings.node.name

    async def write() -> None:
        store = open_store_in(directory_in(folder), StorageSettings(), lambda: since_ms)
        try:
            for first in range(0, files, FILL_FILES):
                numbers = range(first, min(first + FILL_FILES, files))
                writes = (file_writes(store, one, since_ms, 1, lambda at: me in view.owners(at)) for one in numbers)
                await asyncio.gather(*(one for some in writes for one in some))
        finally:
            await store.close()

    asyncio.run(write())


def _watch(cluster: ProcessCluster, is_done: Callable[[list[Status]], bool], limit_s: float) -> tuple[float, float]:
    """Return the seconds until the collectors are done, and a node's processor time in them."""
    pids = [process.pid for process in cluster.processes.values()]
    began_s, spent_s = time.monotonic(), cpu_s(pids)
    while True:
        time.sleep(POLL_S)
        if is_done([NodeJob(cluster.url(name), "collection", []).status() for name in cluster.names]):
            return time.monotonic() - began_s, (cpu_s(pids) - spent_s) / len(pids)
        if time.monotonic() - began_s > limit_s:
            sys.exit(f"collection takes more than {limit_s:g} s; raise --limit")


def _free(cluster: ProcessCluster, numbers: range, limit_s: float) -> tuple[float, float]:
    before = sum(NodeJob(cluster.url(name), "collection", []).status().mended for name in cluster.names)
    urls = [f"{cluster.url('n1')}/v1/files/{BUCKET}/{path_of(number)}?w={COPIES}" for number in numbers]
    # At once: with so short a grace, deletes that are a second apart belong to different scans.
    with ThreadPoolExecutor(len(urls)) as pool:
        list(pool.map(lambda url: send(url, "DELETE"), urls))
    return _watch(cluster, lambda jobs: sum(one.mended for one in jobs) >= before + COPIES * len(numbers), limit_s)


def _records_read(cluster: ProcessCluster) -> float:
    """Return the mean of the records that nodes have read in shared scans; 0 for revisions without those."""
    text = b"".join(send(f"{cluster.url(name)}/metrics") for name in cluster.names)
    return sum(map(float, re.findall(rb"\ndynafs_collection_records_read_total (.+)", text))) / len(cluster.names)


def _measure(cluster: ProcessCluster, first: int, limit_s: float) -> Figures:
    """Return the figures of a cluster that has just started. first: the number of the first file that is left."""
    for url in map(cluster.url, cluster.names):
        for job in statuses(url):
            if job.name != "collection":
                NodeJob(url, job.name, []).order("pause")
    _watch(cluster, lambda jobs: all(one.runs for one in jobs), limit_s)
    starts = {scan: first + number * DELETED for number, scan in enumerate(SCANS)}
    costs = {scan: _free(cluster, range(start, start + DELETED), limit_s) for scan, start in starts.items()}
    until_s = time.monotonic() + IDLE_S
    idle_s, idle_cpu_s = _watch(cluster, lambda _: time.monotonic() >= until_s, limit_s)
    figures = Figures()
    for scan, (took_s, spent_s) in costs.items():
        figures[f"{scan} scan"] = 1000 * spent_s
        figures[f"{scan} scan, net"] = 1000 * (spent_s - took_s * idle_cpu_s / idle_s)
    return figures


async def measure_size(work: Path, nodes: int, sources: dict[str, Path], files: int, limit_s: float) -> Figures:
    """Return the figures of all revisions. They take over the same data directories, the oldest first."""
    cluster, found = ProcessCluster(work / f"cluster{nodes}", nodes, healing=HEALING), Figures()
    # Earlier revisions cannot be forked, and all must start alike.
    cluster.is_forked = False
    try:
        await cluster.start(source=next(iter(sources.values())))
        send(f"{cluster.url('n1')}/v1/buckets/{BUCKET}", "PUT")
        await cluster.stop()
        total, since_ms = files * nodes // COPIES, int(1000 * time.time()) - AGE_MS
        with ProcessPoolExecutor(mp_context=get_context("spawn")) as pool:
            fills = [pool.submit(_fill, cluster.configs[n], cluster.data(n), total, since_ms) for n in cluster.names]
            for one in fills:
                one.result()
        for number, (name, source) in enumerate(sources.items()):
            await cluster.start(source=source)
            figures = _measure(cluster, number * len(SCANS) * DELETED, limit_s)
            print(f"{nodes} nodes, {name}:", {row: round(ms) for row, ms in figures.items()}, file=sys.stderr)
            if passes := _records_read(cluster) / files / len(SCANS):
                print(f"  {passes:.2f} passes over a node's records per scan", file=sys.stderr)
            found |= {f"{name}: {row}": ms for row, ms in figures.items()}
            await cluster.stop()
    finally:
        await cluster.stop()
    return found


def _sizes(text: str) -> list[int]:
    if not all(size.isdecimal() and int(size) >= COPIES for size in text.split(",")):
        raise argparse.ArgumentTypeError(f"use numbers of nodes from {COPIES} up, for example 3,12")
    return sorted({int(size) for size in text.split(",")})


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=_sizes, default=[3, 12], help="sizes of the clusters")
    parser.add_argument("--files", type=int, default=10_000, help="of which each node has a copy")
    parser.add_argument("--against", metavar="REV", help="also measure this earlier commit")
    parser.add_argument("--limit", type=float, default=300.0, help="seconds for each step")
    parser.add_argument("--data", type=Path, default=ROOT / ".dynafs", help="folder for temporary data")
    chosen = parser.parse_args()
    if chosen.files < 2 * len(SCANS) * DELETED:
        parser.error(f"--files must be at least {2 * len(SCANS) * DELETED}")
    chosen.data.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=chosen.data) as name:
        work = Path(name)
        sources = {chosen.against: checked_out(chosen.against, work / "source")} if chosen.against else {}
        sources["this checkout"] = ROOT
        found = [asyncio.run(measure_size(work, size, sources, chosen.files, chosen.limit)) for size in chosen.nodes]
    print(f"{heading()}; {chosen.files} files per node, {DELETED} freed\n")
    print(f"| CPU ms of a node | {' | '.join(f'{size} nodes' for size in chosen.nodes)} | largest / smallest |")
    print(f"| --- |{' ---: |' * (len(found) + 1)}")
    for row, least_ms in found[0].items():
        ratio = f"{found[-1][row] / least_ms:.2f}" if least_ms > 0 else ""
        print(f"| {row} | {' | '.join(f'{figures[row]:.0f}' for figures in found)} | {ratio} |")


if __name__ == "__main__":
    main()
