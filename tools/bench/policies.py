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
from dynafs.errors import ServerRefused
from dynafs.jobs.tasks import gather_bounded
from tools.bench import machine
from tools.bench.cases import SMALL_CASES, Case, Result
from tools.bench.runs import run_load
from tools.bench.s3_targets import S3Gateway, s3_of_dynafs
from tools.bench.targets import Dynafs

CASE = SMALL_CASES["get_4k"]
PLAIN, GUARDED = BUCKETS = ("plain", "guarded")
STATEMENTS = 20


class Reader(S3Gateway):
    """The files of one bucket, through S3 or the native API."""

    def __init__(self, cluster: Dynafs, api: str, bucket: str) -> None:
        super().__init__(cluster, lambda: s3_of_dynafs(cluster), is_presigned=False)
        self.urls, self.signer = s3_of_dynafs(cluster) if api == "s3" else (cluster.urls, None)
        self._bucket = f"/{bucket}" if api == "s3" else f"/v1/files/{bucket}"

    def prefix(self, case: Case) -> str:
        return f"{self._bucket}/{case.kind}/"


def policy() -> str:
    """Return the policy of the guarded bucket."""
    rules: list[tuple[str, str, dict[str, object]]] = [
        ("Deny", "*", {"NotIpAddress": {"aws:SourceIp": ["10.0.0.0/8", "127.0.0.0/8"]}}),
        ("Deny", "*", {"StringLike": {"aws:UserAgent": "*crawler*"}}),
        ("Deny", "*", {"DateLessThan": {"aws:CurrentTime": "2020-01-01T00:00:00Z"}}),
        ("Deny", "*.key", {}),
        ("Allow", f"{CASE.kind}/*", {}),
    ]
    rules += [("Deny" if number % 2 else "Allow", f"team-{number}/*", {}) for number in range(len(rules), STATEMENTS)]
    common = {"Principal": "*", "Action": "s3:GetObject"}
    statements = [
        {**common, "Effect": effect, "Resource": f"arn:aws:s3:::{GUARDED}/{path}", "Condition": condition}
        for effect, path, condition in rules
    ]
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


async def prepare(cluster: Dynafs) -> None:
    """Store the files and the policy, and wait until every node enforces it."""
    async with DynafsClient(cluster.urls[0]) as client:
        for bucket in BUCKETS:
            await client.put(bucket, "denied.key", b"")
            puts = (client.put(bucket, f"{CASE.kind}/key-{key}", bytes(CASE.size_bytes)) for key in range(CASE.keys))
            await gather_bounded(puts, CASE.connections)
        await client.set_bucket_policy(GUARDED, policy())
    for url in cluster.urls:
        async with asyncio.timeout(30), DynafsClient(url, is_ring_aware=False) as client:
            try:
                while True:
                    await client.describe(GUARDED, "denied.key")
                    await asyncio.sleep(0.1)
            except ServerRefused as error:
                if error.status != 403:
                    raise


def compare(cluster: Dynafs, api: str, rounds: int, seconds: int) -> None:
    """Print the medians, and the cost within rounds. The order alternates, so that drift favours neither bucket."""
    results: dict[str, list[Result]] = {bucket: [] for bucket in BUCKETS}
    for bucket in BUCKETS:
        run_load(Reader(cluster, api, bucket), CASE, 1, "")  # warms the caches
    for number in range(rounds):
        for bucket in reversed(BUCKETS) if number % 2 else BUCKETS:
            results[bucket].append(run_load(Reader(cluster, api, bucket), CASE, seconds, ""))
    for bucket, runs in results.items():
        if failed := sum(run.failed for run in runs):
            sys.exit(f"{api}: {failed} requests for {bucket} failed")
        rate, cpu_ms = median(run.rate for run in runs), median(run.cpu_ms for run in runs)
        print(f"{api:7} {bucket:8} {rate:7.0f}/s   cpu {cpu_ms:.3f} ms")
    costs = [plain.rate / guarded.rate - 1 for plain, guarded in zip(results[PLAIN], results[GUARDED], strict=True)]
    print(f"{api:7} cost {median(costs):+.1%} (rounds: {min(costs):+.1%} to {max(costs):+.1%}; aim: under 10%)")


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--seconds", type=int, default=3, help="for each bucket in a round")
    parser.add_argument("--data", type=Path, default=None)
    chosen = parser.parse_args()
    print(machine.heading())
    with tempfile.TemporaryDirectory(dir=chosen.data) as work:
        cluster = Dynafs(Path(work) / "dynafs")
        try:
            cluster.start()
            asyncio.run(prepare(cluster))
            for api in ("native", "s3"):
                compare(cluster, api, chosen.rounds, chosen.seconds)
        finally:
            cluster.stop()


if __name__ == "__main__":
    main()
