"""What one client gets while a neighbour keeps the store busy: dynafs beside MinIO, with TLS and encrypted peers.

    tools/dev bench shared                                  one node each, all busy neighbours
    tools/dev bench shared --nodes 3 --against HEAD~3       three nodes, and also that commit
    tools/dev bench shared --neighbours 'none,small_*' --stores dynafs --rounds 1
    tools/dev bench shared --neighbours crowds --nodes 4    hundreds of slow clients
    tools/dev bench shared --neighbours light --seconds 3   what a light neighbour costs a busy reader

It needs the programs of `tools/dev bench deployed`, and a few GiB of disk for each store and round. Each turn goes
to standard error at once, and the table of all rounds to standard output at the end, also after Ctrl-C. Exits with 1 if
a turn fails; the others still run. tools/bench/shared/__init__.py describes the method and the columns.
"""

import argparse
import resource
import sys
from collections.abc import Sequence
from fnmatch import fnmatchcase

import msgspec

from tools.bench.deployed.programs import versions
from tools.bench.deployed.setup import check_common, common_parser, items, prepared
from tools.bench.deployed.store import HOSTS
from tools.bench.machine import MIB, description, touch_memory
from tools.bench.shared.crowds import CROWDS, LIGHT
from tools.bench.shared.neighbours import NEIGHBOURS
from tools.bench.shared.results import Results, markdown
from tools.bench.shared.turns import ROWS, Options, Turns

#: {nodes: stores}
STORES = {1: ["dynafs", "minio"], 3: ["dynafs", "dynafs-4+2", "minio"], 4: ["dynafs", "dynafs-4+2", "minio"]}
GROUPS = {"busy": list(NEIGHBOURS), "light": list(LIGHT), "crowds": list(CROWDS)}
SECONDS_MIN, SECONDS_MAX = 0.1, 60


def main() -> int:
    """Measure, and print the table."""
    chosen = _arguments()
    options = Options(
        chosen.rounds, chosen.seconds, chosen.crowd_seconds, is_same_client=chosen.same_client, is_proxied=chosen.nginx
    )
    # A crowd needs about as many descriptors as the usual soft limit allows.
    _, descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors_max, descriptors_max))
    # With nginx on loopback, the neighbour would have the address of the trusted proxy.
    with prepared(chosen, proxy_host=HOSTS[0]) as (stores, files):
        results = Results({"nodes": chosen.nodes} | options._asdict() | description() | versions(chosen.programs))
        touch_memory(512 * MIB)
        try:
            Turns(results, files, options).run(stores, matching(chosen.neighbours))
        except KeyboardInterrupt:
            results.failures.append("the run was interrupted")
        finally:
            print(markdown(results), flush=True)
            if chosen.json:
                chosen.json.write_bytes(msgspec.json.encode(results) + b"\n")
    for failure in results.failures:
        print(f"failed: {failure}", file=sys.stderr)
    return 1 if results.failures else 0


def matching(patterns: Sequence[str]) -> list[str]:
    """Return the neighbours that match a pattern or belong to a named group, in the order in which they run."""
    return [name for name in ROWS if any(fnmatchcase(name, one) or name in GROUPS.get(one, ()) for one in patterns)]


def _arguments() -> argparse.Namespace:
    parser = common_parser("shared", __doc__, STORES)
    parser.epilog = "groups of neighbours (a bare number is that of their connections):"
    for group, names in GROUPS.items():
        parser.epilog += f"\n  {group}" + "".join(f"\n    {name:<20}{ROWS[name].summary}" for name in names)
    add = parser.add_argument
    add("--neighbours", type=items, default=["busy"], help="names, patterns or groups; default: busy")
    add("--stores", type=items, default=STORES[1], help="default: dynafs,minio; a cluster can also run dynafs-4+2")
    add("--seconds", type=float, default=1.0, help="of the neighbour alone, of small GETs and of PUTs; default: 1")
    add("--crowd-seconds", type=float, default=20.0, help="of the measurement beside a crowd; default: 20")
    add("--same-client", action="store_true", help="the client has its neighbour's key and address")
    add("--nginx", action="store_true", help="put the manual's nginx in front of each store")
    chosen = parser.parse_args()
    check_common(parser, chosen, STORES[chosen.nodes])
    for pattern in chosen.neighbours:
        if not matching([pattern]):
            parser.error(f"--neighbours: {pattern!r} matches none of {', '.join([*GROUPS, *ROWS])}")
    if (chosen.same_client or chosen.nginx) and matching(chosen.neighbours) - NEIGHBOURS.keys():
        parser.error("--same-client and --nginx apply only to busy neighbours")
    for option, seconds in {"--seconds": chosen.seconds, "--crowd-seconds": chosen.crowd_seconds}.items():
        if not SECONDS_MIN <= seconds <= SECONDS_MAX:
            parser.error(f"{option}: use {SECONDS_MIN} to {SECONDS_MAX}")
    return chosen


if __name__ == "__main__":
    sys.exit(main())
