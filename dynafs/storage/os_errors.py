"""Classifies errors of the operating system and of RocksDB."""

import errno
import os
from pathlib import Path

from dynafs.config.obstacles import obstacle_of
from dynafs.errors import StoreFailed, StoreFull
from dynafs.observe.failures import REPEATED, count_failure

#: A bad sector, and damaged metadata as ext4 and XFS report it.
DAMAGE_ERRNOS = frozenset({errno.EIO, errno.EUCLEAN, errno.EBADMSG})
FULL_ERRNOS = frozenset({errno.ENOSPC, errno.EDQUOT})
#: Sooner than the requests that fail because of an obstacle, so that its cure is the next step of `dynafs status`.
OBSTRUCTED = REPEATED._replace(level="degraded", count_min=2)


def translate(error: Exception, doing: str, path: Path | None = None) -> StoreFailed | StoreFull:
    """Return the StoreError for an exception of RocksDB or the operating system, and report an obstacle.

    path: for an error that names none.
    """
    obstacle = obstacle_of(error, path)
    # The watermarks and the ballast deal with a full disk.
    if obstacle is not None and not obstacle.is_lack_of_space:
        count_failure("use its files", obstacle.text, OBSTRUCTED, obstacle.cure)
    # RocksDB's exceptions have no errno, only its text.
    is_full = getattr(error, "errno", None) in FULL_ERRNOS or any(os.strerror(one) in str(error) for one in FULL_ERRNOS)
    if is_full or isinstance(error, StoreFull):
        return StoreFull(f"no space left to {doing}" + ("" if obstacle is None else f": {obstacle}"))
    return StoreFailed(f"cannot {doing}: {obstacle or error}")
