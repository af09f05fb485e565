#!/usr/bin/env python3
"""The cost of a small PUT in clusters of different sizes, through any node and through owners of the file.

    tools/dev bench growth [--nodes 3,6,12] [--rounds 2] [--seconds 4] [--connections-per-node 6]

The load comes from the Python client in two processes, with the same number of connections per node. Only the
processor time of the nodes counts. In a cluster with more nodes than copies, a node that is no owner of a file forwards
its PUT to an owner; `forwarded` is the share of those. `idle` is the processor time without any load. All clusters run
at the same time and take turns, so that ratios compare figures measured side by side.
"""

import argparse
import asyncio
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import AsyncExitStack
from pathlib import Path
from typing import NamedTuple

from tools.bench.machine import SLOW_PYTHON, cpu_s, heading, is_optimised_build
from tools.bench.peers.stores import DynafsStore, running

ROOT = Path(__file__).resolve().parents[2]
LOAD = Path(__file__).resolve().parent / "client_load.py"
PROCESSES = 2
THROUGH = ("arbitrary", "owners")
IDLE_S = 3.0


class Figures(NamedTuple):
    """One run."""

    rate: float
    cpu_ms: float
    forwarded: float
    failed: float


def main() -> None:
    """Measure and print a table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", default="3,6,12", help="sizes of the clusters; ratios are to the first one")
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--seconds", type=float, default=4)
    parser.add_argument("--connections-per-node", type=int, default=6)
    chosen = parser.parse_args()
    sizes = [int(text) for text in chosen.nodes.split(",")]
    if not is_optimised_build():
        print(SLOW_PYTHON, file=sys.stderr)
    folder = ROOT / ".dynafs"
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder) as work:
        asyncio.run(_compare(Path(work), sizes, chosen))


async def _compare(work: Path, sizes: list[int], chosen: argparse.Namespace) -> None:
    clusters = {size: DynafsStore("dynafs", work / f"nodes-{size}", nodes=size) for size in sizes}
    async with AsyncExitStack() as stack:
        for cluster in clusters.values():
            await stack.enter_async_context(running(cluster))
        idle = {size: _idle_ms_per_s(cluster) for size, cluster in clusters.items()}
        found = _measure(clusters, chosen)
    print(heading())
    print(_table(found, idle))


def _idle_ms_per_s(cluster: DynafsStore) -> float:
    pids = cluster.pids()
    before_s = cpu_s(pids)
    time.sleep(IDLE_S)
    return 1000 * (cpu_s(pids) - before_s) / IDLE_S


def _measure(clusters: dict[int, DynafsStore], chosen: argparse.Namespace) -> dict[tuple[int, str], list[Figures]]:
    """Return the figures of every round. Every second round has the opposite order."""
    cases = [(size, through) for size in clusters for through in THROUGH]
    found: dict[tuple[int, str], list[Figures]] = {case: [] for case in cases}
    for number in range(chosen.rounds):
        for size, through in cases[:: -1 if number % 2 else 1]:
            connections = size * chosen.connections_per_node
            one = _run(clusters[size], through, connections, chosen.seconds, f"{os.getpid()}-{number}-{through}")
            found[size, through].append(one)
            print(
                f"round {number + 1} {size:>3} nodes {through:<10} {one.rate:>8.1f} /s {one.cpu_ms:>7.3f} ms CPU, "
                f"{100 * one.forwarded:.0f} % forwarded, {one.failed:.0f} failed",
                file=sys.stderr,
            )
    return found


def _run(cluster: DynafsStore, through: str, connections: int, seconds: float, seed: str) -> Figures:
    pids = cluster.pids()
    loads = []
    for i in range(PROCESSES):
        own = connections // PROCESSES + (i < connections % PROCESSES)
        urls = cluster.native_urls[i:] + cluster.native_urls[:i]
        command = [sys.executable, LOAD, through, str(own), str(seconds), f"{seed}-{i}", *urls]
        loads.append(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
    for load in loads:
        if load.stdout.readline() != "ready\n":
            sys.exit("the load did not start")
    before_s = cpu_s(pids)
    for load in loads:
        load.stdin.write("\n")
        load.stdin.flush()
    counts = [json.loads(load.stdout.readline()) for load in loads]
    spent_s = cpu_s(pids) - before_s
    for load in loads:
        load.communicate()
    done = max(sum(one["done"] for one in counts), 1)
    return Figures(
        done / max(one["took_s"] for one in counts),
        1000 * spent_s / done,
        sum(one["forwarded"] for one in counts) / done,
        sum(one["failed"] for one in counts),
    )


def _table(found: dict[tuple[int, str], list[Figures]], idle: dict[int, float]) -> str:
    """Return a Markdown table. The ratio to the smallest cluster is the median of the ratios within the rounds."""
    base = next(iter(idle))
    lines = [
        "| nodes | through | rate | CPU ms/PUT | ratio | forwarded | idle ms/s | failed |",
        "| ---: | --- | ---: | ---: | ---: | ---: | ---: | ---: |",
    ]
    for (size, through), rounds in found.items():
        rate, cpu_ms, forwarded, _ = (statistics.median(one) for one in zip(*rounds, strict=True))
        pairs = zip(rounds, found[base, through], strict=True)
        ratio = statistics.median(one.cpu_ms / first.cpu_ms for one, first in pairs)
        failed = sum(one.failed for one in rounds)
        lines.append(
            f"| {size} | {through} | {rate:.0f} /s | {cpu_ms:.3f} | {ratio:.2f} | {100 * forwarded:.0f} % "
            f"| {idle[size]:.0f} | {failed:.0f} |"
        )
    return "\n".join(lines)


if __name__ == "__main__":
    main()
