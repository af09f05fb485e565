"""Run the benchmarks of the manual, and write its benchmarks.csv and the README's chart.

    tools/dev bench figures                    everything; one to three hours on two cores
    tools/dev bench figures --against REV      also pair `deployed`, `mixed` and `breadth` with a commit; not published
    tools/dev bench figures one-node crowds    measure these again, and keep the others

Each run's results and tables are kept in .dynafs/figures/COMMIT, so an interrupted command resumes when it is repeated.
The CSV file has the busiest event loop's time for each job; more cores of the same speed cannot make a job shorter.
The chart leaves Garage out of the freeze, because its result depends on which nodes it reads from.

The two files are written only when all runs have passed on this commit. Then update the prose of benchmarks.md and of
the README from the tables. Each benchmark's --help lists the programs that it needs.
"""

import argparse
import shlex
import subprocess
import sys
from pathlib import Path

import msgspec

from tools.bench.failures import chart
from tools.bench.failures.results import Results
from tools.bench.figures.runs import PAIRED, RUNS, csv_text, saved_path
from tools.checkout import ROOT, git

CSV = ROOT / "dynafs/docs/reference/benchmarks.csv"
CHART = ROOT / "dynafs/docs/images/freeze.svg"


def main() -> int:
    """Make the runs that are missing or named, and write the files."""
    chosen = _arguments()
    if git("status", "--porcelain", "--", "dynafs", ":!dynafs/docs", "tools"):
        sys.exit("commit the changes to the code first, because the figures are published under the name of a commit")
    commit = git("rev-parse", "--short=8", "HEAD")
    folder = ROOT / ".dynafs/figures" / commit
    folder.mkdir(parents=True, exist_ok=True)
    names = chosen.runs or [name for name in RUNS if not saved_path(folder, name).exists()]
    for name in names:
        _measure(name, folder, chosen.against)
    if missing := [name for name in RUNS if not saved_path(folder, name).exists()]:
        sys.exit(f"nothing was written, because {commit} has no results for {', '.join(missing)}")
    freeze = msgspec.json.decode(saved_path(folder, "freeze").read_bytes(), type=Results)
    CHART.write_text(chart.chart(freeze), encoding="utf-8")
    CSV.write_text(csv_text(folder), encoding="utf-8")
    print(f"wrote {CSV.relative_to(ROOT)} and {CHART.relative_to(ROOT)} for {commit}; the tables are in {folder}")
    return 0


def _measure(name: str, folder: Path, against: str | None) -> None:
    """Run one benchmark, and keep its results only if it passes."""
    run = RUNS[name]
    saved = saved_path(folder, name)
    draft = saved.with_suffix(".draft")
    # Otherwise the results of an earlier run would be published after this one has failed.
    saved.unlink(missing_ok=True)
    words = run.command.split()
    if against and run.benchmark in PAIRED:
        words += ["--against", against]
    print(f"$ tools/dev bench {shlex.join(words)}", flush=True)
    command = [sys.executable, str(ROOT / "tools/dev"), "bench", *words, "--json", str(draft)]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    print(done.stdout, flush=True)
    if done.returncode == 0:
        saved.with_suffix(".md").write_text(done.stdout, encoding="utf-8")
        draft.replace(saved)


def _arguments() -> argparse.Namespace:
    listing = "".join(f"    {name:<21}bench {run.command}\n" for name, run in RUNS.items())
    parser = argparse.ArgumentParser(
        "tools/dev bench figures",
        description=__doc__,
        epilog=f"runs:\n{listing}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("runs", nargs="*", metavar="RUN", help="default: those that this commit lacks")
    parser.add_argument("--against", metavar="REV", help=f"also measure this commit in {', '.join(PAIRED)}")
    chosen = parser.parse_args()
    if unknown := set(chosen.runs) - set(RUNS):
        parser.error(f"no run {', '.join(sorted(unknown))}; choose from {', '.join(RUNS)}")
    if chosen.against and not git("rev-parse", "--verify", "--end-of-options", f"{chosen.against}^{{commit}}"):
        parser.error(f"--against: this repository has no commit {chosen.against}")
    return chosen


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("interrupted; repeat the command to resume")
