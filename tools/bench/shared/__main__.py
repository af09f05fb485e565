"""What one client gets while a neighbour keeps the store busy: dynafs beside MinIO, with TLS and encrypted peers.

    tools/dev bench shared                                  one node each, all neighbours
    tools/dev bench shared --nodes 3 --against HEAD~3       three nodes, and also that commit
    tools/dev bench shared --neighbours 'none,small_*' --stores dynafs --rounds 1

It needs the programs of `tools/dev bench deployed`, and a few GiB of disk for each store and round. Each turn goes
to standard error at once, and the table of all rounds to standard output at the end, also after Ctrl-C. Exits with 1 if
a turn fails; the others still run. dynafs/docs/internals/testing.md describes the method and the columns.
"""

import argparse
import sys

import msgspec

from tools.bench.deployed.programs import versions
from tools.bench.deployed.setup import check_common, common_parser, items, prepared
from tools.bench.deployed.store import HOSTS
from tools.bench.machine import MIB, description, touch_memory
from tools.bench.shared.neighbours import NEIGHBOURS, matching
from tools.bench.shared.results import Results, markdown
from tools.bench.shared.turns import Options, Turns

#: {nodes: stores}
STORES = {1: ["dynafs", "minio"], 3: ["dynafs", "dynafs-4+2", "minio"]}
SECONDS_MIN, SECONDS_MAX = 0.1, 60


def main() -> int:
    """Measure, and print the table."""
    chosen = _arguments()
    options = Options(chosen.rounds, chosen.seconds, is_same_client=chosen.same_client, is_proxied=chosen.nginx)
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


def _arguments() -> argparse.Namespace:
    parser = common_parser("shared", __doc__)
    parser.epilog = "neighbours (the number is that of their connections):\n" + "\n".join(
        f"  {name:<20}{neighbour.summary}" for name, neighbour in NEIGHBOURS.items()
    )
    add = parser.add_argument
    add("--neighbours", type=items, default=["*"], help="names or patterns; default: all")
    add("--stores", type=items, default=STORES[1], help="default: dynafs,minio; three nodes can also run dynafs-4+2")
    add("--seconds", type=float, default=1.0, help="of the neighbour alone, of small GETs and of PUTs; default: 1")
    add("--same-client", action="store_true", help="the client has its neighbour's key and address")
    add("--nginx", action="store_true", help="put the manual's nginx in front of each store")
    chosen = parser.parse_args()
    check_common(parser, chosen, STORES[chosen.nodes])
    for pattern in chosen.neighbours:
        if not matching([pattern]):
            parser.error(f"--neighbours: {pattern!r} matches none of {', '.join(NEIGHBOURS)}")
    if not SECONDS_MIN <= chosen.seconds <= SECONDS_MAX:
        parser.error(f"--seconds: use {SECONDS_MIN} to {SECONDS_MAX}")
    return chosen


if __name__ == "__main__":
    sys.exit(main())
