"""The cost of many keys: one local cluster is filled to several sizes, and measured at each of them.

    tools/dev bench scale 10000,100000 [--file-bytes 64] [--seconds 4] [--json FILE] [--write FILE]

At each size the cluster is stopped, filled (`scale_fill`) and started. Then the three gateways list one bucket each at
the same time. Single pages follow, then each job once on the first node, then PUTs of 4 KiB. Figures of jobs, starts
and stops are single runs: compare sizes far apart, and processor time rather than duration. A job that takes longer
than JOB_S_MAX is paused, and its figures are extrapolated from the share of the keys that it has done. Needs wrk.
Exits with 1 if a PUT failed.
"""

import argparse
import asyncio
import json
import shutil
import statistics
import sys
import tempfile
import time
import urllib.parse
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

from tools.bench.job_runs import NodeJob, send
from tools.bench.machine import SLOW_PYTHON, cpu_s, description, is_optimised_build, peak_resident_bytes, resident_bytes
from tools.bench.peers.options import Options
from tools.bench.peers.request_cases import Client
from tools.bench.peers.stores import NativeStore, running
from tools.bench.scale_fill import PREFIXES, fill, table_bytes
from tools.checkout import ROOT

NODES = ("n1", "n2", "n3")
#: One bucket for each gateway.
BUCKETS = ("scale-0", "scale-1", "scale-2")
PAGE_ROWS = 1000
#: Requests per single page.
PAGE_ROUNDS = 100
JOB_S_MAX = 30.0
#: Figures whose growth from the first size to the last is reported per million keys.
GROWING = ("disk MiB", "peak RSS MiB", "start s", "list s", "census s", "census CPU s", "walk s", "walk CPU s")

#: {measure: figure}
Figures = dict[str, float]


class _Page(NamedTuple):
    """The parts of a page that are read without parsing all of it."""

    rows: int
    cursor: str | None


