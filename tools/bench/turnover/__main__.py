"""Objects written, expired and freed per second, and what a light load feels of it: three nodes, default settings.

    tools/dev bench turnover                                  all places and kinds
    tools/dev bench turnover sites --kinds inline --against HEAD~3      one case, before and after
    tools/dev bench turnover loopback --kinds 60,1024 --seconds 30      other sizes, in KiB, and more objects

48 S3 clients write through one node. Then a lifecycle rule expires all objects, and a reclaim frees their space.

Prints Markdown. Exits with 1 if a case of this checkout failed; the others still run.
"disks" needs what `bench disks` does, and "sites" (a round trip of 50 ms) what `bench links` does.
"""

import argparse
import subprocess
import sys
import time
from pathlib import Path

from dynafs.errors import DynafsError
from tools.bench.links.client import RequestFailed
from tools.bench.machine import KIB, heading
from tools.bench.peers.results import CaseFailed
from tools.bench.turnover.phases import Options, Phase, Turnover
from tools.bench.turnover.places import PLACES
from tools.checkout import ROOT, checked_out, git
from tools.stress.disks import isolation
from tools.stress.links import network
from tools.stress.workplace import workplace

#: {kind: the size of its objects in KiB}
KINDS = {"inline": 4, "chunks": 128}
SIZE_KIB_MAX, SECONDS_MAX = 16_384, 86_400
COLUMNS = ("phase", "objects", "per s", "x written", "CPU ms each", "GET ms", "x usual", "PUT ms", "x usual", "")
INTERRUPTED = 130


def main() -> int:
    """Run the command; return its exit code."""
    chosen = _arguments()
    if chosen.isolated:
        isolation.interrupt_once()
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        return _measure(chosen, chosen.isolated[0], Path(chosen.isolated[1]))
    if "disks" in chosen.places and (reason := isolation.obstacle()):
        sys.exit(f"{reason}; or name other places")
    print(f"`tools/dev bench turnover` at commit {git('describe', '--always', '--dirty')}; {heading()}\n", flush=True)
    codes, began_s = list[int](), time.monotonic()
    with workplace("turnover", chosen.keep and chosen.keep.resolve()) as work:
        work.mkdir(parents=True, exist_ok=True)
        for source in (ROOT, *([checked_out(chosen.against, work / "source")] if chosen.against else [])):
            subprocess.run([sys.executable, "-m", "compileall", "-q", source / "dynafs"], check=True)
        for place in chosen.places:
            isolated = {"disks": isolation.run_isolated, "sites": network.run_isolated}.get(place)
            codes.append(isolated(work, "--isolated", place, str(work)) if isolated else _measure(chosen, place, work))
            if codes[-1] == INTERRUPTED:
                return INTERRUPTED
    print(f"The run took {(time.monotonic() - began_s) / 60:.1f} minutes.")
    return int(any(codes))


def _measure(chosen: argparse.Namespace, place: str, work: Path) -> int:
    """Print the tables of one place; return an exit code."""
    sources = {"": ROOT} | ({f", at {chosen.against}": work / "source"} if chosen.against else {})
    has_failed = False
    for size_kib in chosen.kinds:
        for label, source in sources.items():
            print(f"### {place}, objects of {size_kib} KiB{label}\n", flush=True)
            try:
                with PLACES[place](work, source) as nodes:
                    _print_table(Turnover(nodes, Options(size_kib * KIB, chosen.seconds, chosen.limit_seconds)))
            except (CaseFailed, RequestFailed, DynafsError, OSError, SystemExit) as error:
                print(f"\nFAILED: {error!r}")
                has_failed |= source == ROOT
            except KeyboardInterrupt:
                return INTERRUPTED
            print(flush=True)
    return int(has_failed)


def _print_table(turnover: Turnover) -> None:
    print(f"| {' | '.join(COLUMNS)} |\n|{' --- |' * len(COLUMNS)}")
    phases: dict[str, Phase] = {}
    for one in turnover.phases():
        phases[one.name] = one
        usual, figures = phases["usual"], [""] * 4
        if one.objects:
            per_s, written_per_s = (phase.objects / phase.took_s for phase in (one, phases["written"]))
            cpu_ms = 1e3 * one.cpu_s / one.objects
            figures = [f"{one.objects:,}", f"{per_s:,.0f}", f"{per_s / written_per_s:.2f}", f"{cpu_ms:.2f}"]
        for median_ms, usual_ms in ((one.get_ms, usual.get_ms), (one.put_ms, usual.put_ms)):
            figures += [f"{median_ms:.1f}", f"{median_ms / usual_ms:.1f}"]
        print(f"| {' | '.join([one.name, *figures, one.remark])} |", flush=True)


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "tools/dev bench turnover", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add, kinds = parser.add_argument, ", ".join(f"{kind} ({size} KiB)" for kind, size in KINDS.items())
    add("places", nargs="*", metavar="PLACE", help=f"of {', '.join(PLACES)}; default: all")
    add("--kinds", type=_sizes_kib, default=",".join(KINDS), metavar="KIND,...", help=f"{kinds}, or sizes in KiB")
    add("--seconds", type=float, default=10, metavar="S", help="how long clients write (default: 10)")
    add("--limit-seconds", type=float, metavar="S", help="for expiring, and for freeing (default: 3 x --seconds + 15)")
    add("--against", metavar="REV", help="also measure this commit")
    add("--keep", type=Path, metavar="DIR", help="leave the nodes' logs in this new directory")
    add("--isolated", nargs=2, help=argparse.SUPPRESS)
    chosen = parser.parse_intermixed_args()
    chosen.places = list(dict.fromkeys(chosen.places or PLACES))
    if chosen.limit_seconds is None:
        chosen.limit_seconds = min(3 * chosen.seconds + 15, SECONDS_MAX)
    if unknown := [place for place in chosen.places if place not in PLACES]:
        parser.error(f"no place {unknown[0]!r}; choose from {', '.join(PLACES)}")
    if not all(0 < seconds <= SECONDS_MAX for seconds in (chosen.seconds, chosen.limit_seconds)):
        parser.error(f"seconds must be above 0, and at most {SECONDS_MAX}")
    if chosen.against and not chosen.isolated and not git("rev-parse", "--verify", f"{chosen.against}^{{commit}}"):
        parser.error(f"--against: this repository has no commit {chosen.against}")
    if chosen.keep and not chosen.isolated and chosen.keep.exists():
        parser.error(f"--keep: {chosen.keep} exists")
    return chosen


def _sizes_kib(text: str) -> list[int]:
    sizes = [int(word) if word.isdecimal() else KINDS.get(word, 0) for word in text.split(",")]
    if not all(0 < size <= SIZE_KIB_MAX for size in sizes):
        raise argparse.ArgumentTypeError(f"use {', '.join(KINDS)}, or sizes from 1 to {SIZE_KIB_MAX} KiB")
    return sizes


if __name__ == "__main__":
    sys.exit(main())
