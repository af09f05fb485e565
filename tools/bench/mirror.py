#!/usr/bin/env python3
"""`dynafs mirror` between two single nodes.

small, large: rate and CPU time, in turns with `rclone copy --metadata` at the same parallelism. Needs rclone.
memory: peak memory of a first pass, and of a second one that finds nothing to do.

tools/dev bench mirror [--cases small,large,memory] [--files 20000] [--memory-files 20000,200000] [--rounds 3]
"""

import argparse
import asyncio
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median
from typing import NamedTuple

from aiohttp import ClientSession

from tools.bench import machine
from tools.bench.machine import MIB
from tools.bench.peers.stores import DynafsStore, running

WORKERS, SMALL_BYTES, LARGE_FILES = 16, 4096, 4


class Run(NamedTuple):
    """What one process took."""

    seconds: float
    cpu_s: float
    peak_mib: float


class Sites:
    """Two nodes, which both programs know as `source:` and `target:`."""

    def __init__(self, work: Path, source: DynafsStore, target: DynafsStore) -> None:
        self._work, self._source, self._filled = work, source, set[str]()
        profiles = remotes = ""
        for name, node in (("source", source), ("target", target)):
            (url,), key = node.urls, node.signer
            profiles += f"[profile {name}]\nendpoint_url = {url}\n"
            profiles += f"aws_access_key_id = {key.key_id}\naws_secret_access_key = {key.secret}\n"
            remotes += f"[{name}]\ntype = s3\nprovider = Other\nendpoint = {url}\n"
            remotes += f"access_key_id = {key.key_id}\nsecret_access_key = {key.secret}\n"
        (work / "aws").write_text(profiles)
        (work / "rclone").write_text(remotes)
        self.environment = {name: value for name, value in os.environ.items() if name in ("PATH", "PYTHONPATH")} | {
            "HOME": str(work),
            "AWS_CONFIG_FILE": str(work / "aws"),
            "RCLONE_CONFIG": str(work / "rclone"),
            "AWS_EC2_METADATA_DISABLED": "true",
        }

    def run(self, *command: str) -> Run:
        """Run a program to its end."""
        started = time.monotonic()
        process = subprocess.Popen(command, env=self.environment, stdout=subprocess.DEVNULL)
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode:
            sys.exit(f"failed: {' '.join(command)}")
        return Run(time.monotonic() - started, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024)

    def copy(self, program: str, bucket: str, suffix: object) -> Run:
        """Copy a bucket with mirror or rclone."""
        sides = f"source:{bucket}", f"target:{bucket}-{program}-{suffix}"
        if program == "rclone":
            return self.run("rclone", "copy", "--metadata", f"--transfers={WORKERS}", *sides)
        return self.run(sys.executable, "-m", "dynafs", "mirror", f"--workers={WORKERS}", *sides)

    def small_files(self, count: int) -> str:
        """Return a bucket with this many small files."""
        bucket = f"small-{count}"
        if bucket not in self._filled:
            self._filled.add(bucket)
            asyncio.run(self._fill(bucket, count))
        return bucket

    async def _fill(self, bucket: str, count: int) -> None:
        numbers = iter(range(count))

        async def put(target: str, body: bytes) -> None:
            async with session.put(self._source.url("PUT", target, bucket=bucket), data=body) as response:
                response.raise_for_status()

        async def work() -> None:
            for number in numbers:
                await put(f"/{number // 1000}/{number}", os.urandom(SMALL_BYTES))

        async with ClientSession() as session:
            await put("", b"")
            await asyncio.gather(*(work() for _ in range(WORKERS)))

    def large_files(self, bucket: str, size_mib: int) -> str:
        """Return a new bucket with multipart files."""
        path = self._work / "large"
        for number in range(LARGE_FILES):
            with path.open("wb") as file:
                file.writelines(os.urandom(MIB) for _ in range(size_mib))
            self.run(
                "rclone",
                "copyto",
                "--s3-upload-cutoff=8M",
                "--s3-chunk-size=8M",
                str(path),
                f"source:{bucket}/{number}",
            )
        return bucket


def compare(sites: Sites, case: str, chosen: argparse.Namespace) -> None:
    """Print the medians of both programs, start-up included."""
    amount, unit = (chosen.files, "file") if case == "small" else (LARGE_FILES * chosen.large_mib, "MiB")
    runs: dict[str, list[Run]] = {"mirror": [], "rclone": []}
    for number in range(chosen.rounds):
        for program in sorted(runs, reverse=number % 2 == 1):
            if case == "small":
                bucket = sites.small_files(chosen.files)
            else:  # new contents, or the target would have their chunks already
                bucket = sites.large_files(f"large-{program}-{number}", chosen.large_mib)
            runs[program].append(sites.copy(program, bucket, number))
    for program, its in runs.items():
        run = Run(*map(median, zip(*its, strict=True)))
        cost = f"{1000 * run.cpu_s / amount:.2f} ms CPU/{unit}, peak {run.peak_mib:.0f} MiB"
        print(f"{case}: {program}: {amount / run.seconds:.0f} {unit}/s, {cost}")
    ratio = median(theirs.seconds / ours.seconds for ours, theirs in zip(*runs.values(), strict=True))
    print(f"{case}: {ratio:.2f} of rclone's rate (aim: {0.5 if case == 'small' else 0.8})", flush=True)


def memory(sites: Sites, case: str, chosen: argparse.Namespace) -> None:
    """Print the peak memory for each number of files."""
    for count in map(int, chosen.memory_files.split(",")):
        for name in ("first", "second"):
            run = sites.copy("mirror", sites.small_files(count), case)
            print(
                f"{count} files, {name} pass: {run.seconds:.1f} s, peak {run.peak_mib:.0f} MiB (aim: 300)", flush=True
            )


CASES = {"small": compare, "large": compare, "memory": memory}


async def measure(case: str, work: Path, chosen: argparse.Namespace) -> None:
    """Run one case on two new nodes."""
    source, target = (DynafsStore(name, work / name, nodes=1) for name in ("source", "target"))
    async with running(source), running(target):
        await asyncio.to_thread(CASES[case], Sites(work, source, target), case, chosen)


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cases", default=",".join(CASES))
    parser.add_argument("--files", type=int, default=20_000, help="small: files of 4 KiB")
    parser.add_argument("--large-mib", type=int, default=256, help=f"large: of each of {LARGE_FILES} files")
    parser.add_argument("--memory-files", default="20000,200000")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--data", type=Path, default=None)
    chosen = parser.parse_args()
    cases = chosen.cases.split(",")
    if not CASES.keys() >= set(cases):
        parser.error(f"the cases are {', '.join(CASES)}")
    if cases != ["memory"] and not shutil.which("rclone"):
        parser.error("rclone is not installed")
    print(machine.heading())
    for case in cases:
        with tempfile.TemporaryDirectory(dir=chosen.data) as work:
            asyncio.run(measure(case, Path(work), chosen))


if __name__ == "__main__":
    main()
