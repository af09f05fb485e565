"""dynafs as people deploy it, beside MinIO and SeaweedFS: TLS, encrypted peers, and real clients with their defaults.

    tools/dev bench deployed                                   one node each
    tools/dev bench deployed --nodes 3                         three replicas and 4+2, beside MinIO
    tools/dev bench deployed --against HEAD~3 --json run.json  also that commit, in the same run
    tools/dev bench deployed --jobs 'mc_*,get_4k' --stores dynafs --rounds 1 --scale 0.25

A round takes about a minute and up to 4 GiB of disk for each store. The first run installs clients and servers from
conda-forge and PyPI; it needs micromamba, and Debian's iproute2, nginx, openssl and wrk. Everything then runs in a
network namespace without a route.

Exits with 1 if a job fails or a download has wrong bytes; the other jobs still run. After Ctrl-C it prints what it has.
dynafs/docs/reference/benchmarks.md describes the method.
"""

import argparse
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec

from tools.bench.deployed.jobs import JOBS, matching
from tools.bench.deployed.programs import search_path, versions
from tools.bench.deployed.results import PEERS, Results, markdown
from tools.bench.deployed.store import Site, Store
from tools.bench.deployed.systems import Dynafs, MinIO, SeaweedFS
from tools.bench.deployed.turns import Turns
from tools.bench.machine import MIB, SLOW_PYTHON, description, is_optimised_build, touch_memory
from tools.bench.minio_cluster import enter_namespaces
from tools.checkout import ROOT, checked_out, git
from tools.clients.installation import Missing

#: {nodes: stores}
STORES = {1: ["dynafs", "minio", "seaweedfs"], 3: ["dynafs", "dynafs-4+2", "minio"]}
SCALE_MIN, SCALE_MAX = 0.01, 16


def main() -> int:
    """Measure, and print the table."""
    chosen = _arguments()
    try:
        path = search_path(chosen.programs.resolve())
    except Missing as error:
        sys.exit(str(error))
    enter_namespaces()
    if not is_optimised_build():
        print(SLOW_PYTHON, file=sys.stderr)
    chosen.data.mkdir(parents=True, exist_ok=True)
    options = {"nodes": chosen.nodes, "rounds": chosen.rounds, "scale": chosen.scale}
    # The clients' files are in memory, so that the stores have the disk to themselves.
    with TemporaryDirectory(dir=chosen.data) as work, TemporaryDirectory(dir="/dev/shm") as files:
        site = Site(Path(work).resolve(), path, chosen.nodes)
        site.prepare()
        stores = _stores(site, chosen.stores, chosen.against)
        results = Results(options | description() | versions(chosen.programs), [store.name for store in stores])
        touch_memory(round(2048 * min(chosen.scale, 1)) * MIB)
        try:
            Turns(results, Path(files), chosen.rounds, chosen.scale).run(stores, matching(chosen.jobs))
        except KeyboardInterrupt:
            results.failures.append("the run was interrupted")
        finally:
            print(markdown(results), flush=True)
            if chosen.json:
                chosen.json.write_bytes(msgspec.json.format(msgspec.json.encode(results)) + b"\n")
    for failure in results.failures:
        print(f"failed: {failure}", file=sys.stderr)
    return 1 if results.failures else 0


def _stores(site: Site, names: list[str], revisions: list[str]) -> list[Store]:
    sources = {"dynafs": ROOT}
    sources |= {one: checked_out(one, site.work / f"source{number}") for number, one in enumerate(revisions)}
    stores: list[Store] = []
    for name in dict.fromkeys(names):
        if name in PEERS:
            stores.append((MinIO if name == "minio" else SeaweedFS)(name, site, len(stores)))
            continue
        for label, source in sources.items():
            stores.append(Dynafs(name.replace("dynafs", label), site, len(stores), source, is_coded=name != "dynafs"))
    return stores


def _items(text: str) -> list[str]:
    return text.split(",")


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "tools/dev bench deployed", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--nodes", type=int, choices=STORES, default=1, help="of each store")
    add("--jobs", type=_items, default=["*"], help=f"names or patterns; a download adds its upload: {', '.join(JOBS)}")
    add("--stores", type=_items, help="dynafs, minio, and seaweedfs (one node) or dynafs-4+2 (three)")
    add("--against", type=_items, default=[], metavar="REV,...", help="also measure these commits")
    add("--rounds", type=int, default=3, help="the table has their medians; default: 3")
    add("--scale", type=float, default=1.0, help="multiplies the size of the large file, and the numbers of files")
    add("--json", type=Path, metavar="FILE", help="write the figures of every turn here")
    add("--data", type=Path, default=ROOT / ".dynafs", help="folder for data; default: a temporary one in the checkout")
    add("--programs", type=Path, default=Path(sys.prefix, "deployed"), help="folder to install clients and servers in")
    chosen = parser.parse_args()
    chosen.stores = chosen.stores or STORES[chosen.nodes]
    for name in set(chosen.stores) - set(STORES[chosen.nodes]):
        parser.error(f"--stores: with --nodes {chosen.nodes}, use {', '.join(STORES[chosen.nodes])}, not {name!r}")
    for pattern in chosen.jobs:
        if not matching([pattern]):
            parser.error(f"--jobs: {pattern!r} matches none of {', '.join(JOBS)}")
    for revision in chosen.against:
        if not git("rev-parse", "--verify", "--end-of-options", f"{revision}^{{commit}}"):
            parser.error(f"--against: this repository has no commit {revision}")
        if revision in (*STORES[1], *STORES[3]):
            parser.error(f"--against: {revision} is also the name of a store; use the commit's hash")
    if chosen.rounds < 1:
        parser.error("--rounds: use at least 1")
    if not SCALE_MIN <= chosen.scale <= SCALE_MAX:
        parser.error(f"--scale: use {SCALE_MIN} to {SCALE_MAX}")
    if chosen.json and (chosen.json.is_dir() or not chosen.json.parent.is_dir()):
        parser.error(f"--json: {chosen.json} is not a file in an existing folder")
    return chosen


if __name__ == "__main__":
    sys.exit(main())
