"""The time and memory of an import of MinIO's volume, beside `dynafs mirror` from the running MinIO.

    tools/dev bench import                       20,000 objects of 4 KiB, and 2 GiB in objects of 64 MiB
    tools/dev bench import --objects 200000 --gib 0 --no-mirror

An import's time lasts from the start of the process until S3 serves. The mirror copies into a node that already runs.
Both read files that are in the page cache.
"""

import argparse
import random
import re
import shutil
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tools.bench.machine import KIB, MIB
from tools.bench.programs import conda_program
from tools.stress.migration.servers import DYNAFS, Server, dynafs_on, minio_on
from tools.stress.migration.source import ROOT_PASSWORD, ROOT_USER

LARGE_SIZE_BYTES = 64 * MIB
FOLDER_OBJECTS = 1000
#: Further objects are copies of the first folder, which takes a tenth of the time.
UPLOADS_MAX = 2000


def fill(minio: Server, drive: Path, count: int, size_bytes: int) -> None:
    """Store objects with random bytes."""
    minio.s3.create_bucket(Bucket="bench")

    def put(number: int) -> None:
        body = random.Random(number).randbytes(size_bytes)
        minio.s3.put_object(Bucket="bench", Key=f"{number // FOLDER_OBJECTS}/{number}", Body=body)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(put, range(min(count, UPLOADS_MAX))))
    for folder in range(UPLOADS_MAX // FOLDER_OBJECTS, count // FOLDER_OBJECTS):
        shutil.copytree(drive / "bench/0", drive / f"bench/{folder}")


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
    with minio_on(conda_program("minio", "minio-server"), work, drive) as minio:
        fill(minio, Path(drive), count, size_bytes)
        if with_mirror:
            with dynafs_on(work, str(work / "mirrored")) as target:
                mirrored = f"{mirror_s(work, minio, target):.1f}"
    began_s = time.monotonic()
    with dynafs_on(work, drive) as dynafs:
        imported_s = time.monotonic() - began_s
        (peak_kib,) = re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{dynafs.process.pid}/status").read_text())
        listed = dynafs.s3.get_paginator("list_objects_v2").paginate(Bucket="bench").search("KeyCount")
        assert sum(listed) == count
    return f"| {count:,} of {size_bytes // KIB:,} KiB | {imported_s:.1f} | {mirrored} | {int(peak_kib) // KIB} |"


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--objects", type=int, default=20_000, help="small ones, in whole thousands; default: 20000")
    parser.add_argument("--gib", type=int, default=2, help="of large objects; default: 2")
    parser.add_argument("--no-mirror", action="store_true", help="measure only the import")
    chosen = parser.parse_args()
    print("| objects | import, s | mirror, s | peak MiB of the node |\n| --- | ---: | ---: | ---: |")
    for count, size_bytes in (
        (chosen.objects, 4 * KIB),
        (chosen.gib * KIB * MIB // LARGE_SIZE_BYTES, LARGE_SIZE_BYTES),
    ):
        if count:
            with tempfile.TemporaryDirectory() as work:
                print(measure(Path(work), count, size_bytes, with_mirror=not chosen.no_mirror), flush=True)


if __name__ == "__main__":
    main()
