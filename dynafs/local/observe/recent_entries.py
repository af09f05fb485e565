"""The latest entries of the audit log, in memory, so that operators can read them without the node's files."""

from collections import deque

import msgspec

from dynafs.api.operating.audit import AuditEntry

ENTRIES_MAX = 100
#: An entry keeps its details, and its deleted names, up to this size; larger ones are in the log file alone.
DETAILS_SIZE_BYTES_MAX = 4096


def shortened(entry: AuditEntry) -> AuditEntry:
    """Return an entry without its long fields."""
    if entry.details is not None and len(msgspec.json.encode(entry.details)) > DETAILS_SIZE_BYTES_MAX:
        entry = msgspec.structs.replace(entry, details=None)
    if sum(map(len, entry.deleted)) > DETAILS_SIZE_BYTES_MAX:
        entry = msgspec.structs.replace(entry, deleted=entry.deleted[:1], deleted_count=len(entry.deleted))
    return entry


class RecentEntries:
    """The latest entries of one node, the oldest first."""

    def __init__(self) -> None:
        self._entries: deque[AuditEntry] = deque(maxlen=ENTRIES_MAX)

    def add(self, entry: AuditEntry) -> None:
        """Add an entry; the oldest one goes."""
        self._entries.append(shortened(entry) if entry.details or len(entry.deleted) > 1 else entry)

    def all(self) -> list[AuditEntry]:
        """Return the entries."""
        return [*self._entries]
