"""Looking at directories whose disks may be missing, failing or hung."""

import os
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import Future, wait
from itertools import permutations
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

from dynafs.cli.nodes.managed import ManagedDirectory
from dynafs.cli.nodes.seat import Seat, seat_in
from dynafs.config import StorageSettings
from dynafs.errors import ConfigError, StoreRefused
from dynafs.membership.stored_ring import read_ring_file
from dynafs.ring.transition import RingState
from dynafs.storage.directory import INIT_FILE, SETTINGS_FILE, name_in
from dynafs.storage.mounts import check_mounts

ANSWER_S_MAX = 15.0
BLOCK_DEVICES = Path("/sys/dev/block")

T = TypeVar("T")


class Finding(NamedTuple):
    """What a --data holds.

    node: the name of its first node, empty unless that is set up. is_confirmed: by `dynafs machine init-disk`.
    """

    seat: Seat | None
    node: str
    ring: RingState | None
    device: str
    is_on_root: bool
    is_confirmed: bool
    has_settings: bool


def look_at(path: Path, storage: StorageSettings) -> Finding:
    """Return what a directory holds. Changes nothing. Raises StoreRefused, OSError."""
    check_mounts(path, storage)
    node = name_in(path) or ManagedDirectory(path).kept().get("node", {}).get("name", "")
    device = next(one for one in (path, *path.parents) if one.exists()).stat().st_dev
    return Finding(
        seat_in(path), node, read_ring_file(path), whole_disk(device), device == Path("/").stat().st_dev,
        (path / INIT_FILE).exists(), (path / SETTINGS_FILE).exists(),
    )  # fmt: skip


def whole_disk(device: int) -> str:
    """Return MAJOR:MINOR of a device, or of the disk that it is a partition of."""
    name = f"{os.major(device)}:{os.minor(device)}"
    entry = BLOCK_DEVICES / name
    return (entry.resolve().parent / "dev").read_text().strip() if (entry / "partition").exists() else name


def check_distinct(real_paths: Sequence[tuple[Path, Path]]) -> None:
    """Raise ConfigError if one directory is, or is inside, another. real_paths: each as given, and resolved."""
    for (one, real), (other, other_real) in permutations(real_paths, 2):
        if real == other_real:
            raise ConfigError([f"--data {one} and --data {other} are one directory; use --nodes-per-disk for that"])
        if real.is_relative_to(other_real):
            raise ConfigError([f"--data {one} is inside --data {other}"])


class DiskCalls:
    """Runs work on directories in threads, so that a hung disk holds up the supervisor once, and briefly."""

    def __init__(self) -> None:
        self._latest: dict[Path, Future[Any]] = {}

    def run(self, path: Path, work: Callable[[], T]) -> T:
        """Return the result of the work. Raises its error, or StoreRefused if the disk does not respond."""
        future = Future[T]()

        def call() -> None:
            try:
                future.set_result(work())
            except Exception as error:  # noqa: BLE001  raised by `result`
                future.set_exception(error)

        if path not in self._latest or self._latest[path].done():
            self._latest[path] = future
            threading.Thread(target=call, daemon=True).start()
            wait([future], ANSWER_S_MAX)
        if not future.done():
            raise StoreRefused(f"the disk of {path} does not respond")
        return future.result()
