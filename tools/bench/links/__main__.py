"""dynafs beside Garage and MinIO over emulated links: three nodes each, default settings, S3 without retries.

    tools/dev bench links                                  every profile, with its usual cases; about 12 minutes
    tools/dev bench links home sites:put_4k,get_64m        some profiles, or some cases on them
    tools/dev bench links far --only dynafs --against HEAD~3        before and after, without the other stores

Each store has a network of its own, and a client on the host of its first node. "limit" is the time that the links
alone take: the round trips that a case needs, and two copies over the first node's uplink (one if the third node is
far or cut off). Fragments are smaller, so they can beat it. Garage does not sync its writes; MinIO stores 2+1 shards.
In get_steady, a fourth host downloads 24 MiB. In get_pausing it pauses for 2.5 s every 8 MiB, and in get_pausing_often
every 2 MiB. In put_pausing, the client rests for a second before each write. The pauses do not count as time.

Prints Markdown, and its progress to stderr. Exits with 1 if a request to dynafs of this checkout failed.
Needs cc, ip, unshare, nsenter, /dev/net/tun and permission to create user namespaces. MinIO and Garage are taken from
PATH, or installed from conda-forge with micromamba.
"""

import argparse
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path

import msgspec

from tools.bench import garage_cluster, minio_cluster
from tools.bench.links.cases import CASES, Run, parse_run
from tools.bench.links.results import Profiles, Result, document
from tools.bench.links.stores import OWN, PEERS, contenders_of
from tools.bench.links.workers import Job, measure, remove
from tools.bench.machine import heading
from tools.checkout import ROOT, checked_out, git
from tools.stress.links.network import run_isolated
from tools.stress.links.profiles import PROFILES
from tools.stress.workplace import workplace

PROGRAMS = {"minio": minio_cluster.server_program, "garage": garage_cluster.server_program}
#: These leave the processor nearly idle, so they run at the same time. On "lan" even the stores take turns.
SLOW_PROFILES, IN_TURNS = ("home", "thin", "lossy"), "lan"


def main() -> int:
    """Run the command; return its exit code."""
    chosen = _arguments()
    if chosen.isolated:
        return _measure_all(chosen)
    for name in PROGRAMS.keys() & set(chosen.only):
        PROGRAMS[name]()
    with workplace("links", chosen.keep and chosen.keep.resolve()) as work:
        work.mkdir(parents=True, exist_ok=True)
        for source in (ROOT, *([checked_out(chosen.against, work / "source")] if chosen.against else [])):
            subprocess.run([sys.executable, "-m", "compileall", "-q", source / "dynafs"], check=True)
        return run_isolated(work, "--isolated", str(work))


def _measure_all(chosen: argparse.Namespace) -> int:
    work, has_failed, began_s = chosen.isolated, False, time.monotonic()
    contenders = contenders_of(chosen.only, PEERS, chosen.against, work / "source")
    print(f"`tools/dev bench links` at commit {git('describe', '--always', '--dirty')}; {heading()}\n", flush=True)
    profiles: Profiles = {}
    slow = [run for run in chosen.runs if run.profile in SLOW_PROFILES]
    for runs in (*([run] for run in chosen.runs if run not in slow), slow):
        jobs = [
            Job(run, contender, work / f"{run.profile}{number}")
            for run in runs
            for number, contender in enumerate(contenders)
            if run.cases_of(contender)
        ]
        measure(work, jobs, in_turns=any(run.profile == IN_TURNS for run in runs))
        for run in runs:
            profiles[run.profile] = {job.contender.name: job.results() for job in jobs if job.run is run}
            has_failed |= _report(run, profiles[run.profile])
        if not chosen.keep:
            remove(jobs)
    if chosen.json:
        chosen.json.write_bytes(msgspec.json.encode(profiles) + b"\n")
    print(f"The run took {(time.monotonic() - began_s) / 60:.1f} minutes.")
    return int(has_failed)


def _report(run: Run, results: Mapping[str, Mapping[str, Result]]) -> bool:
    """Print the table of a profile; return whether a request to this checkout failed."""
    limits = {case: run.limit_ms(case) for case in run.cases}
    print(document(f"{run.profile}: {PROFILES[run.profile].summary}", limits, results), flush=True)
    return any(result.failures for name in OWN for result in results.get(name, {}).values())


def _arguments() -> argparse.Namespace:
    profiles = "".join(f"    {name:<8}{profile.summary}\n" for name, profile in PROFILES.items())
    parser = argparse.ArgumentParser(
        "tools/dev bench links",
        description=__doc__,
        epilog=f"profiles:\n{profiles}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add, stores = parser.add_argument, (*OWN, *PEERS)
    add("runs", nargs="*", metavar="PROFILE[:CASE,...]", help=f"cases: {', '.join(CASES)}")
    add("--only", default=",".join(stores), metavar="STORE,...", help=f"of {', '.join(stores)}")
    add("--against", metavar="REV", help="also measure this commit, beside each column of dynafs")
    add("--json", type=Path, metavar="FILE", help="write the figures here")
    add("--keep", type=Path, metavar="DIR", help="leave data and logs in this new directory")
    add("--isolated", type=Path, help=argparse.SUPPRESS)
    chosen = parser.parse_args()
    chosen.only = chosen.only.split(",")
    try:
        chosen.runs = [parse_run(word) for word in chosen.runs or PROFILES]
    except ValueError as error:
        parser.error(str(error))
    if len({run.profile for run in chosen.runs}) < len(chosen.runs):
        parser.error("name each profile once")
    if unknown := set(chosen.only) - set(stores):
        parser.error(f"--only: no store {', '.join(sorted(unknown))}; choose from {', '.join(stores)}")
    if chosen.against and not git("rev-parse", "--verify", f"{chosen.against}^{{commit}}"):
        parser.error(f"--against: this repository has no commit {chosen.against}")
    if chosen.json and (chosen.json.is_dir() or not chosen.json.parent.is_dir()):
        parser.error(f"--json: {chosen.json} is not a file in an existing folder")
    if chosen.keep and not chosen.isolated and chosen.keep.exists():
        parser.error(f"--keep: {chosen.keep} exists")
    return chosen


if __name__ == "__main__":
    sys.exit(main())
