"""What clients notice while one node fails: dynafs beside MinIO and Garage, on the set-up of `bench deployed`.

    tools/dev bench failures                                    four nodes, every fault
    tools/dev bench failures --nodes 6 --stores dynafs,dynafs-4+2 --rounds 3 --json run.json
    tools/dev bench failures --stores dynafs --faults freeze --seconds 5 --details --against HEAD~3
    tools/dev bench failures --load run.json --details          report on a saved run
    tools/dev bench failures --faults freeze --chart freeze.svg

Requests go to the first node at a fixed pace and without retries, while the last node fails and comes back. A turn
takes 4 s plus --seconds plus --after, so by default a round takes five minutes for each store. Each run has its own
namespaces, so several can share a machine.

Needs ip, openssl and unshare; the disk faults also need root, mkfs.ext4 and a loop device. MinIO and Garage are taken
from PATH, or installed from conda-forge.

Exits with 1 if a request to this checkout fails, or if a store breaks down. After Ctrl-C it prints what it has.
tools/bench/failures/__init__.py describes the method.
"""

import argparse
import gc
import os
import sys
from pathlib import Path

import msgspec

from tools.bench import garage_cluster, minio_cluster
from tools.bench.deployed.programs import run
from tools.bench.deployed.setup import base_parser, check_common, isolated_stores, items
from tools.bench.failures import chart
from tools.bench.failures.disk import enter_namespaces_with_disk
from tools.bench.failures.faults import FAULTS
from tools.bench.failures.kinds import KINDS
from tools.bench.failures.results import SLOW_MS, Results, details, markdown
from tools.bench.failures.turns import Turns
from tools.bench.machine import description

PROGRAMS = {"minio": minio_cluster.server_program, "garage": garage_cluster.server_program}
DURATION_S_MAX = 600


def main() -> int:
    """Measure or load a run, and report on it."""
    chosen = _arguments()
    results = _loaded(chosen.load) if chosen.load else _measured(chosen)
    if chosen.json:
        chosen.json.write_bytes(msgspec.json.encode(results) + b"\n")
    if chosen.details:
        print(*details(results), "", sep="\n")
    print(markdown(results), flush=True)
    if chosen.chart:
        _draw(results, chosen.chart)
    problems = results.problems()
    for problem in problems:
        print(f"failed: {problem}", file=sys.stderr)
    return 1 if problems else 0


def _draw(results: Results, path: Path) -> None:
    if chart.drawn(results):
        path.write_text(chart.chart(results), encoding="utf-8")
    else:
        results.failures.append(f"--chart: the run has no turn of the fault {chart.FAULT} for dynafs or MinIO")


def _loaded(path: Path) -> Results:
    try:
        return msgspec.json.decode(path.read_bytes(), type=Results)
    except (OSError, msgspec.DecodeError) as error:
        sys.exit(f"--load: {path} is not a saved run of this benchmark: {error}")


def _measured(chosen: argparse.Namespace) -> Results:
    programs = {name: find() for name, find in PROGRAMS.items() if name in chosen.stores}
    path = os.pathsep.join([os.environ["PATH"], *(str(Path(program).parent) for program in programs.values())])
    needs_disk = any(FAULTS[name].needs_disk for name in chosen.faults)
    disk = enter_namespaces_with_disk(chosen.data) if needs_disk else None
    with isolated_stores(chosen, path) as stores:
        versions = {name: _version(program) for name, program in programs.items()}
        options = {"after_s": chosen.after, "rounds": chosen.rounds}
        results = Results(options | description() | versions, chosen.nodes, chosen.seconds)
        turns = Turns(results, chosen.faults, chosen.kinds, chosen.rounds, chosen.after, disk)
        gc.freeze()  # a long collection here would count as a store's delay
        try:
            for store in stores:
                turns.run(store)
        except KeyboardInterrupt:
            results.failures.append("the run was interrupted")
    return results


def _version(program: str) -> str:
    words = run([program, "--version"], os.environ, Path.cwd()).split()
    return next((word for word in words if any(map(str.isdigit, word))), "unknown")


def _arguments() -> argparse.Namespace:
    parser = base_parser("failures", __doc__)
    add = parser.add_argument
    add("--nodes", type=int, choices=(3, 4, 6), default=4, help="of each store; default: 4")
    add("--stores", type=items, default=["dynafs", *PROGRAMS], help="default: dynafs,minio,garage; also dynafs-4+2")
    add("--faults", type=items, default=list(FAULTS), help=f"default: all of {', '.join(FAULTS)}")
    add("--kinds", type=items, default=list(KINDS), help=f"of requests; default: all of {', '.join(KINDS)}")
    add("--rounds", type=int, default=1, help="the table covers the requests of all; default: 1")
    add("--seconds", type=float, default=20.0, help="how long each fault lasts; default: 20")
    add("--after", type=float, default=8.0, help="for how many seconds requests go on after it; default: 8")
    add("--chart", type=Path, metavar="FILE.svg", help="draw the request times around the freeze, without Garage's")
    add("--details", action="store_true", help=f"list each request that failed or took over {SLOW_MS} ms")
    add("--load", type=Path, metavar="FILE", help="measure nothing, and report on what --json has written")
    chosen = parser.parse_args()
    check_common(parser, chosen, ["dynafs", "dynafs-4+2", *PROGRAMS])
    for option, names, known in (("--faults", chosen.faults, FAULTS), ("--kinds", chosen.kinds, KINDS)):
        for name in set(names) - set(known):
            parser.error(f"{option}: use {', '.join(known)}, not {name!r}")
    for option, duration_s in (("--seconds", chosen.seconds), ("--after", chosen.after)):
        if not 1 <= duration_s <= DURATION_S_MAX:
            parser.error(f"{option}: use 1 to {DURATION_S_MAX}")
    if chosen.chart and (chosen.chart.is_dir() or not chosen.chart.parent.is_dir()):
        parser.error(f"--chart: {chosen.chart} is not a file in an existing folder")
    if chosen.chart and (chosen.chart.suffix != ".svg" or chart.FAULT not in chosen.faults):
        parser.error(f"--chart: name an .svg file, and include {chart.FAULT} in --faults")
    if chosen.against and set(chosen.stores) <= set(PROGRAMS):
        parser.error("--against: add dynafs or dynafs-4+2 to --stores")
    return chosen


if __name__ == "__main__":
    sys.exit(main())
