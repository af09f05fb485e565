"""For how long S3 is away when dynafs takes MinIO's place, with and without a preparation."""

import hashlib
import os
import random
import re
import shutil
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

import msgspec

from dynafs.config.imported_store import STORE_FOLDER
from tools.bench.machine import KIB, MIB
from tools.bench.programs import conda_program
from tools.checkout import checked_out, git
from tools.stress.disks.disk import Disk, Work
from tools.stress.migration.servers import DYNAFS, ROOT, Server, dynafs_on, minio_on

BUCKET = "bench"
SIZES_BYTES = (4 * KIB, 300_000)
CHANGED_SHARE = 0.01
FOLDER_OBJECTS = 1000
#: Further objects are copies of the first folder, which takes a tenth of the time.
UPLOADS_MAX = 2000
RUNS = {
    "against": "first import of {against}, cold cache",
    "first": "first import, cold cache",
    "warm": "prepared, 1 % changed, warm cache",
    "cold": "prepared, 1 % changed, cold cache",
}


class Start(NamedTuple):
    """A start of dynafs, until S3 serves. work: of the emulated disk. cpu_s: depends less on other load."""

    away_s: float
    peak_mib: int
    work: Work | None = None
    cpu_s: float = 0


def minio_program() -> str:
    """Return the path of MinIO's server."""
    return conda_program("minio", "minio-server")


def peak_mib(server: Server) -> int:
    """Return the most memory that a server has had."""
    (peak_kib,) = re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{server.process.pid}/status").read_text())
    return int(peak_kib) // KIB


