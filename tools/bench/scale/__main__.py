"""The cost of many objects: an operator's life on three local nodes, at several sizes.

    tools/dev bench scale 100000,1000000 [--objects small|copies|coded] [--release REV] [--steps walk,census]

Each size is filled once and kept below --data; runs use clones of it. The release that makes a fill founds its cluster,
so measure the oldest one first. `--steps fill` only fills. A step that takes longer than --limit-s is cut off and
extrapolated (~); if it has shown no progress, its figures are lower bounds (>). Figures are single runs: compare
processor time and rows rather than duration. Heavy loads need wrk. Exits with 1 if a step or a request failed.
The docstrings of fill.py and steps.py describe the method.
"""

import argparse
import asyncio
import json
import shutil
import sys
import tempfile
import time
from itertools import pairwise
from pathlib import Path

import aiohttp

from tools.bench.machine import MIB, SLOW_PYTHON, description, is_optimised_build
from tools.bench.peers.results import CaseFailed
from tools.bench.scale.cluster import BUCKETS, NODES, kept_fill
from tools.bench.scale.fill import table_bytes
from tools.bench.scale.rows import CHUNK_SIZE_BYTES, FILE_BYTES, Objects
from tools.bench.scale.run import Limits, Run
from tools.bench.scale.steps import LOADS, SELF_STARTING, STEPS
from tools.bench.scale.watch import SHARE, TOTALS, Figures
from tools.checkout import ROOT, UnknownRevision, checked_out

#: Figures whose growth from the first size to the last is reported per million keys.
GROWING = ("disk MiB", "peak RSS MiB", "start s", "list s", "census s", "census CPU s", "walk s", "walk CPU s")


def main() -> int:
    """Measure and print a table; return the exit code."""
    arguments = _arguments()
    if not is_optimised_build():
        print(SLOW_PYTHON, file=sys.stderr)
    (fills := arguments.data.resolve() / "scale").mkdir(parents=True, exist_ok=True)
    found: dict[int, Figures] = {}
    with tempfile.TemporaryDirectory(dir=fills.parent) as name:
        work = Path(name)
        try:
            source = checked_out(arguments.release, work / "source") if arguments.release else ROOT
        except UnknownRevision as error:
            sys.exit(f"--release: {error}")
        for size in arguments.sizes:
            objects = Objects(BUCKETS, range(size), arguments.file_bytes, arguments.objects)
            kept = asyncio.run(kept_fill(fills, objects, source))
            found[size] = {"disk MiB": table_bytes(kept / NODES[0]) / MIB}
            if arguments.steps:
                found[size] |= asyncio.run(_measure(kept, work / "cluster", source, objects, arguments))
    print(report := scale_table(found))
    if arguments.json:
        run = {"objects": arguments.objects, "release": arguments.release}
        arguments.json.write_text(json.dumps({"machine": description(), **run, "scale": found}, indent=2) + "\n")
    if arguments.write:
        arguments.write.write_text(report + "\n")
    return int(any(count for figures in found.values() for name, count in figures.items() if name.endswith("failed")))


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("sizes", type=_sizes, metavar="KEYS,...", help="ascending numbers of keys to measure at")
    parser.add_argument("--objects", choices=FILE_BYTES, default="small", help="in records, as chunk copies, or as 4+2")
    parser.add_argument("--release", metavar="REV", help="run the nodes and commands of this commit")
    parser.add_argument("--steps", type=_steps, default=list(STEPS), help=f"fill, or some of {','.join(STEPS)}")
    parser.add_argument("--limit-s", type=float, default=20.0, help="seconds after which a step is cut off")
    parser.add_argument("--file-bytes", type=int, help=f"contents of each file; default: {FILE_BYTES}")
    parser.add_argument("--seconds", type=int, default=4, help="length of each load")
    parser.add_argument("--data", type=Path, default=ROOT / ".dynafs", help="folder for the fills and the cluster")
    parser.add_argument("--json", type=Path, help="write the figures here")
    parser.add_argument("--write", type=Path, help="write the table here, as Markdown")
    arguments = parser.parse_args()
    if arguments.file_bytes is None:
        arguments.file_bytes = FILE_BYTES[arguments.objects]
    least_bytes = 0 if arguments.objects == "small" else FILE_BYTES[arguments.objects]
    if not least_bytes <= arguments.file_bytes <= CHUNK_SIZE_BYTES:
        parser.error(f"--file-bytes must be from {least_bytes} to {CHUNK_SIZE_BYTES} for these objects")
    if arguments.seconds < 1 or not arguments.limit_s > 0:
        parser.error("--seconds and --limit-s must be above 0")
    if shutil.which("wrk") is None and set(LOADS) & set(arguments.steps):
        parser.error("wrk is missing; on Debian: apt-get install wrk")
    return arguments


