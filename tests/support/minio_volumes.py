"""Volumes that the real MinIO has filled. Each is written once for a process, and copied for each test."""

import os
import shutil
from pathlib import Path

import pytest

from tools.bench.programs import installed_program
from tools.stress.migration.volumes import CASES, filled

_written = {}


def minio_program() -> str:
    return installed_program("minio") or pytest.skip("minio is not installed; see testing.md")


def written_volume(factory: pytest.TempPathFactory, case: str):
    """Return the folder with the drives of one of `CASES`, and MinIO's answers."""
    if case not in _written:
        work = factory.mktemp("written")
        _written[case] = work / "volume", filled(minio_program(), work, CASES[case])[1]
    return _written[case]


def copied_volume(factory: pytest.TempPathFactory, case: str, target: Path):
    """Copy such a volume; return its drives, and MinIO's answers."""
    folder, answers = written_volume(factory, case)
    shutil.copytree(folder, target / "volume")
    return sorted((target / "volume").iterdir()), answers


def stopped_long_ago(drives):
    """Spare the removal its wait for an idle MinIO."""
    for staging in (drive / ".minio.sys/tmp" for drive in drives):
        for path in (staging, *staging.iterdir()):
            os.utime(path, (0, 0))


def flip(path: Path, place: int, bit: int = 1) -> None:
    data = bytearray(path.read_bytes())
    data[place] ^= bit
    path.write_bytes(data)
