"""The memory and disk space of one node, for docs/operating/sizing.md: `tools/dev bench sizing`.

With --start: the time from a first start to the first stored object, and the idle memory, of `dynafs minio server`
beside MinIO. That needs ip, unshare and the right to create user namespaces. MinIO is taken from PATH, or installed
from conda-forge with micromamba.
"""

import argparse
import asyncio
import os
import tempfile
from pathlib import Path

from dynafs.client import DynafsClient
from tests.support.processes import ProcessCluster
from tools.bench import first_object

#: (number of files, bytes of each)
LOADS = ((5000, 1 << 10), (1000, 100 << 10), (16, 16 << 20))
WRITERS = 16


def _memory_mib(pid: int) -> int:
    return int(Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0]) >> 10


async def _write(client: DynafsClient, numbers: range, size_bytes: int) -> None:
    for _ in numbers:
        await client.put("demo", f"photos/{os.urandom(16).hex()}", await asyncio.to_thread(os.urandom, size_bytes))


async def measure(folder: Path, count: int, size_bytes: int) -> str:
    """Fill a new node with random files, and return what they cost."""
    cluster = ProcessCluster(folder, 1)
    try:
        await cluster.start()
        pid = cluster.processes["n1"].pid
        idle = _memory_mib(pid)
        async with DynafsClient(cluster.url("n1")) as client:
            await asyncio.gather(*(_write(client, range(i, count, WRITERS), size_bytes) for i in range(WRITERS)))
        peak = _memory_mib(pid)
        # A start turns the log into tables.
        await cluster.stop()
        await cluster.start()
    finally:
        await cluster.stop()
    index, segments = (
        sum(file.stat().st_size for file in cluster.data("n1").glob(pattern)) // count
        for pattern in ("index/*.sst", "segments/*")
    )
    return f"{count} x {size_bytes} B: index {index} B, segments {segments} B each; memory {idle} to {peak} MiB"


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--start", action="store_true", help="compare a first start with MinIO's instead")
    parser.add_argument("--rounds", type=int, default=5, help="with --start: turns of each store")
    parser.add_argument("--idle-seconds", type=float, default=15, help="with --start: the wait before memory is read")
    chosen = parser.parse_args()
    if chosen.start:
        first_object.compare(chosen.rounds, chosen.idle_seconds)
        return
    for load in LOADS:
        with tempfile.TemporaryDirectory() as scratch:
            print(asyncio.run(measure(Path(scratch), *load)))


if __name__ == "__main__":
    main()
