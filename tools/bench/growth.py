#!/usr/bin/env python3
"""The cost of a small PUT in clusters of different sizes, by a default client and by one that uses only its URL.

    tools/dev bench growth [--nodes 3,6,12] [--rounds 2] [--seconds 4] [--connections-per-node 6] [--against REV]

The load comes from the Python client in two processes, with the same number of connections per node. Only the
processor time of the nodes counts. `no replica` is the share of PUTs that arrived at a node without a replica of their
file. `idle` is the processor time without any load. All clusters run at the same time and take turns, so that ratios
compare figures measured side by side. The nodes of another commit get their load from that commit's client.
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
from tools.checkout import ROOT, checked_out, git

LOAD = Path(__file__).resolve().parent / "client_load.py"
PROCESSES = 2
THROUGH = ("url", "default")
IDLE_S = 3.0


class Setup(NamedTuple):
    """One cluster: the name of its code, and its number of nodes."""

    code: str
    size: int


class Figures(NamedTuple):
    """One run."""

    rate: float
    cpu_ms: float
    no_replica: float
    failed: float


def main() -> None:
    """Measure and print a table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", default="3,6,12", help="sizes of the clusters; ratios are to the first one")
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--seconds", type=float, default=4)
    parser.add_argument("--connections-per-node", type=int, default=6)
    parser.add_argument("--against", metavar="REV", help="also measure this commit")
    chosen = parser.parse_args()
    if chosen.against and not git("rev-parse", "--verify", f"{chosen.against}^{{commit}}"):
        parser.error(f"--against: this repository has no commit {chosen.against}")
    sizes = [int(text) for text in chosen.nodes.split(",")]
    if not is_optimised_build():
        print(SLOW_PYTHON, file=sys.stderr)
    folder = ROOT / ".dynafs"
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder) as work:
        asyncio.run(_compare(Path(work), sizes, chosen))


async def _compare(work: Path, sizes: list[int], chosen: argparse.Namespace) -> None:
    sources = {chosen.against: checked_out(chosen.against, work / "source")} if chosen.against else {}
    sources["this checkout"] = ROOT
    clusters = {
        Setup(code, size): DynafsStore("dynafs", work / f"nodes-{size}-{number}", source, nodes=size)
        for size in sizes
        for number, (code, source) in enumerate(sources.items())
    }
    async with AsyncExitStack() as stack:
        for cluster in clusters.values():
            await stack.enter_async_context(running(cluster))
        idle = {setup: _idle_ms_per_s(cluster) for setup, cluster in clusters.items()}
        found = _measure(clusters, chosen)
    print(heading())
    print(_table(found, idle))


def _idle_ms_per_s(cluster: DynafsStore) -> float:
    pids = cluster.pids()
    before_s = cpu_s(pids)
    time.sleep(IDLE_S)
    return 1000 * (cpu_s(pids) - before_s) / IDLE_S


def _measure(clusters: dict[Setup, DynafsStore], chosen: argparse.Namespace) -> dict[tuple[Setup, str], list[Figures]]:
    """Return the figures of every round. Every second round has the opposite order."""
    cases = [(setup, through) for setup in clusters for through in THROUGH]
    found: dict[tuple[Setup, str], list[Figures]] = {case: [] for case in cases}
    for number in range(chosen.rounds):
        for setup, through in cases[:: -1 if number % 2 else 1]:
            connections = setup.size * chosen.connections_per_node
            one = _run(clusters[setup], through, connections, chosen.seconds, f"{os.getpid()}-{number}-{through}")
            found[setup, through].append(one)
            print(
                f"round {number + 1} {setup.code:<13} {setup.size:>3} nodes {through:<10} "
                f"{one.rate:>8.1f} /s {one.cpu_ms:>7.3f} ms CPU, "
                f"{100 * one.no_replica:.0f} % without a replica, {one.failed:.0f} failed",
                file=sys.stderr,
            )
    return found


def _run(cluster: DynafsStore, through: str, connections: int, seconds: float, seed: str) -> Figures:
    pids = cluster.pids()
    env = {**os.environ, "PYTHONPATH": str(cluster.source)}
    loads = []
    for i in range(PROCESSES):
        own = connections // PROCESSES + (i < connections % PROCESSES)
        urls = cluster.native_urls[i:] + cluster.native_urls[:i]
        command = [sys.executable, LOAD, through, str(own), str(seconds), f"{seed}-{i}", *urls]
        loads.append(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=env))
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
        sum(one["no_replica"] for one in counts) / done,
        sum(one["failed"] for one in counts),
    )


def _table(found: dict[tuple[Setup, str], list[Figures]], idle: dict[Setup, float]) -> str:
    """Return a Markdown table. The ratio to the first cluster is the median of the ratios within the rounds."""
    base = next(iter(idle))
    lines = [
        "| code | nodes | client | rate | CPU ms/PUT | ratio | no replica | idle ms/s | failed |",
        "| --- | ---: | --- | ---: | ---: | ---: | ---: | ---: | ---: |",
    ]
    for (setup, through), rounds in found.items():
        rate, cpu_ms, no_replica, _ = (statistics.median(one) for one in zip(*rounds, strict=True))
        pairs = zip(rounds, found[base, through], strict=True)
        ratio = statistics.median(one.cpu_ms / first.cpu_ms for one, first in pairs)
        failed = sum(one.failed for one in rounds)
        lines.append(
            f"| {setup.code} | {setup.size} | {through} | {rate:.0f} /s | {cpu_ms:.3f} | {ratio:.2f} "
            f"| {100 * no_replica:.0f} % | {idle[setup]:.0f} | {failed:.0f} |"
        )
    return "\n".join(lines)


if __name__ == "__main__":
    main()
