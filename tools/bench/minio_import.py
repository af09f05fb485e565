"""The time and memory of an import of MinIO's volume, from the start of the process until S3 serves.

    tools/dev bench import                       20,000 objects of 4 KiB, and 2 GiB in objects of 64 MiB
    tools/dev bench import --objects 200000 --gib 0 --no-mirror
    tools/dev bench import hard-disk --against df8fcf46 --keep DIR
    tools/dev bench import fast-disk --keep DIR

mirror: beside `dynafs mirror` from the running MinIO into a node that already runs. Both read from the page cache.
hard-disk: 6,000 objects, half of 4 KiB and half of 300 kB, on an emulated disk that also takes the store. It measures
    a first import, and a start after a preparation and 1 % of changes. It needs what `bench disks` needs.
fast-disk: such a start with 200,000 objects of 4 KiB.
"""

import argparse
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tools.bench.machine import KIB, MIB
from tools.bench.minio_switch import RUNS, HardDisk, fill, minio_program, peak_mib, print_fast_disk
from tools.checkout import git
from tools.stress.disks.isolation import interrupt_once, obstacle, run_isolated
from tools.stress.migration.servers import DYNAFS, Server, dynafs_on, minio_on
from tools.stress.migration.source import ROOT_PASSWORD, ROOT_USER

LARGE_SIZE_BYTES = 64 * MIB
#: {case: its default number of objects}
CASES = {"mirror": 20_000, "hard-disk": 6000, "fast-disk": 200_000}


def mirror_s(work: Path, source: Server, target: Server) -> float:
    """Return how long the mirror takes."""
    login = f"aws_access_key_id = {ROOT_USER}\naws_secret_access_key = {ROOT_PASSWORD}\n"
    profiles = (f"[profile {name}]\nendpoint_url = {one.url}\n{login}" for name, one in (("a", source), ("b", target)))
    (work / "profiles").write_text("".join(profiles))
    environment = {"HOME": str(work), "AWS_CONFIG_FILE": str(work / "profiles")}
    began_s = time.monotonic()
    subprocess.run([*DYNAFS, "mirror", "a:", "b:"], env=environment, check=True, capture_output=True)
    return time.monotonic() - began_s


def measure(work: Path, count: int, size_bytes: int, *, with_mirror: bool) -> str:
    """Return a row of the table."""
    drive = str(work / "drive")
    mirrored = "-"
    with minio_on(minio_program(), work, drive) as minio:
        fill(minio, Path(drive), count, size_bytes)
        if with_mirror:
            with dynafs_on(work, str(work / "mirrored")) as target:
                mirrored = f"{mirror_s(work, minio, target):.1f}"
    began_s = time.monotonic()
    with dynafs_on(work, drive) as dynafs:
        imported_s = time.monotonic() - began_s
        peak = peak_mib(dynafs)
        listed = dynafs.s3.get_paginator("list_objects_v2").paginate(Bucket="bench").search("KeyCount")
        assert sum(listed) == count
    return f"| {count:,} of {size_bytes // KIB:,} KiB | {imported_s:.1f} | {mirrored} | {peak} |"


def print_mirror_table(chosen: argparse.Namespace) -> None:
    """Measure small and large objects."""
    print("| objects | import, s | mirror, s | peak MiB of the node |\n| --- | ---: | ---: | ---: |")
    for count, size_bytes in (
        (chosen.objects, 4 * KIB),
        (chosen.gib * KIB * MIB // LARGE_SIZE_BYTES, LARGE_SIZE_BYTES),
    ):
        if count:
            with tempfile.TemporaryDirectory() as work:
                print(measure(Path(work), count, size_bytes, with_mirror=not chosen.no_mirror), flush=True)


def main() -> int:
    """Measure, and print the table; return the exit code."""
    chosen = _arguments()
    if chosen.isolated:
        interrupt_once()
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        HardDisk(chosen.isolated, chosen.keep or chosen.isolated, chosen.objects, chosen.against).print_table(
            chosen.only
        )
        return 0
    if chosen.case == "hard-disk" and (reason := obstacle()):
        sys.exit(reason)
    minio_program()
    with tempfile.TemporaryDirectory() as work:
        if chosen.case == "hard-disk":
            return run_isolated(Path(work), "--isolated", work)
        if chosen.case == "fast-disk":
            print_fast_disk(Path(work), chosen.keep or Path(work), chosen.objects)
        else:
            print_mirror_table(chosen)
    return 0


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("case", nargs="?", choices=list(CASES), default="mirror", help="default: mirror")
    add("--objects", type=int, help="in whole thousands")
    add("--gib", type=int, default=2, help="mirror: of large objects; default: 2")
    add("--no-mirror", action="store_true", help="mirror: measure only the import")
    add("--against", default="df8fcf46", metavar="REV", help="hard-disk: the commit to compare with; default: 1.1.0")
    add("--only", default=",".join(RUNS), metavar="RUN,...", help=f"hard-disk: of {', '.join(RUNS)}")
    add("--keep", type=Path, metavar="DIR", help="keep the volumes and the other commit's result here, for later runs")
    add("--isolated", type=Path, help=argparse.SUPPRESS)
    chosen = parser.parse_args()
    chosen.only = chosen.only.split(",")
    if unknown := [run for run in chosen.only if run not in RUNS]:
        parser.error(f"--only: no run {unknown[0]!r}; choose from {', '.join(RUNS)}")
    if chosen.case == "hard-disk" and not git("rev-parse", "--verify", f"{chosen.against}^{{commit}}"):
        parser.error(f"--against: this repository has no commit {chosen.against}")
    if chosen.objects is None:
        chosen.objects = CASES[chosen.case]
    if chosen.keep:
        chosen.keep = chosen.keep.resolve()
        chosen.keep.mkdir(parents=True, exist_ok=True)
    return chosen


if __name__ == "__main__":
    sys.exit(main())
