"""Use and operate a cluster with default settings over emulated links.

    tools/dev stress links [STEP ...] [--profile home] [--code] [--mib 64] [--keep DIR]

    sync        the AWS CLI, with retries off, syncs a folder in through one node and out, equal, through another
    refill      a node is wiped, and refills until the census finds every copy
    join        a fourth node joins, and the ring change ends
    code        the folder is stored, the code 4+2 is turned on, and the conversion ends
    blackhole   a peer falls silent during an upload: it is left out within 3.5 s, and gets its copies after its return

refill and join follow sync on its cluster; the others have their own. Every step reads the files back.
Needs cc, ip, unshare, nsenter, /dev/net/tun and permission to create user namespaces. Installs the AWS CLI from PyPI.
"""

import argparse
import shutil
import sys
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

from tools.stress.clients.installation import Missing, install
from tools.stress.clients.programs.command_lines import CLIENTS
from tools.stress.links.cluster import FOUNDERS, Cluster, log_events
from tools.stress.links.network import Network, run_isolated
from tools.stress.links.profiles import PROFILES
from tools.stress.links.steps import Steps, write_files
from tools.stress.progress import print_step
from tools.stress.setup.hosts import WAIT_S
from tools.stress.workplace import workplace

STEPS = {
    "sync": Steps.sync,
    "refill": Steps.refill,
    "join": Steps.join,
    "code": Steps.code,
    "blackhole": Steps.blackhole,
}
#: The steps that share a cluster. After a join, a conversion would end only after the collection grace, for which
#: former owners keep the parts of a multipart upload.
CLUSTERS = (("sync", "refill", "join"), ("code",), ("blackhole",))
#: A command or a wait may take this many times as long as the large file takes over the slowest link, and `WAIT_S`.
#: One TCP connection gets a fifteenth of the rate of "lossy".
PATIENCE = 20


def main() -> int:
    """Run the command; return its exit code."""
    chosen = _arguments()
    if chosen.isolated:
        return _run_steps(chosen)
    with workplace("links", chosen.keep and chosen.keep.resolve()) as work:
        try:
            path = install(next(client for client in CLIENTS if client.name == "aws"), work / "aws")
        except Missing as error:
            sys.exit(str(error))
        return run_isolated(work, "--isolated", str(work), "--aws", str(shutil.which("aws", path=path)))


def _run_steps(chosen: argparse.Namespace) -> int:
    print_step(f"{chosen.profile}: {PROFILES[chosen.profile].summary}; a file of {chosen.mib} MiB")
    write_files(chosen.isolated / "files", chosen.mib << 20)
    outcomes: dict[str, str] = {}
    for first, *others in CLUSTERS:
        if not set(chosen.steps).isdisjoint([first, *others]):
            outcomes |= _on_new_cluster([first, *(name for name in others if name in chosen.steps)], chosen)
    print("", *(f"{name:<12}{outcome}" for name, outcome in outcomes.items()), sep="\n")
    return int(not all(outcome.startswith("ok") for outcome in outcomes.values()))


def _on_new_cluster(names: Sequence[str], chosen: argparse.Namespace) -> dict[str, str]:
    """Run steps until one fails; return the outcome of each in words."""
    work, profile, outcomes = chosen.isolated, PROFILES[chosen.profile], dict.fromkeys(names, "not run")
    limit_s = WAIT_S + PATIENCE * (chosen.mib << 20) / min(link.bytes_per_s for link in profile.links)
    with closing(Network(work, work / names[0], profile, FOUNDERS + 1)) as network:
        steps = Steps(Cluster(network, limit_s=chosen.limit_seconds or limit_s), work / "files", chosen.aws)
        name, began_s = names[0], time.monotonic()
        try:
            steps.prepare(is_coded=chosen.code)
            for name in names:
                print_step(f"step {name}")
                began_s = time.monotonic()
                STEPS[name](steps)
                outcomes[name] = f"ok, {time.monotonic() - began_s:.1f} s"
        except SystemExit as failure:
            outcomes[name] = f"FAILED after {time.monotonic() - began_s:.1f} s"
            print_step(str(failure).strip())
            _print_warnings(network)
    return outcomes


def _print_warnings(network: Network) -> None:
    for host in network.hosts:
        counts = Counter(
            " ".join(str(one[field]) for field in ("event", "peer", "reason") if field in one)
            for one in log_events(host)
            if one["level"] in ("warning", "error")
        )
        for text, count in counts.most_common(5):
            print(f"    {host.name} logged {count} x {text}", flush=True)


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "tools/dev stress links", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("steps", nargs="*", metavar="STEP", help="default: all")
    add("--profile", choices=PROFILES, default="home", help="the links (default: home)")
    add("--code", action="store_true", help="use the code 4+2 from the start, in place of the step code")
    add("--mib", type=int, default=64, metavar="N", help="size of the large file (default: 64)")
    add("--limit-seconds", type=int, metavar="N", help="of every command and wait; default: by link and size")
    add("--keep", type=Path, metavar="DIR", help="leave data and logs in this new directory")
    add("--isolated", type=Path, help=argparse.SUPPRESS)
    add("--aws", help=argparse.SUPPRESS)
    chosen = parser.parse_args()
    possible = [name for name in STEPS if not (chosen.code and name == "code")]
    if unknown := set(chosen.steps) - set(possible):
        parser.error(f"no step {', '.join(sorted(unknown))}; choose from {', '.join(possible)}")
    if chosen.mib < 1:
        parser.error("--mib: use a whole number from 1")
    if chosen.keep and not chosen.isolated and chosen.keep.exists():
        parser.error(f"--keep: {chosen.keep} exists")
    chosen.steps = chosen.steps or possible
    return chosen


if __name__ == "__main__":
    sys.exit(main())
