"""Small S3 requests to one machine with one copy, with one node and with several: `tools/dev bench cores`.

Through the shared port, a request may reach a node that has to ask the owner. The rows "at owners" send native requests
straight to it, as the Python client does. wrk runs on the same cores, so the last column also gives the ratio that the
busiest node's processor time would allow with a free core for each node.
"""

import argparse
import asyncio
import tempfile
from collections import defaultdict
from contextlib import AsyncExitStack
from pathlib import Path
from statistics import median
from typing import NamedTuple

from dynafs.api.keys import UrlToSign
from tests.support.machines import NODES_MAX, Machine
from tools.bench.machine import cpu_s, heading
from tools.bench.peers.load import Load, run_for
from tools.bench.peers.results import CaseFailed
from tools.bench.s3_requests import BUCKET, Signer

FILES, SIZE_BYTES, CONNECTIONS = 400, 4096, 64


class Target(NamedTuple):
    """A running machine. urls: {(method, way): a list for each port}."""

    pids: list[int]
    urls: dict[tuple[str, str], list[list[str]]]


class Run(NamedTuple):
    """Requests a second, and processor time per request: of all nodes, and of the busiest."""

    rate: float
    cpu_ms: float
    busiest_ms: float


async def start(stack: AsyncExitStack, folder: Path, count: int) -> Target:
    """Start a machine with so many nodes, and store the files."""
    machine = Machine(folder, f"with{count}")
    machine.variables["DYNAFS_CLUSTER_PARTITIONS"] = "256"
    stack.push_async_callback(machine.stop)
    await machine.start([folder / machine.name], f"--nodes-per-disk={count}", event="node.started")
    await machine.settled(count)
    urls = defaultdict[tuple[str, str], dict[str, list[str]]](lambda: defaultdict(list))
    async with machine.client() as client:
        made = await client.make_key("bench", grants={"*": ("admin",)})
        signer, s3 = Signer(made.key.id, made.secret, is_presigned=True), f"http://127.0.0.1:{machine.s3_port}"
        for path in map(str, range(FILES)):
            await client.put(BUCKET, path, bytes(SIZE_BYTES))
            owner = (await client.locate(BUCKET, path)).nodes[0].http
            for method in ("PUT", "GET"):
                urls[method, "S3, shared port"][s3].append(signer.sign(method, f"{s3}/{BUCKET}/{path}")[0])
                signed = await client.sign_url(UrlToSign(bucket=BUCKET, path=path, method=method))
                urls[method, "native, at owners"][owner].append(f"http://{owner}/v1/{signed.url.partition('/v1/')[2]}")
    pids = [one["pid"] for one in machine.events("node.started")]
    return Target(pids, {case: list(by_port.values()) for case, by_port in urls.items()})


async def measure(target: Target, case: tuple[str, str], seconds: int) -> Run:
    """Run one case. Raises CaseFailed."""
    before, urls = {pid: cpu_s([pid]) for pid in target.pids}, target.urls[case]
    served = await run_for(seconds, Load(case[0], SIZE_BYTES, CONNECTIONS // len(urls)), urls)
    if served.failed or not served.requests:
        raise CaseFailed(f"{served.failed} of {served.requests} requests failed")
    used_ms = [1000 * (cpu_s([pid]) - before[pid]) / served.requests for pid in target.pids]
    return Run(served.rate, sum(used_ms), max(used_ms))


async def compare(nodes: int, rounds: int, seconds: int) -> None:
    """Measure both machines in turns, and print the medians."""
    async with AsyncExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="dynafs-")))
        targets = [await start(stack, folder, count) for count in (1, nodes)]
        print(f"{heading()}\n\n| 4 KiB | 1 node, /s | {nodes} nodes, /s | ratio | CPU ms each | by the busiest node |")
        print("| --- | --: | --: | --: | --: | --: |")
        for case in targets[0].urls:
            runs = [[await measure(target, case, seconds) for target in targets] for _ in range(rounds)]
            one, more = (Run(*map(median, zip(*own, strict=True))) for own in zip(*runs, strict=True))
            print(
                f"| {' '.join(case)} | {one.rate:.0f} | {more.rate:.0f} | {more.rate / one.rate:.2f} "
                f"| {one.cpu_ms:.3f}, {more.cpu_ms:.3f} | {one.busiest_ms / more.busiest_ms:.2f} |"
            )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=2, choices=range(2, NODES_MAX + 1))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=3)
    asyncio.run(compare(**vars(parser.parse_args())))
