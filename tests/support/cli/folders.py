"""Local folders for the commands that transfer them."""

import os
from pathlib import Path

import pytest

from dynafs.client import DynafsClient

FILES = {"a.txt": b"a", "deep/er/b.bin": os.urandom(200_000), "deep/c d.txt": b"", "deep/\u00e9.txt": b"accent"}


@pytest.fixture(autouse=True)
def _own_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))


def make_folder(root: Path, files: dict[str, bytes] = FILES) -> Path:
    """Write files into a new folder, and return it."""
    for name, contents in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_bytes(contents)
    return root


def files_in(root: Path) -> dict[str, bytes]:
    """Return the files of a folder by name."""
    return {str(path.relative_to(root)): path.read_bytes() for path in root.rglob("*") if path.is_file()}


async def names(url: str, bucket: str, prefix: str = "") -> list[str]:
    async with DynafsClient(url) as client:
        return [file.path async for file in client.list(bucket, prefix)]
