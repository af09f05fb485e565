"""What encryption costs PUTs and GETs of 16 MiB on three nodes, and how SSE-C compares with Garage's.

The variants take turns, and each round reverses their order. Garage has its default settings, so it does not flush.

tools/dev bench encryption [--rounds 3] [--seconds 2] [--puts 4]
"""

import argparse
import asyncio
import os
import tempfile
from base64 import b64encode
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from hashlib import md5
from pathlib import Path
from statistics import median
from typing import NamedTuple

from dynafs.client import DynafsClient
from dynafs.config.master_key import key_fingerprint
from dynafs.http.s3.header_names import CUSTOMER, ENCRYPTION
from tools.bench import machine
from tools.bench.peers.load import Load, request_once, write_once
from tools.bench.peers.request_cases import LOADS, measure_load
from tools.bench.peers.results import CaseFailed, Sample
from tools.bench.peers.stores import DynafsStore, PeerStore, Store, running
from tools.bench.s3_requests import BUCKET

MASTER_KEY, KEY = os.urandom(32), os.urandom(32)
SSE_C = dict(zip(CUSTOMER, ("AES256", b64encode(KEY).decode(), b64encode(md5(KEY).digest()).decode()), strict=True))
SIZE_BYTES = LOADS["put_16m"].size_bytes
#: For each node.
GET_FILES = 2
LIMIT_S, SETTLE_S_MAX = 60, 0.5


class Variant(NamedTuple):
    """headers: of its PUTs."""

    name: str
    store: Store
    headers: Mapping[str, str]

    def requests(self, method: str, folder: str, count: int) -> tuple[Load, list[list[str]]]:
        """Return the load, and each node's URLs for this many files."""
        fields = {name: value for name, value in self.headers.items() if method == "PUT" or name in CUSTOMER}
        load = LOADS[f"{method.lower()}_16m"]._replace(headers=tuple(map(": ".join, fields.items())))
        folders = [f"{url}/{BUCKET}/{self.name}/{folder}/{node}" for node, url in enumerate(self.store.urls)]
        sign = self.store.signer.sign
        return load, [[sign(method, f"{one}/{number}", fields=fields)[0] for number in range(count)] for one in folders]

    async def get(self, seconds: int) -> Sample:
        """Read the same files again and again. Raises CaseFailed."""
        sample = await measure_load(self.store, seconds, *self.requests("GET", "get", GET_FILES))
        if sample["failed"] or not sample["rate"]:
            raise CaseFailed(f"{self.name}: GETs failed, or none ended within a turn: {sample}")
        return sample

    async def put(self, count: int) -> Sample:
        """Write this many files through each node; a turn of fixed length would cut off too many. Raises CaseFailed."""
        total, before_s = count * len(self.store.urls), machine.cpu_s(self.store.pids())
        took_s = await write_once(*self.requests("PUT", os.urandom(4).hex(), count), LIMIT_S)
        return {"rate": total / took_s, "cpu_ms": 1000 * (machine.cpu_s(self.store.pids()) - before_s) / total}


async def compare(
    variants: Sequence[Variant], method: str, rounds: int, turn: Callable[[Variant], Awaitable[Sample]]
) -> None:
    """Print the medians of each variant, and its rate relative to the first one's."""
    samples: dict[str, list[Sample]] = {one.name: [] for one in variants}
    for number in range(rounds):
        for one in variants[:: -1 if number % 2 else 1]:
            samples[one.name].append(await turn(one))
            await one.store.settle(SETTLE_S_MAX)
    rates = {name: [run["rate"] * SIZE_BYTES / machine.MIB for run in runs] for name, runs in samples.items()}
    for name, own in rates.items():
        share, cpu_ms = median(own) / median(rates[variants[0].name]), median(run["cpu_ms"] for run in samples[name])
        print(
            f"{method} {name:13} {median(own):5.0f} MiB/s ({min(own):.0f} to {max(own):.0f})  "
            f"{share:.2f} of {variants[0].name}  cpu {cpu_ms:.0f} ms"
        )


async def measure(work: Path, rounds: int, seconds: int, puts: int) -> None:
    """Compare the variants on new clusters."""
    ours = DynafsStore("dynafs", work / "dynafs")
    for node in ours.cluster.names:
        ours.cluster.environment[node] = {"DYNAFS_MASTER_KEY": b64encode(MASTER_KEY).decode()}
    async with running(ours), running(PeerStore("garage", work / "garage")) as garage:
        async with DynafsClient(ours.native_urls[0]) as client:
            await client.turn_on_encryption(key_fingerprint(MASTER_KEY))
        variants = (
            Variant("plain", ours, {}),
            Variant("sse-s3", ours, {ENCRYPTION: "AES256"}),
            Variant("sse-c", ours, SSE_C),
            Variant("garage-sse-c", garage, SSE_C),
        )
        for one in variants:
            await write_once(*one.requests("PUT", "get", GET_FILES), LIMIT_S)
            await request_once(*one.requests("GET", "get", GET_FILES), LIMIT_S)  # warms the caches
            await one.store.settle(SETTLE_S_MAX)
        await compare(variants, "GET", rounds, partial(Variant.get, seconds=seconds))
        await compare(variants, "PUT", rounds, partial(Variant.put, count=puts))


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=2, help="length of a turn of GETs")
    parser.add_argument("--puts", type=int, default=4, help="through each node in a turn")
    parser.add_argument("--data", type=Path, default=None)
    chosen = parser.parse_args()
    print(machine.heading())
    with tempfile.TemporaryDirectory(dir=chosen.data) as work:
        asyncio.run(measure(Path(work), chosen.rounds, chosen.seconds, chosen.puts))


if __name__ == "__main__":
    main()
