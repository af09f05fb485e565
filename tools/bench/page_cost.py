"""The processor time of all nodes for one S3 listing page of 1,000 names, in clusters of several sizes.

    tools/dev bench page [--nodes 3 12] [--against REV]... [--rounds 5] [--pages 30]

Every node holds 1,500 files, so each could fill a page by itself. All clusters run at the same time and take turns.
The figures include what the nodes do anyway meanwhile, such as pings.
"""

import argparse
import asyncio
import statistics
import tempfile
from contextlib import AsyncExitStack
from pathlib import Path

from dynafs.client import DynafsClient
from dynafs.cluster.jobs.tasks import gather_bounded
from tools.bench.machine import cpu_s, heading
from tools.bench.peers.load import send
from tools.bench.peers.results import CaseFailed
from tools.bench.peers.stores import DynafsStore, running
from tools.bench.s3_requests import BUCKET
from tools.checkout import ROOT, UnknownRevision, checked_out

PAGE, COPIES, FILES_PER_NODE = 1000, 3, 1500
WRITERS, SETTLE_S = 32, 5.0


async def _fill(store: DynafsStore) -> None:
    numbers = range(FILES_PER_NODE * len(store.urls) // COPIES)
    async with DynafsClient(store.native_urls[0]) as client:
        await gather_bounded((client.put(BUCKET, f"list/{number:06}", b"x") for number in numbers), WRITERS)
    await store.settle(SETTLE_S)


async def _page_ms(store: DynafsStore, pages: int) -> float:
    url, before_s = store.url("GET", f"?list-type=2&prefix=list/&max-keys={PAGE}"), cpu_s(store.pids())
    for _ in range(pages):
        if (count := (await send("GET", url)).count(b"<Contents>")) != PAGE:
            raise CaseFailed(f"{store.name} listed {count} files instead of {PAGE}")
    return 1000 * (cpu_s(store.pids()) - before_s) / pages


async def _compare(work: Path, sources: dict[str, Path], chosen: argparse.Namespace) -> None:
    found: dict[tuple[str, int], list[float]] = {(name, size): [] for name in sources for size in chosen.nodes}
    async with AsyncExitStack() as stack:
        stores = {}
        for number, (name, size) in enumerate(found):
            store = DynafsStore(name, work / f"cluster{number}", sources[name], size)
            stores[name, size] = await stack.enter_async_context(running(store))
            await _fill(store)
        for number in range(chosen.rounds):
            for case in list(found)[:: -1 if number % 2 else 1]:
                found[case].append(await _page_ms(stores[case], chosen.pages))
    print(heading())
    print("| code | nodes | CPU ms per page | ratio |\n| --- | ---: | ---: | ---: |")
    for (name, size), rounds in found.items():
        ratio = statistics.median(one / first for one, first in zip(rounds, found[name, chosen.nodes[0]], strict=True))
        print(f"| {name} | {size} | {statistics.median(rounds):.1f} | {ratio:.2f} |")


def main() -> None:
    """Measure and print a table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=int, nargs="+", default=[3, 12], help="ratios are to the first size")
    parser.add_argument("--against", action="append", default=[], metavar="REV", help="also run this commit")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--pages", type=int, default=30, help="requests in one turn")
    chosen = parser.parse_args()
    if min(chosen.nodes) < COPIES or chosen.rounds < 1 or chosen.pages < 10:
        parser.error(f"at least {COPIES} nodes, 1 round and 10 pages are needed")
    (ROOT / ".dynafs").mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=ROOT / ".dynafs") as work:
        try:
            others = {one: checked_out(one, Path(work, f"code{number}")) for number, one in enumerate(chosen.against)}
        except UnknownRevision as error:
            parser.error(str(error))
        asyncio.run(_compare(Path(work), {"this checkout": ROOT, **others}, chosen))


if __name__ == "__main__":
    main()