def _sizes(text: str) -> list[int]:
    sizes = [int(size) for size in text.split(",")]
    if sizes != sorted(set(sizes)) or sizes[0] < 1:
        raise argparse.ArgumentTypeError("use ascending numbers of keys, for example 10000,100000,1000000")
    return sizes


def _steps(text: str) -> list[str]:
    names = text.split(",")
    if unknown := [name for name in names if name not in ("fill", *STEPS)]:
        raise argparse.ArgumentTypeError(f"there is no step {unknown[0]!r}; use fill, or some of {','.join(STEPS)}")
    return [name for name in STEPS if name in names]


async def _measure(kept: Path, folder: Path, source: Path, objects: Objects, arguments: argparse.Namespace) -> Figures:
    """Return the figures of the chosen steps. One that fails or spoils the cluster is followed by a fresh clone."""
    async with aiohttp.ClientSession() as session:
        run = Run(kept, folder, source, objects, Limits(arguments.seconds, arguments.limit_s), session)
        try:
            figures = await run.start() | await run.idle()
            for name in arguments.steps:
                if run.is_spoilt and name not in SELF_STARTING:
                    await run.start()
                figures |= await _step(run, name)
            if not any(measure.endswith("step failed") for measure in figures):  # a node may have ended
                figures["RSS MiB"] = run.resident_mib()
                run.note_peak()
                began_s = time.monotonic()
                await run.store.stop()
                figures["stop s"] = time.monotonic() - began_s
        finally:
            await run.end()
        return figures | {"peak RSS MiB": run.peak_mib}


async def _step(run: Run, name: str) -> Figures:
    began_s = time.monotonic()
    try:
        figures = await STEPS[name](run)
    except (CaseFailed, aiohttp.ClientError, OSError) as error:
        print(f"{name} failed: {error!r}", file=sys.stderr)
        figures, run.is_spoilt = {f"{name} step failed": 1}, True
    rounded = {measure: round(figure, 3) for measure, figure in figures.items()}
    print(f"{name}, {time.monotonic() - began_s:.0f} s: {json.dumps(rounded)}", file=sys.stderr)
    return figures


def _cell(figures: Figures, measure: str) -> str:
    if measure not in figures:
        return ""
    shares = [figures.get(measure.removesuffix(total) + SHARE) for total in TOTALS if measure.endswith(f" {total}")]
    share = next((one for one in shares if one is not None), 1)
    mark = "" if share >= 1 else "~" if share else ">"
    return f"{mark}{figures[measure]:.{0 if measure.endswith('rows read') else 3 if measure.endswith(SHARE) else 2}f}"


def _measures(found: dict[int, Figures]) -> list[str]:
    """Return the rows of the table. Rows read are listed even if the release does not count them."""
    measures = []
    for measure in dict.fromkeys(measure for figures in found.values() for measure in figures):
        if not measure.endswith(SHARE) or any(figures.get(measure, 1) < 1 for figures in found.values()):
            measures.append(measure)
        if measure.endswith(" CPU s") and measure != "start CPU s":
            measures.append(measure.removesuffix("CPU s") + "rows read")
    return list(dict.fromkeys(measures))


def scale_table(found: dict[int, Figures]) -> str:
    """Return a Markdown table with a row per measure, a column per size, and the ratio to the size before."""
    sizes = list(found)
    heads = [f"{size}" if not i else f"{size} | x" for i, size in enumerate(sizes)]
    lines = [f"| measure | {' | '.join(heads)} |", "| --- |" + " --- |" * (2 * len(sizes) - 1)]
    for measure in _measures(found):
        cells = [_cell(found[sizes[0]], measure)]
        for before, size in pairwise(sizes):
            now, then = found[size].get(measure), found[before].get(measure)
            cells += [_cell(found[size], measure), f"{now / then:.2f}" if now is not None and then else ""]
        lines.append(f"| {measure} | {' | '.join(cells)} |")
    if len(sizes) > 1:
        first, last, millions = found[sizes[0]], found[sizes[-1]], (sizes[-1] - sizes[0]) / 1e6
        lines += ["", "| measure | per million keys |", "| --- | --- |"]
        growing = [measure for measure in GROWING if measure in first and measure in last]
        lines += [f"| {measure} | {(last[measure] - first[measure]) / millions:.2f} |" for measure in growing]
    return "\n".join(lines)


if __name__ == "__main__":
    sys.exit(main())
