#!/usr/bin/env python3
"""What a bucket policy of 20 statements costs a 4 KiB GET, on three real nodes. Needs wrk.

Two buckets with the same files, one with the policy, are read in turns through both APIs. Every statement is about
GetObject for everyone. Four match the files, and three of those have conditions: on address, user agent and time.

tools/dev bench policies [--rounds 9] [--seconds 3]
"""

import argparse
import asyncio
import json
import sys
import tempfile
from pathlib import Path
from statistics import median

from dynafs.client import DynafsClient
from dynafs.cluster.jobs.tasks import gather_bounded
from dynafs.errors import ServerRefused
from tools.bench import machine
from tools.bench.peers.load import Load, run_for
from tools.bench.peers.request_cases import GET_FILES, LOADS, measure_load
from tools.bench.peers.results import Sample
from tools.bench.peers.stores import DynafsStore, running

LOAD = LOADS["get_4k"]
PATHS = [f"files/{number}" for number in range(GET_FILES[LOAD.size_bytes])]
PLAIN, GUARDED = BUCKETS = ("plain", "guarded")
STATEMENTS = 20
#: Requests, and each node's URLs.
Variant = tuple[Load, list[list[str]]]


def urls_of(store: DynafsStore, api: str, bucket: str) -> list[list[str]]:
    """Return each node's URLs of the files of one bucket, in S3 or the native API."""
    if api == "s3":
        return [[store.url("GET", f"/{path}", node, bucket) for path in PATHS] for node in range(len(store.urls))]
    return [[f"{url}/v1/files/{bucket}/{path}" for path in PATHS] for url in store.native_urls]


def policy() -> str:
    """Return the policy of the guarded bucket."""
    rules: list[tuple[str, str, dict[str, object]]] = [
        ("Deny", "*", {"NotIpAddress": {"aws:SourceIp": ["10.0.0.0/8", "127.0.0.0/8"]}}),
        ("Deny", "*", {"StringLike": {"aws:UserAgent": "*crawler*"}}),
        ("Deny", "*", {"DateLessThan": {"aws:CurrentTime": "2020-01-01T00:00:00Z"}}),
        ("Deny", "*.key", {}),
        ("Allow", "files/*", {}),
    ]
    rules += [("Deny" if number % 2 else "Allow", f"team-{number}/*", {}) for number in range(len(rules), STATEMENTS)]
    common = {"Principal": "*", "Action": "s3:GetObject"}
    statements = [
        {**common, "Effect": effect, "Resource": f"arn:aws:s3:::{GUARDED}/{path}", "Condition": condition}
        for effect, path, condition in rules
    ]
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


async def prepare(store: DynafsStore) -> None:
    """Store the files and the policy, and wait until every node enforces it."""
    async with DynafsClient(store.native_urls[0]) as client:
        for bucket in BUCKETS:
            await client.put(bucket, "denied.key", b"")
            puts = (client.put(bucket, path, bytes(LOAD.size_bytes)) for path in PATHS)
            await gather_bounded(puts, LOAD.connections)
        await client.set_bucket_policy(GUARDED, policy())
    for url in store.native_urls:
        async with asyncio.timeout(30), DynafsClient(url, is_ring_aware=False) as client:
            try:
                while True:
                    await client.describe(GUARDED, "denied.key")
                    await asyncio.sleep(0.1)
            except ServerRefused as error:
                if error.status != 403:
                    raise


async def compare(
    store: DynafsStore, api: str, variants: dict[str, Variant], rounds: int, seconds: int, aim: float = 0.1
) -> None:
    """Print the medians, and the cost of the second variant within rounds. The order alternates, so that drift favours
    neither."""
    results: dict[str, list[Sample]] = {name: [] for name in variants}
    for variant in variants.values():
        await run_for(1, *variant)  # warms the caches
    for number in range(rounds):
        for name in reversed(variants) if number % 2 else variants:
            results[name].append(await measure_load(store, seconds, *variants[name]))
    for name, runs in results.items():
        if failed := sum(run["failed"] for run in runs):
            sys.exit(f"{api}: {failed} requests for {name} failed")
        rate, cpu_ms = median(run["rate"] for run in runs), median(run["cpu_ms"] for run in runs)
        print(f"{api:7} {name:8} {rate:7.0f}/s   cpu {cpu_ms:.3f} ms")
    costs = [first["rate"] / second["rate"] - 1 for first, second in zip(*results.values(), strict=True)]
    print(f"{api:7} cost {median(costs):+.1%} (rounds: {min(costs):+.1%} to {max(costs):+.1%}; aim: under {aim:.0%})")


async def measure(work: Path, rounds: int, seconds: int) -> None:
    """Compare the buckets through both APIs, on a new cluster."""
    async with running(DynafsStore("dynafs", work / "dynafs")) as store:
        await prepare(store)
        for api in ("native", "s3"):
            await compare(store, api, {one: (LOAD, urls_of(store, api, one)) for one in BUCKETS}, rounds, seconds)


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--seconds", type=int, default=3, help="for each bucket in a round")
    parser.add_argument("--data", type=Path, default=None)
    chosen = parser.parse_args()
    print(machine.heading())
    with tempfile.TemporaryDirectory(dir=chosen.data) as work:
        asyncio.run(measure(Path(work), chosen.rounds, chosen.seconds))


if __name__ == "__main__":
    main()
