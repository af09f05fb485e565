#!/usr/bin/env python3
"""The throughput of an overloaded cluster: goodput, and the share of hedged reads.

    tools/dev bench overload [--cases get_4k,put_4k] [--nodes 3] [--rounds 3] [--seconds 5]

The load is closed: every connection has one request at a time. The number of connections is raised until the rate stops
rising; then four times as many connections send requests. Exits with 1 if goodput falls more than 15 % below the peak,
more than 5 % of the requests were hedged, or a request failed.
"""

import argparse
import asyncio
import math
import re
import statistics
import sys
import tempfile
import time
import urllib.request
from pathlib import Path
from typing import NamedTuple

from tests.support.tls_switch import TLS, TLS_HELP
from tools.bench.machine import SLOW_PYTHON, heading, is_optimised_build, touch_memory
from tools.bench.peers.load import Load
from tools.bench.peers.options import Options
from tools.bench.peers.request_cases import LOADS, Client, measure_load
from tools.bench.peers.stores import NativeStore, running

ROOT = Path(__file__).resolve().parents[2]
#: To each node.
CONNECTIONS = (5, 10, 20, 40)
OVERLOAD = 4
GOODPUT_MIN, HEDGED_MAX = 0.85, 0.05
#: The time allowed for each connection to open with TLS. Goodput leaves it out, or it would fall with their number.
HANDSHAKE_S = 0.01
HEDGES = 'dynafs_hedges_total{outcome="sent"}'
SERVED = r'dynafs_http_requests_total{method="\w+",status="2\d\d"}'


class Figures(NamedTuple):
    """One run. goodput: successful requests per second. hedged: reads sent to another owner, per request."""

    connections: int
    goodput: float
    p99_ms: float
    cpu_ms: float
    hedged: float
    failed: int


def main() -> int:
    """Measure and print a table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cases", default="get_4k,put_4k", help=f"of {', '.join(LOADS)}")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=5)
    parser.add_argument("--tls", action="store_true", help=TLS_HELP)
    chosen = parser.parse_args()
    TLS.set(is_on=chosen.tls)
    cases = chosen.cases.split(",")
    if unknown := set(cases) - set(LOADS):
        parser.error(f"--cases: {', '.join(sorted(unknown))} unknown; choose from {', '.join(LOADS)}")
    if not is_optimised_build():
        print(SLOW_PYTHON, file=sys.stderr)
    folder = ROOT / ".dynafs"
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder) as name:
        found = asyncio.run(_measure(NativeStore("dynafs", Path(name) / "nodes", nodes=chosen.nodes), cases, chosen))
    print(heading())
    print(_table(found))
    return _judge(found)


async def _measure(store: NativeStore, cases: list[str], chosen: argparse.Namespace) -> dict[str, list[Figures]]:
    """Return for each case the medians at each number of connections, the overload last."""
    found = {}
    async with running(store):
        touch_memory(1 << 30)
        client = Client(store, Options())
        for case in cases:
            rows = {count: await _medians(store, client, LOADS[case], count, chosen) for count in CONNECTIONS}
            _, peak = max((one.goodput, count) for count, one in rows.items())
            found[case] = [*rows.values(), await _medians(store, client, LOADS[case], OVERLOAD * peak, chosen)]
    return found


async def _medians(
    store: NativeStore, client: Client, load: Load, connections: int, chosen: argparse.Namespace
) -> Figures:
    runs = []
    for _ in range(chosen.rounds):
        urls = await client.prepare(load, chosen.seconds)
        runs.append(await _run(store, load._replace(connections=connections), chosen.seconds, urls))
    medians = [statistics.median(one) for one in zip(*runs, strict=True)]
    found = Figures(runs[0].connections, *medians[1:5], failed=sum(one.failed for one in runs))
    print(f"{load.method} {found.connections:>4} connections {found.goodput:>8.1f} /s", file=sys.stderr)
    return found


async def _run(store: NativeStore, load: Load, seconds: int, urls: list[list[str]]) -> Figures:
    connections = load.connections * len(urls)
    opening_s = math.ceil(connections * HANDSHAKE_S) if TLS.context else 0
    seconds += opening_s
    hedges, served = _total(store, HEDGES), _total(store, SERVED)
    turn, (early, early_s) = await asyncio.gather(
        measure_load(store, seconds, load, urls), _served_within(store, opening_s, served)
    )
    if early_s >= seconds:
        sys.exit(f"{connections} connections were still opening after {seconds} s; raise --seconds")
    requests = turn["rate"] * seconds
    hedged = (_total(store, HEDGES) - hedges) / max(requests + turn["failed"], 1)
    goodput = max(requests - early, 0) / (seconds - early_s)
    return Figures(connections, goodput, turn["p99_ms"], turn["cpu_ms"], hedged, int(turn["failed"]))


async def _served_within(store: NativeStore, seconds: int, before: float) -> tuple[float, float]:
    """Wait; return the number of requests that were served meanwhile, and the time until they were counted."""
    if not seconds:
        return 0, 0
    began_s = time.monotonic()
    await asyncio.sleep(seconds)

    def count(url: str) -> tuple[float, float]:
        return _counted(url, SERVED), time.monotonic() - began_s

    found = await asyncio.gather(*(asyncio.to_thread(count, url) for url in store.native_urls))
    return sum(served for served, _ in found) - before, statistics.mean(after_s for _, after_s in found)


def _total(store: NativeStore, series: str) -> float:
    return sum(_counted(url, series) for url in store.native_urls)


def _counted(url: str, series: str) -> float:
    """Return the sum of a node's series that match a pattern."""
    with urllib.request.urlopen(f"{url}/metrics", timeout=60, context=TLS.context) as answer:
        return sum(map(float, re.findall(rf"^{series} (\S+)", answer.read().decode(), re.MULTILINE)))


def _table(found: dict[str, list[Figures]]) -> str:
    lines = [
        "| case | connections | goodput /s | of peak | p99 ms | CPU ms/request | hedged | failed |",
        "| --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: |",
    ]
    for case, rows in found.items():
        peak = max(one.goodput for one in rows)
        lines += [
            f"| {case} | {one.connections} | {one.goodput:.0f} | {one.goodput / peak:.2f} | {one.p99_ms:.1f} "
            f"| {one.cpu_ms:.3f} | {100 * one.hedged:.2f} % | {one.failed} |"
            for one in rows
        ]
    return "\n".join(lines)


def _judge(found: dict[str, list[Figures]]) -> int:
    """Return the exit code: 1 if the overloaded cluster serves too little, hedges too much, or has failed requests."""
    bad = []
    for case, rows in found.items():
        last, peak = rows[-1], max(one.goodput for one in rows)
        if last.goodput < GOODPUT_MIN * peak:
            bad.append(f"{case} falls to {last.goodput / peak:.2f} of its peak")
        if last.hedged > HEDGED_MAX:
            bad.append(f"{case} hedges {100 * last.hedged:.1f} % of its requests")
        if failed := sum(one.failed for one in rows):
            bad.append(f"{case}: {failed} failed")
    print("; ".join(bad) if bad else f"goodput stays above {GOODPUT_MIN:g} of its peak")
    return 1 if bad else 0


if __name__ == "__main__":
    sys.exit(main())
