"""What events cost a 4 KiB PUT, and how soon they arrive, on three real nodes. Needs wrk.

Two buckets, one with a rule, are written in turns through both APIs: by 18 clients, and by one that waits for each
response. The webhook runs on the same machine. An event's delay counts from its commit. With --webhook-ms 20 the
webhook is so slow that every event is also stored.

tools/dev bench events [--rounds 5] [--seconds 2] [--webhook-ms 0]
"""

import argparse
import asyncio
import re
import sys
import tempfile
import time
from datetime import datetime
from pathlib import Path
from statistics import median, quantiles
from typing import cast
from uuid import uuid4

from dynafs.client import DynafsClient
from dynafs.core.files.notifications import NotificationRule
from tools.bench import machine
from tools.bench.peers.load import Load
from tools.bench.peers.request_cases import LOADS, PUTS_PER_S, measure_load
from tools.bench.peers.results import Sample
from tools.bench.peers.stores import DynafsStore, running

PLAIN, WATCHED = BUCKETS = ("plain", "watched")
#: (API, nodes that get requests, load of each)
CASES = (("s3", 3, LOADS["put_4k"]), ("native", 3, LOADS["put_4k"]), ("s3", 1, LOADS["put_4k"]._replace(connections=1)))
_ACCEPTED = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
_TIME = re.compile(rb'"eventTime":"([^"]+)"')


class Receiver(asyncio.Protocol):
    """A webhook that does as little as it can, because it shares the cores with the nodes."""

    def __init__(self, delays_ms: list[float], response_s: float = 0.0) -> None:
        self._delays_ms, self._response_s, self._data = delays_ms, response_s, b""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Keep the transport."""
        self._transport = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        """Accept an event once it is complete."""
        self._data += data
        if self._data.endswith(b"}]}") and (found := _TIME.search(self._data)):
            self._delays_ms.append(1000 * (time.time() - datetime.fromisoformat(found[1].decode()).timestamp()))
            self._data = b""
            asyncio.get_running_loop().call_later(self._response_s, self._transport.write, _ACCEPTED)


def new_urls(store: DynafsStore, api: str, bucket: str, node: int, seconds: int) -> list[str]:
    """Return enough URLs of new files for one turn."""
    folder = uuid4().hex[:8]
    paths = [f"/{folder}/{number}" for number in range(PUTS_PER_S * seconds)]
    if api == "s3":
        return [store.url("PUT", path, node, bucket) for path in paths]
    return [f"{store.native_urls[node]}/v1/files/{bucket}{path}" for path in paths]


async def compare(
    store: DynafsStore, case: tuple[str, int, Load], rounds: int, seconds: int, delays_ms: list[float]
) -> None:
    """Print the medians, and the cost within rounds. The order alternates, so that drift favours neither bucket."""
    (api, nodes, load), results = case, {bucket: list[Sample]() for bucket in BUCKETS}
    delays_ms.clear()
    for number in range(rounds):
        for bucket in reversed(BUCKETS) if number % 2 else BUCKETS:
            urls = [new_urls(store, api, bucket, node, seconds) for node in range(nodes)]
            results[bucket].append(await measure_load(store, seconds, load, urls))
            async with asyncio.timeout(60), DynafsClient(store.native_urls[0]) as client:
                while (await client.targets())[0].backlog:  # noqa: ASYNC110
                    await asyncio.sleep(0.2)
    print(f"{api}, connections: {nodes * load.connections}")
    for bucket, runs in results.items():
        if failed := sum(run["failed"] for run in runs):
            sys.exit(f"{failed} requests for {bucket} failed")
        rate, cpu_ms = median(run["rate"] for run in runs), median(run["cpu_ms"] for run in runs)
        print(f"  {bucket:8} {rate:7.0f}/s   cpu {cpu_ms:.3f} ms")
    costs = [plain["rate"] / watched["rate"] - 1 for plain, watched in zip(*results.values(), strict=True)]
    print(f"  cost {median(costs):+.1%} (rounds: {min(costs):+.1%} to {max(costs):+.1%}; aim: under 15%)")
    p99_ms = quantiles(delays_ms, n=100)[-1]
    print(f"  {len(delays_ms)} events: median {median(delays_ms):.1f} ms (aim: under 300), p99 {p99_ms:.1f} ms")


async def measure(work: Path, rounds: int, seconds: int, response_s: float) -> None:
    """Run all cases on a new cluster."""
    delays_ms: list[float] = []
    server = await asyncio.get_running_loop().create_server(lambda: Receiver(delays_ms, response_s), "127.0.0.1", 0)
    async with server, running(DynafsStore("dynafs", work / "dynafs")) as store:
        async with DynafsClient(store.native_urls[0]) as client:
            for bucket in BUCKETS:
                await client.put(bucket, "first", b"")
            await client.set_target("hook", f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/")
            await client.set_notifications(WATCHED, [NotificationRule(target="hook")])
        for case in CASES:
            await compare(store, case, rounds, seconds, delays_ms)


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=2, help="for each bucket in a round")
    parser.add_argument("--webhook-ms", type=float, default=0.0, help="until the webhook responds")
    parser.add_argument("--data", type=Path, default=None)
    chosen = parser.parse_args()
    print(machine.heading())
    with tempfile.TemporaryDirectory(dir=chosen.data) as work:
        asyncio.run(measure(Path(work), chosen.rounds, chosen.seconds, chosen.webhook_ms / 1000))


if __name__ == "__main__":
    main()
