"""Turns errors of the operating system and of RocksDB into the store's own errors.

An obstacle (`config.obstacles`) is also reported in the node's status, with advice.
"""

import errno
import os
from pathlib import Path

from dynafs.config.obstacles import obstacle_of
from dynafs.errors import StoreFailed, StoreFull
from dynafs.local.observe.failures import REPEATED, count_failure

#: A bad sector, and damaged metadata as ext4 and XFS report it.
DAMAGE_ERRNOS = frozenset({errno.EIO, errno.EUCLEAN, errno.EBADMSG})
FULL_ERRNOS = frozenset({errno.ENOSPC, errno.EDQUOT})
#: When to report an obstacle: sooner than the requests that it fails, so that `dynafs status` suggests its remedy.
OBSTRUCTED = REPEATED._replace(level="degraded", count_min=2)


def translate(error: Exception, doing: str, path: Path | None = None) -> StoreFailed | StoreFull:
    """Return the StoreError for an exception of RocksDB or the operating system, and report an obstacle.

    doing: the operation, worded to follow "cannot".
    path: the file concerned, if the error names none.
    """
    obstacle = obstacle_of(error, path)
    # The watermarks and the ballast deal with a full disk.
    if obstacle is not None and not obstacle.is_lack_of_space:
        count_failure("use its files", obstacle.text, OBSTRUCTED, obstacle.cure)
    has_full_errno = getattr(error, "errno", None) in FULL_ERRNOS
    # RocksDB's exceptions have no errno, only its text.
    has_full_text = any(os.strerror(number) in str(error) for number in FULL_ERRNOS)
    if has_full_errno or has_full_text or isinstance(error, StoreFull):
        return StoreFull(f"no space left to {doing}" + ("" if obstacle is None else f": {obstacle}"))
    return StoreFailed(f"cannot {doing}: {obstacle or error}")
