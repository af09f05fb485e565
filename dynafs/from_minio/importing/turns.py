"""Lets the commands that import into one store take turns. `minio import` locks it alone, and starts share the lock."""

import fcntl
import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from threading import Timer

from dynafs.config.endpoint import MANAGED_FOLDER
from dynafs.local.storage.directory import is_in_use

#: By then a start's nodes have locked their directories. A lasting lock would keep a failed disk from being unmounted.
START_S = 60.0


def take_turn_to_start(stores: Sequence[Path]) -> None:
    """Wait until no `minio import` runs, and keep further ones out."""
    with suppress(OSError):  # a machine runs without a failing disk
        fd = _opened(stores)
        fcntl.flock(fd, fcntl.LOCK_SH)
        timer = Timer(START_S, os.close, [fd])
        timer.daemon = True
        timer.start()


def take_turn_to_import(stores: Sequence[Path]) -> bool:
    """Wait for other runs, and hold the store from then on; return False if a start has it. Raises OSError."""
    fd = _opened(stores)
    fcntl.flock(fd, fcntl.LOCK_SH)
    with suppress(BlockingIOError):
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return not any(map(is_in_use, stores))
    return False


def _opened(stores: Sequence[Path]) -> int:
    return os.open(min(stores) / MANAGED_FOLDER, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
