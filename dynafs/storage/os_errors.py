"""Classifies errors of the operating system and of RocksDB."""

import errno
import os

from dynafs.errors import StoreFailed, StoreFull

#: A bad sector, and damaged metadata as ext4 and XFS report it.
DAMAGE_ERRNOS = frozenset({errno.EIO, errno.EUCLEAN, errno.EBADMSG})
FULL_ERRNOS = frozenset({errno.ENOSPC, errno.EDQUOT})


def translate(error: Exception, doing: str) -> StoreFailed | StoreFull:
    """Return the StoreError for an exception of RocksDB or the operating system."""
    # RocksDB's exceptions have no errno, only its text.
    is_full = getattr(error, "errno", None) in FULL_ERRNOS or any(os.strerror(one) in str(error) for one in FULL_ERRNOS)
    if is_full or isinstance(error, StoreFull):
        return StoreFull(f"no space left to {doing}")
    return StoreFailed(f"cannot {doing}: {error}")
