"""How much of the data disk the audit logs may take.

They are still written when the node is full, and must leave it enough room to delete and compact.
"""

import math
import shutil
from contextlib import suppress
from pathlib import Path

from dynafs.config import AuditSettings
from dynafs.local.ports import Store

#: For each of the three logs. Together they fit between the default hard and reserve marks, with room for deletes.
DISK_SHARE = 0.0075
#: The end of the disk that no log takes. A large disk has room for its logs above the reserve mark too.
SPARED_SHARE = 0.02
SPARED_BYTES_MAX = 128 << 20


def file_size_bytes(audit: AuditSettings, data_dir: Path) -> int:
    """Return the size at which a log rotates. A small disk lowers it, unless the operator has asked for more."""
    usual = AuditSettings()
    if not (audit.path or audit.size_bytes_max > usual.size_bytes_max or audit.files_max > usual.files_max):
        with suppress(OSError):
            if disk_bytes := shutil.disk_usage(data_dir).total:
                # By the usual number, so that fewer files take less space.
                return min(audit.size_bytes_max, int(DISK_SHARE * disk_bytes) // usual.files_max)
    return audit.size_bytes_max


def room_bytes(log_dir: Path, data_dir: Path, store: Store) -> float:
    """Return by how much a log may grow now. It waits for the disk, and may run in any thread."""
    with suppress(OSError):
        if log_dir.stat().st_dev == data_dir.stat().st_dev and (usage := shutil.disk_usage(data_dir)).total:
            return 0 if store.is_using_ballast() else usage.free - min(SPARED_SHARE * usage.total, SPARED_BYTES_MAX)
    return math.inf