def main() -> int:
    """Measure and print a table; return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("sizes", type=_sizes, metavar="KEYS,...", help="ascending numbers of keys to measure at")
    parser.add_argument("--file-bytes", type=int, default=64, help="contents of each file")
    parser.add_argument("--seconds", type=int, default=4, help="length of the PUTs")
    parser.add_argument("--data", type=Path, default=ROOT / ".dynafs", help="folder for the cluster's data")
    parser.add_argument("--json", type=Path, help="write the figures here")
    parser.add_argument("--write", type=Path, help="write the table here, as Markdown")
    arguments = parser.parse_args()
    if shutil.which("wrk") is None:
        parser.error("wrk is missing; on Debian: apt-get install wrk")
    if not is_optimised_build():
        print(SLOW_PYTHON, file=sys.stderr)
    arguments.data.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=arguments.data) as work:
        found = asyncio.run(_measure(Path(work), arguments))
    print(report := scale_table(found))
    if arguments.json:
        arguments.json.write_text(json.dumps({"machine": description(), "scale": found}, indent=2) + "\n")
    if arguments.write:
        arguments.write.write_text(report + "\n")
    return int(any(figures["PUT failed"] for figures in found.values()))


def _sizes(text: str) -> list[int]:
    sizes = [int(size) for size in text.split(",")]
    if sizes != sorted(set(sizes)) or sizes[0] < 1:
        raise argparse.ArgumentTypeError("use ascending numbers of keys, for example 10000,100000,1000000")
    return sizes


async def _measure(work: Path, arguments: argparse.Namespace) -> dict[int, Figures]:
    """Return the figures of every size."""
    found: dict[int, Figures] = {}
    async with running(NativeStore("dynafs", work / "scale")) as store:
        for bucket in BUCKETS:
            send(store.url("PUT", "", bucket=bucket), "PUT")
        await store.stop()
        folders, put_bytes = [store.folder / node for node in NODES], 0
        for before, size in pairwise([0, *arguments.sizes]):
            began_s = time.monotonic()
            fill(folders, list(BUCKETS), before, size, arguments.file_bytes)
            print(f"{size} keys: filled in {time.monotonic() - began_s:.0f} s", file=sys.stderr)
            found[size] = await _measured(store, size, arguments.seconds)
            # Without the files that the PUTs at smaller sizes have left.
            with_puts_bytes = int(found[size]["disk MiB"] * 2**20)
            found[size]["disk MiB"] -= put_bytes / 2**20
            put_bytes += table_bytes(folders[0]) - with_puts_bytes
            print(json.dumps(found[size]), file=sys.stderr)
    return found


async def _measured(store: NativeStore, size: int, seconds: int) -> Figures:
    """Start the stopped cluster, measure it, and stop it."""
    began_s = time.monotonic()
    await store.cluster.start()
    figures, pids, urls = {"start s": time.monotonic() - began_s}, store.pids(), store.native_urls
    for url in urls:
        # A walk that is due begins a few seconds after the start.
        NodeJob(url, "walk", pids).order("pause")
    figures["RSS at start MiB"] = max(resident_bytes(pid) for pid in pids) / 2**20
    figures |= _listing(urls, pids, size)
    for job in ("census", "anti-entropy", "walk"):
        figures |= NodeJob(urls[0], job, pids).run_once(size, JOB_S_MAX)
    figures["disk MiB"] = table_bytes(store.folder / NODES[0]) / 2**20
    put = await Client(store, Options(seconds=seconds)).turn("put_4k")
    figures |= {"PUT/s": put["rate"], "PUT CPU ms": put["cpu_ms"], "PUT p99 ms": put["p99_ms"]}
    figures["PUT failed"] = put["failed"]
    figures["RSS MiB"] = max(resident_bytes(pid) for pid in pids) / 2**20
    figures["peak RSS MiB"] = max(peak_resident_bytes(pid) for pid in pids) / 2**20
    began_s = time.monotonic()
    await store.stop()
    return figures | {"stop s": time.monotonic() - began_s}


def _listing(urls: list[str], pids: list[int], size: int) -> Figures:
    """List everything, one bucket per gateway; then single pages, one at a time."""
    before_s, began_s = cpu_s(pids), time.monotonic()
    with ThreadPoolExecutor(len(BUCKETS)) as pool:
        walks = list(pool.map(_walk, urls, BUCKETS))
    took_s, spent_s = time.monotonic() - began_s, cpu_s(pids) - before_s
    if (keys := sum(rows for rows, _ in walks)) != size:
        sys.exit(f"{size} keys were written, {keys} are listed")
    figures = {"list s": took_s, "list keys/s": size / took_s, "list CPU us/key": 1e6 * spent_s / size}
    cursors = walks[0][1]
    for name, cursor in (("begin", cursors[0]), ("middle", cursors[len(cursors) // 2]), ("end", cursors[-1])):
        figures |= _page_ms(urls[0], f"page {name}", {"cursor": cursor} if cursor else {})
    figures |= _page_ms(urls[0], "prefix page", {"prefix": f"{PREFIXES // 2:02}/"})
    return figures | _page_ms(urls[0], "delimiter page", {"delimiter": "/"})


def _walk(url: str, bucket: str) -> tuple[int, list[str | None]]:
    """Return the number of keys on all pages, and the cursor of each request."""
    rows, cursors, cursor = 0, list[str | None](), None
    while not cursors or cursor is not None:
        cursors.append(cursor)
        page = _page(url, bucket, {"cursor": cursor} if cursor else {})
        rows, cursor = rows + page.rows, page.cursor
    return rows, cursors


def _page(url: str, bucket: str, query: dict[str, str]) -> _Page:
    asked = urllib.parse.urlencode({"limit": PAGE_ROWS, **query})
    body = send(f"{url}/v1/files/{bucket}?{asked}")
    cursor = json.loads(b"{" + body[body.rindex(b'"cursor"') :])["cursor"]
    return _Page(body.count(b'"path":'), cursor)


def _page_ms(url: str, name: str, query: dict[str, str]) -> Figures:
    took_ms = []
    for _ in range(PAGE_ROUNDS):
        began_s = time.perf_counter()
        _page(url, BUCKETS[0], query)
        took_ms.append(1000 * (time.perf_counter() - began_s))
    p99_ms = statistics.quantiles(took_ms, n=100, method="inclusive")[98]
    return {f"{name} p50 ms": statistics.median(took_ms), f"{name} p99 ms": p99_ms}


def scale_table(found: dict[int, Figures]) -> str:
    """Return a Markdown table with a row per measure, a column per size, and the ratio to the size before."""
    sizes = list(found)
    heads = [f"{size}" if not i else f"{size} | x" for i, size in enumerate(sizes)]
    lines = [f"| measure | {' | '.join(heads)} |", "| --- |" + " --- |" * (2 * len(sizes) - 1)]
    for measure in found[sizes[0]]:
        cells = [f"{found[sizes[0]][measure]:.2f}"]
        for before, size in pairwise(sizes):
            now, then = found[size][measure], found[before][measure]
            cells += [f"{now:.2f}", f"{now / then:.2f}" if then else ""]
        lines.append(f"| {measure} | {' | '.join(cells)} |")
    if len(sizes) > 1:
        first, last, millions = found[sizes[0]], found[sizes[-1]], (sizes[-1] - sizes[0]) / 1e6
        lines += ["", "| measure | per million keys |", "| --- | --- |"]
        lines += [f"| {measure} | {(last[measure] - first[measure]) / millions:.2f} |" for measure in GROWING]
    return "\n".join(lines)


if __name__ == "__main__":
    sys.exit(main())
