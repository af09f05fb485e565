"""The work of listings and jobs in simulated clusters of several sizes, with the same data per node.

    tools/dev bench nodes [3 12 48]

Prints the counts behind docs/internals/scaling.md, which are the same on every machine.
"""

import argparse
from collections.abc import Callable, Iterable

from dynafs.core.files import VersionKind
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from dynafs.core.files.name import OUTCOMES_BUCKET
from dynafs.objects.catalog.versions import START
from tools.bench.counted_cluster import CountedCluster, Work, with_cluster

COPIES, PAGE = 3, 1000
#: What each node adds to the cluster.
FILES, VERSIONED, RESULTS, DELETES = 1000, 500, 250, 250
#: {what was done: its work}
Counts = dict[str, Work]


async def measure(cluster: CountedCluster) -> tuple[Counts, Counts]:
    """Return the work of listings, and that of jobs."""
    services, nodes, quorum = cluster.services, len(cluster.world.names), cluster.services.own_quorum

    def paths(per_node: int) -> list[str]:
        return [f"{number % PAGE:03}/{number:06}" for number in range(per_node * nodes)]

    await cluster.fill("gone", paths(DELETES), VersionKind.TOMBSTONE)
    cluster.world.sleep(days=8)
    await cluster.fill("files", paths(FILES))
    await cluster.fill(OUTCOMES_BUCKET, paths(RESULTS))
    await cluster.fill_versioned("versions", paths(VERSIONED))
    await services.lifecycle.set("versions", Lifecycle((LifecycleRule(id="old", noncurrent_days=30),)))
    listings = {
        "1,000 files": await cluster.count(services.lister.page("files", "", "", b"", PAGE, quorum)),
        "1,000 versions": await cluster.count(services.versions.page("versions", "", "", START, PAGE, quorum)),
        "1,000 large folders": await cluster.count(services.lister.page("files", "", "/", b"", PAGE, quorum)),
    }
    jobs = {name: await cluster.count(cluster.run(name, "n1")) for name in ("census", "recount")}
    for name in ("anti-entropy", "ring", "expiry", "lifecycle", "walk"):
        jobs[name] = await cluster.count(cluster.run(name))
    jobs["refill"] = await cluster.count(cluster.replace_disk("n2"))
    return listings, jobs


def table(title: str, of_size: dict[int, Counts], combine: Callable[[Iterable[int]], int]) -> str:
    """Return a Markdown table. combine: makes one figure of those of all nodes."""

    def cell(work: Work) -> str:
        requests, rows, size_bytes = (combine([0, *one.values()]) for one in vars(work).values())
        return f"{requests:,} / {rows:,} / {size_bytes >> 10:,}"

    lines = [[title, *(f"{size} nodes" for size in of_size)], ["---", *["---:"] * len(of_size)]]
    lines += [[name, *(cell(one[name]) for one in of_size.values())] for name in next(iter(of_size.values()))]
    return "".join(f"| {' | '.join(line)} |\n" for line in lines)


def main() -> None:
    """Count and print."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("sizes", type=int, nargs="*", default=[3, 12, 48], help="numbers of nodes")
    sizes = parser.parse_args().sizes
    if min(sizes) < COPIES:
        parser.error(f"{COPIES} copies need at least {COPIES} nodes")
    found = {size: with_cluster(size, measure) for size in sizes}
    print("requests served / index rows scanned / KiB received\n")
    print(table("a page, all nodes together", {size: one[0] for size, one in found.items()}, sum))
    print(table("a run, the busiest node", {size: one[1] for size, one in found.items()}, max))


if __name__ == "__main__":
    main()
