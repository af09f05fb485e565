"""`dynafs find` beside `mc find` on MinIO, by name, size and tag, on three nodes each.

One object in a thousand matches each search. The times are medians of whole commands, whose results are checked.
With --alone there is no MinIO, and each number of --files is reached by adding to the same bucket. Memory is the
largest peak of a node during the searches, how much of that they have added, and the peak of the command.

tools/dev bench find [--files 150000]
tools/dev bench find --alone --files 150000,1500000
"""

import argparse
import asyncio
import os
import random
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import median
from typing import NamedTuple

from aiohttp import ClientSession
from yarl import URL

from dynafs.client.requests.retries import for_each
from tools.bench import machine, minio_cluster
from tools.bench.peers.stores import DynafsStore, PeerStore, Store, running
from tools.bench.programs import conda_program
from tools.bench.s3_requests import BUCKET

CONNECTIONS, SETTLE_S_MAX, RARITY = 48, 60, 1000
SMALL_BYTES, LARGE_BYTES = 256, 8192
TAGGING = b"<Tagging><TagSet><Tag><Key>state</Key><Value>urgent</Value></Tag></TagSet></Tagging>"


class Case(NamedTuple):
    """remainder: of the numbers of the objects that match. aim: how many times as fast as mc."""

    remainder: int
    ours: tuple[str, str]
    theirs: tuple[str, str]
    aim: int


CASES = {
    "name": Case(0, ("--name", "*.mp4"), ("--name", "*.mp4"), 10),
    "size": Case(1, ("--larger", "4KiB"), ("--larger", "4KiB"), 3),
    "tag": Case(2, ("--tag", "state=urgent"), ("--tags", "state=urgent"), 3),
}


class Run(NamedTuple):
    """cpu_s: of the nodes. peak_bytes: of the command."""

    took_s: float
    cpu_s: float
    peak_bytes: int


def key_of(number: int) -> str:
    suffix = "mp4" if number % RARITY == CASES["name"].remainder else "jpg"
    return f"{number // 10_000:03}/{number // 500 % 20:02}/photo-{number:08}.{suffix}"


async def fill(store: Store, numbers: range) -> None:
    """Write the objects with these numbers, through all nodes."""

    async def write(number: int) -> None:
        key, node = key_of(number), number % len(store.urls)
        size_bytes = LARGE_BYTES if number % RARITY == CASES["size"].remainder else SMALL_BYTES
        requests = [(f"/{key}", random.randbytes(size_bytes))]
        requests += [(f"/{key}?tagging", TAGGING)] if number % RARITY == CASES["tag"].remainder else []
        for target, body in requests:
            async with http.put(URL(store.url("PUT", target, node), encoded=True), data=body) as response:
                response.raise_for_status()

    async with ClientSession() as http:
        await for_each(numbers, write, CONNECTIONS)
    await store.settle(SETTLE_S_MAX)


def run(store: Store, command: Sequence[str], environment: Mapping[str, str], expected: list[str]) -> Run:
    """Run a search, and exit unless it prints exactly the expected keys."""
    cpu_s = machine.cpu_s(store.pids())
    with tempfile.NamedTemporaryFile("r") as peak:
        # A child of this process would inherit its peak, so a small one starts the command and reports for it.
        timed = [sys.executable, "-S", "-c", _REPORT_PEAK, peak.name, *command]
        output = subprocess.run(timed, env=os.environ | environment, stdout=subprocess.PIPE, check=True).stdout
        took_s, peak_kib = peak.read().split()
    found = sorted(line.partition(f"{BUCKET}/")[2] for line in output.decode().splitlines())
    if found != expected:
        sys.exit(f"{' '.join(command)} has found {len(found)} objects, not the expected {len(expected)}")
    return Run(float(took_s), machine.cpu_s(store.pids()) - cpu_s, int(peak_kib) << 10)


_REPORT_PEAK = """
import os, sys, time
began_s = time.monotonic()
_, status, usage = os.wait4(os.posix_spawn(sys.argv[2], sys.argv[2:], os.environ), 0)
open(sys.argv[1], "w").write(f"{time.monotonic() - began_s} {usage.ru_maxrss}")
sys.exit(status != 0)
"""


def measure(store: Store, case: Case, files: int, rounds: int) -> Run:
    """Return the medians of a case, after one run that is not counted."""
    if isinstance(store, DynafsStore):
        command = [str(Path(sys.executable).with_name("dynafs")), "find", BUCKET, *case.ours]
        environment = {"DYNAFS_URL": store.native_urls[0]}
    else:
        command = [mc_program(), "--config-dir", str(store.folder / "mc"), "find", f"store/{BUCKET}", *case.theirs]
        address = store.urls[0].replace("://", f"://{store.signer.key_id}:{store.signer.secret}@")
        environment = {"MC_HOST_store": address}
    expected = [key_of(one) for one in range(case.remainder, files, RARITY)]
    runs = [run(store, command, environment, expected) for _ in range(rounds + 1)][1:]
    return Run(*map(median, zip(*runs, strict=True)))


def mc_program() -> str:
    return conda_program("mc", "minio-client")


async def measure_store(store: Store, chosen: argparse.Namespace) -> dict[tuple[int, str], float]:
    """Print the figures of one system, and return {(objects, case): seconds}."""
    times = {}
    async with running(store):
        for before, files in zip([0, *chosen.files], chosen.files, strict=False):
            await fill(store, range(before, files))
            for name, case in CASES.items():
                idle = {pid: machine.resident_bytes(pid) for pid in store.pids()}
                for pid in idle:
                    machine.reset_peak_resident(pid)
                found = await asyncio.to_thread(measure, store, case, files, chosen.rounds)
                peaks = {pid: machine.peak_resident_bytes(pid) for pid in idle}
                added_bytes = max(peaks[pid] - idle[pid] for pid in idle)
                print(
                    f"  {store.name:7}{files:>10,} by {name:5}{found.took_s:7.2f} s"
                    f"   nodes' cpu {found.cpu_s:6.2f} s   "
                    f"node {max(peaks.values()) >> 20} MiB (+{added_bytes >> 20})   "
                    f"command {int(found.peak_bytes) >> 20} MiB",
                    flush=True,
                )
                times[files, name] = found.took_s
    return times


async def compare(work: Path, chosen: argparse.Namespace) -> None:
    """Measure one system after the other, and print the ratios."""
    ours = await measure_store(DynafsStore("dynafs", work / "dynafs"), chosen)
    first, last = chosen.files[0], chosen.files[-1]
    for name in CASES if last > first else ():
        print(f"by {name}: {last / first:g} times the objects take {ours[last, name] / ours[first, name]:.1f}x")
    if not chosen.alone:
        for (files, name), took_s in (await measure_store(PeerStore("minio", work / "minio"), chosen)).items():
            print(f"by {name} among {files:,}: {took_s / ours[files, name]:.1f}x mc's speed (aim: {CASES[name].aim}x)")


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--files", type=lambda text: sorted(map(int, text.split(","))), default=[150_000])
    parser.add_argument("--alone", action="store_true", help="without MinIO")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--data", type=Path, default=None)
    chosen = parser.parse_args()
    if not chosen.alone:
        mc_program()
        minio_cluster.isolate()
    print(machine.heading())
    with tempfile.TemporaryDirectory(dir=chosen.data) as work:
        asyncio.run(compare(Path(work), chosen))


if __name__ == "__main__":
    main()
