"""Which rows an export takes for noncurrent versions, and what it calls them."""

from datetime import UTC, datetime

from dynafs.admin.export.target import VERSIONS_FOLDER
from dynafs.core.files import FileName, Version
from dynafs.core.files.history.rows import is_below, resolve, version_in


def noncurrent_in(row: Version, head: Version | None) -> Version | None:
    """Return the version in a row, None if the head shows that it is current or was removed. The directories may lack
    the head, or have one that is older than the row; the row then stands for itself."""
    if head is not None and head.internal_id == row.internal_id:
        return None
    if head is None or head.history is None or not is_below(row, head.history.revision):
        return row
    return version_in(row, head) if resolve(head, row.internal_id) else None


def local_name(file: FileName, version: Version) -> FileName:
    """Return where a noncurrent version is written. The names of a file's versions sort by time."""
    created = datetime.fromtimestamp(version.modified_ms / 1000, UTC)
    time = f"{created:%Y%m%dT%H%M%S}.{version.modified_ms % 1000:03}Z"
    return FileName(VERSIONS_FOLDER, f"{file}/{time}-{version.version_id}")