def _cpu_s(server: Server) -> float:
    fields = Path(f"/proc/{server.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def fill(minio: Server, drive: Path, count: int, size_bytes: int) -> None:
    """Store objects of one size, in folders of a thousand."""
    _upload(minio, {f"{number // FOLDER_OBJECTS}/{number}": size_bytes for number in range(min(count, UPLOADS_MAX))})
    for folder in range(UPLOADS_MAX // FOLDER_OBJECTS, count // FOLDER_OBJECTS):
        shutil.copytree(drive / BUCKET / "0", drive / BUCKET / str(folder))


def _upload(minio: Server, sizes: Mapping[str, int]) -> None:
    def put(key: str) -> None:
        minio.s3.put_object(Bucket=BUCKET, Key=key, Body=random.Random(key).randbytes(sizes[key]))

    minio.s3.create_bucket(Bucket=BUCKET)
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(put, sizes))


def _prepare(work: Path, drive: Path, sizes: Mapping[str, int]) -> dict[str, bytes | None]:
    """Import beside MinIO, and then overwrite, delete and add objects. Return their contents, None if deleted."""
    changed: dict[str, bytes | None] = {}
    with minio_on(minio_program(), work, str(drive)) as minio:
        command = [*DYNAFS, "minio", "import", str(drive)]
        done = subprocess.run(command, env={"HOME": str(work), **ROOT}, check=False, capture_output=True, text=True)
        assert not done.returncode, done.stderr[-3000:]
        for number, old in enumerate(random.Random(0).sample(list(sizes), round(len(sizes) * CHANGED_SHARE))):
            key = f"{old}-new" if number % 3 == 1 else old
            # A kept volume has the changes of earlier runs.
            if number % 3 and (drive / BUCKET / key).is_dir():
                changed[key] = None
                minio.s3.delete_object(Bucket=BUCKET, Key=key)
            else:
                changed[key] = random.randbytes(sizes[old])
                minio.s3.put_object(Bucket=BUCKET, Key=key, Body=changed[key])
    return changed


def _start(work: Path, drive: Path, changed: Mapping[str, bytes | None], disk: Disk | None, **variables: str) -> Start:
    before = disk and disk.work
    began_s = time.monotonic()
    with dynafs_on(work, str(drive), is_awaited=True, **variables) as dynafs:
        away_s = time.monotonic() - began_s
        start = Start(away_s, peak_mib(dynafs), disk.work.since(before) if disk and before else None, _cpu_s(dynafs))
        if disk:
            disk.set_delays(are_on=False)
        for key, body in changed.items():
            try:
                found = dynafs.s3.get_object(Bucket=BUCKET, Key=key)["Body"].read()
            except dynafs.s3.exceptions.NoSuchKey:
                found = None
            assert found == body, f"the store has missed the change of {key}"
    return start


class HardDisk:
    """Runs on copies of one file system, which MinIO has filled. kept: has that, and the other commit's result."""

    def __init__(self, work: Path, kept: Path, count: int, against: str) -> None:
        self._work = work
        self._drive = work / "drive"
        self._image = kept / f"volume-{count}.img"
        self._against = against
        self._result = kept / f"{git('rev-parse', '--short', against)}-{count}.json"
        # As in most applications, the order of the names is not that of their creation.
        names = (hashlib.sha256(str(number).encode()).hexdigest()[:16] for number in range(count))
        self._sizes = {f"{name[0]}/{name}": SIZES_BYTES[number % 2] for number, name in enumerate(names)}

    def print_table(self, runs: Sequence[str]) -> None:
        """Measure, and print each row as soon as it is known."""
        if not self._image.exists():
            with (
                self._mounted(self._work / "new.img"),
                minio_on(minio_program(), self._work, str(self._drive)) as minio,
            ):
                _upload(minio, self._sizes)
            _copy(self._work / "new.img", self._image.with_suffix(".tmp"))
            self._image.with_suffix(".tmp").rename(self._image)
        print(f"| {len(self._sizes):,} objects | S3 is away, s | share | disk busy, s | seeks | flushes ", end="")
        print("| MiB read | MiB written | peak MiB of the node |\n| --- |" + " ---: |" * 8)
        for run in runs:
            start = self._kept_result() if run == "against" and self._result.exists() else self._measure(run)
            if run == "against":
                self._result.write_bytes(msgspec.json.encode(start))
            assert start.work
            share = f"1/{self._kept_result().away_s / start.away_s:.1f}" if self._result.exists() else "-"
            disk = start.work
            counts = (disk.seeks, disk.flushes, disk.read_bytes / MIB, disk.written_bytes / MIB, start.peak_mib)
            cells = [RUNS[run].format(against=self._against), f"{start.away_s:.1f}", share, f"{disk.busy_ns / 1e9:.1f}"]
            print("|", " | ".join([*cells, *(f"{count:,.0f}" for count in counts)]), "|", flush=True)

    def _kept_result(self) -> Start:
        return msgspec.json.decode(self._result.read_bytes(), type=Start)

    def _measure(self, run: str) -> Start:
        variables = {}
        if run == "against":
            source = checked_out(self._against, self._work / "source")
            subprocess.run([DYNAFS[0], "-m", "compileall", "-q", source / "dynafs"], check=True)
            variables = {"PYTHONPATH": str(source), "PYTHONSAFEPATH": "1"}
        _copy(self._image, self._work / "run.img")
        with self._mounted(self._work / "run.img") as disk:
            changed = _prepare(self._work, self._drive, self._sizes) if run in ("warm", "cold") else {}
            disk.sync()
            if run != "warm":
                disk.unmount()
                disk.mount()
            disk.set_delays(are_on=True)
            return _start(self._work, self._drive, changed, disk, **variables)

    @contextmanager
    def _mounted(self, image: Path) -> Iterator[Disk]:
        self._drive.mkdir(exist_ok=True)
        with ExitStack() as stack:
            disk = Disk(self._work, self._drive, stack, image)
            disk.mount()
            stack.callback(disk.unmount)
            yield disk


def _copy(image: Path, target: Path) -> None:
    subprocess.run(["cp", "--sparse=always", image, target], check=True)


def print_fast_disk(work: Path, kept: Path, count: int) -> None:
    """Measure a prepared start with small objects, on the disk of `kept`."""
    drive = kept / f"volume-{count}"
    if not drive.exists():
        with minio_on(minio_program(), work, str(drive.with_suffix(".tmp"))) as minio:
            fill(minio, drive.with_suffix(".tmp"), count, SIZES_BYTES[0])
        drive.with_suffix(".tmp").rename(drive)
    shutil.rmtree(drive / STORE_FOLDER, ignore_errors=True)
    keys = (f"{one // FOLDER_OBJECTS}/{one if one < UPLOADS_MAX else one % FOLDER_OBJECTS}" for one in range(count))
    start = _start(work, drive, _prepare(work, drive, dict.fromkeys(keys, SIZES_BYTES[0])), None)
    print(f"| {count:,} objects | S3 is away, s | processor, s | peak MiB of the node |\n| --- | ---: | ---: | ---: |")
    print(f"| {RUNS['warm']} | {start.away_s:.1f} | {start.cpu_s:.1f} | {start.peak_mib} |")
