#!/usr/bin/env python3
"""A profile of a node in one case of `bench native`: the functions with the most samples, thread by thread.

    tools/dev bench profile put_4k [--seconds 5] [--nodes 3] [--node n1] [--gil] [--raw FILE]

Samples come from py-spy (PyPI, installed if it is missing; it reads the process's memory, so it may need root).
"""

import argparse
import asyncio
import subprocess
import sys
import tempfile
from collections import Counter
from itertools import zip_longest
from pathlib import Path

from tools.bench.peers.load import run_for
from tools.bench.peers.options import Options
from tools.bench.peers.request_cases import LOADS, Client
from tools.bench.peers.stores import NativeStore, running

RATE_HZ = 250
TOP = 18


def py_spy() -> Path:
    """Return the path of py-spy; install it if it is missing."""
    found = Path(sys.executable).parent / "py-spy"
    if not found.exists():
        command = [sys.executable, "-m", "pip", "install", "-q", "--disable-pip-version-check", "py-spy"]
        subprocess.run(command, check=True)
    return found


def sampled(pid: int, seconds: int, *, only_gil: bool) -> list[tuple[list[str], int]]:
    """Return the sampled stacks of a process, outermost frame first, with their counts."""
    with tempfile.NamedTemporaryFile() as out:
        command = [py_spy(), "record", "-p", str(pid), "-d", str(seconds), "-r", str(RATE_HZ), "-f", "raw", "-t"]
        subprocess.run([*command, *(["--gil"] if only_gil else []), "-o", out.name], check=True, capture_output=True)
        lines = Path(out.name).read_text().splitlines()
    return [(stack.split(";"), int(count)) for stack, _, count in (line.rpartition(" ") for line in lines)]


def show(stacks: list[tuple[list[str], int]]) -> None:
    """Print for each thread the functions that were running, and the dynafs functions on the stack."""
    threads: dict[str, list[tuple[list[str], int]]] = {}
    for (thread, *frames), count in stacks:
        threads.setdefault(thread, []).append((frames or ["?"], count))
    total = sum(count for _, count in stacks)
    for thread, seen in sorted(threads.items(), key=lambda item: -sum(count for _, count in item[1])):
        here = sum(count for _, count in seen)
        if here * 50 < total:
            continue
        innermost, on_stack = Counter[str](), Counter[str]()
        for frames, count in seen:
            innermost[_function(frames[-1])] += count
            for frame in {_function(one) for one in frames if "dynafs" in one}:
                on_stack[frame] += count
        print(f"\n{thread}: {100 * here / total:.0f} % of all samples\n{'running':<62}{'on the stack':<60}")
        rows = (innermost.most_common(TOP), on_stack.most_common(TOP))
        for (a, m), (b, n) in zip_longest(*rows, fillvalue=("", 0)):
            print(f"{_share(m, here):>6} {a[:54]:<54} {_share(n, here):>6} {b[:54]}")


def _function(frame: str) -> str:
    """Return NAME (FILE) without the line."""
    return frame.rpartition(":")[0] + ")" if ":" in frame else frame


def _share(count: int, of: int) -> str:
    return f"{100 * count / of:.1f}%" if count else ""


async def _under_load(work: Path, chosen: argparse.Namespace) -> list[tuple[list[str], int]]:
    load, seconds = LOADS[chosen.case], chosen.seconds + 2  # the load outlasts the sampling
    py_spy()  # or the load would end during the installation
    async with running(NativeStore("dynafs", work / "dynafs", nodes=chosen.nodes)) as store:
        urls = await Client(store, Options()).prepare(load, seconds)
        pid = store.cluster.processes[chosen.node].pid
        sampling = asyncio.to_thread(sampled, pid, chosen.seconds, only_gil=chosen.gil)
        stacks, _ = await asyncio.gather(sampling, run_for(seconds, load, urls))
    return stacks


def main() -> None:
    """Profile one case."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("case", choices=LOADS)
    parser.add_argument("--seconds", type=int, default=5)
    parser.add_argument("--nodes", type=int, default=3, help="size of the cluster")
    parser.add_argument("--node", default="n1")
    parser.add_argument("--gil", action="store_true", help="only samples that hold the interpreter lock")
    parser.add_argument("--raw", type=Path, help="write the stacks here, for flame graphs")
    arguments = parser.parse_args()
    if arguments.node not in [f"n{number + 1}" for number in range(arguments.nodes)]:
        parser.error(f"--node: the nodes are n1 to n{arguments.nodes}")
    with tempfile.TemporaryDirectory() as work:
        stacks = asyncio.run(_under_load(Path(work), arguments))
    if arguments.raw:
        arguments.raw.write_text("".join(f"{';'.join(stack)} {count}\n" for stack, count in stacks))
    show(stacks)


if __name__ == "__main__":
    main()
