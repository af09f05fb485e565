"""dynafs beside MinIO and Garage on emulated hard disks: three nodes each, a disk per node, one store at a time.

    tools/dev bench disks --against HEAD~3 --json disks.json        every case, before and after
    tools/dev bench disks put_16m_1 get_16m --only dynafs,dynafs-4+2        some cases, without the other stores
    tools/dev bench disks refill scrub --only dynafs --scale 0.2    a quick count
    tools/dev bench disks idle --idle-seconds 600                   all columns wait at the same time

A word chooses a group, or the cases whose names begin with it. The last number of a name counts its clients.
Without a word, 4+2 runs only the groups put (without put_16m_64), cold and idle.
Garage syncs its writes, and runs put_16m_16 and put_16m_64 only if they are named in full. MinIO stores 2+1 shards.
Cold means that the disks were mounted again, the nodes restarted, and no file is read twice. Rates need a quiet
machine; disk time, seeks and flushes depend on it far less.

Prints Markdown, and its progress to stderr. Exits with 1 if a case of this checkout failed; the others still run.
Needs root, cc, ip, mkfs.ext4 1.47, /dev/fuse, loop devices and 10 GiB in TMPDIR. MinIO and Garage are taken from PATH,
or installed from conda-forge with micromamba.
"""

import argparse
import math
import os
import shlex
import subprocess
import sys
import textwrap
import time
from contextlib import suppress
from pathlib import Path

import msgspec

from tools.bench import garage_cluster, minio_cluster
from tools.bench.disks.bench import Options
from tools.bench.disks.cases import GARAGE, GROUPS, PEERS, named
from tools.bench.disks.run import Run
from tools.bench.disks.tables import document
from tools.bench.links.stores import OWN, contenders_of
from tools.bench.machine import heading
from tools.bench.peers.results import DYNAFS, Results
from tools.checkout import ROOT, checked_out, git
from tools.stress.disks.disk import MODEL
from tools.stress.disks.isolation import interrupt_once, obstacle, run_isolated
from tools.stress.workplace import workplace

PROGRAMS = {"minio": minio_cluster.server_program, GARAGE: garage_cluster.server_program}
#: Below this, a case would have no file to read.
SCALE_MIN = 0.05


def main() -> int:
    """Run the command; return its exit code."""
    chosen = _arguments()
    if chosen.isolated:
        return _measure_all(chosen)
    if reason := obstacle():
        sys.exit(reason)
    for name in PROGRAMS.keys() & set(chosen.only):
        PROGRAMS[name]()
    with workplace("disks", chosen.keep and chosen.keep.resolve()) as work:
        work.mkdir(parents=True, exist_ok=True)
        for source in (ROOT, *([checked_out(chosen.against, work / "source")] if chosen.against else [])):
            subprocess.run([sys.executable, "-m", "compileall", "-q", source / "dynafs"], check=True)
        return run_isolated(work, "--isolated", str(work))


def _measure_all(chosen: argparse.Namespace) -> int:
    interrupt_once()
    subprocess.run(["sh", "-c", minio_cluster.LOOPBACK_SETUP], check=True)
    command = shlex.join(["tools/dev", "bench", "disks", *sys.argv[1:-2]])
    setup = [f"`{command}` at commit {git('describe', '--always', '--dirty')}", heading(), f"emulated disks: {MODEL}"]
    results, began_s = Results(setup), time.monotonic()
    contenders = contenders_of(chosen.only, PEERS, chosen.against, chosen.isolated / "source")
    options = Options(*(getattr(chosen, name) for name in Options._fields))
    try:
        Run(chosen.isolated, chosen.cases, options, results).measure(contenders)
    except KeyboardInterrupt:
        results.errors["run"] = {DYNAFS: "interrupted"}
    finally:
        results.setup.append(f"the run took {(time.monotonic() - began_s) / 60:.1f} minutes")
        if chosen.json:
            chosen.json.write_bytes(msgspec.json.format(msgspec.json.encode(results)) + b"\n")
        print(document(results, [one.name for one in contenders]), end="")
    return int(any(store in OWN for errors in results.errors.values() for store in errors))


def _arguments() -> argparse.Namespace:
    groups = (
        textwrap.fill(f"    {name:<7}{' '.join(cases)}", 120, subsequent_indent=" " * 11)
        for name, cases in GROUPS.items()
    )
    parser = argparse.ArgumentParser(
        "tools/dev bench disks",
        description=__doc__,
        epilog="\n".join(["groups and their cases:", *groups]),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add, stores = parser.add_argument, (*OWN, *PEERS)
    add("cases", nargs="*", metavar="CASE", help="default: all")
    add("--only", default=",".join(stores), metavar="STORE,...", help=f"of {', '.join(stores)}")
    add("--against", metavar="REV", help="also measure this commit, beside each column of dynafs")
    add("--seconds", type=_positive, default=2, metavar="S", help="how long clients start requests (default: 2)")
    add("--job-seconds", type=_positive, default=12, metavar="S", help="how long a job is measured (default: 12)")
    add("--idle-seconds", type=_positive, default=60, metavar="S", help="how long idle disks are watched (default: 60)")
    add("--scale", type=_positive, default=1, metavar="X", help="multiplies the number of stored files (default: 1)")
    add("--json", type=Path, metavar="FILE", help="write all figures here")
    add("--keep", type=Path, metavar="DIR", help="leave the nodes' logs in this new directory")
    add("--isolated", type=Path, help=argparse.SUPPRESS)
    chosen = parser.parse_intermixed_args()
    chosen.only = [GARAGE if name == "garage" else name for name in chosen.only.split(",")]
    chosen.cases = [word for words in chosen.cases for word in words.split(",")]
    if unknown := [word for word in chosen.cases if not named(word)]:
        parser.error(f"no case {unknown[0]!r}; --help lists them")
    if unknown := [name for name in chosen.only if name not in stores]:
        parser.error(f"--only: no store {unknown[0]!r}; choose from {', '.join(stores)}")
    if chosen.scale < SCALE_MIN:
        parser.error(f"--scale: use at least {SCALE_MIN}")
    if chosen.against and not git("rev-parse", "--verify", f"{chosen.against}^{{commit}}"):
        parser.error(f"--against: this repository has no commit {chosen.against}")
    if chosen.json and (chosen.json.is_dir() or not os.access(chosen.json.parent, os.W_OK)):
        parser.error(f"--json: {chosen.json} cannot be written")
    if chosen.keep and not chosen.isolated and chosen.keep.exists():
        parser.error(f"--keep: {chosen.keep} exists")
    return chosen


def _positive(text: str) -> float:
    with suppress(ValueError):
        if 0 < float(text) < math.inf:
            return float(text)
    raise argparse.ArgumentTypeError("use a number above 0")


if __name__ == "__main__":
    sys.exit(main())
