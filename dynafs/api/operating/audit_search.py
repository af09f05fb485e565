"""A search of the audit logs of all nodes."""

import msgspec

from dynafs.api.operating.audit import AuditEntry, AuditGap
from dynafs.api.scalars import Count

#: Classes of operations, the same for all APIs.
READ = "read"
LIST = "list"
WRITE = "write"
DELETE = "delete"
OTHER = "other"
KINDS = (READ, LIST, WRITE, DELETE, OTHER)
PAGE_MATCHES_MAX = 1000


class AuditEffect(msgspec.Struct, frozen=True, omit_defaults=True):
    """What an entry did, or tried to do, to one object or bucket.

    kind: `read`, `list`, `write`, `delete` or `other`. name: BUCKET/PATH, BUCKET, or empty. error: code of why it has
    failed. versions: ids of those that were read or removed. is_folder: it concerns any objects below the name.
    """

    kind: str
    name: str
    error: str = ""
    versions: list[str] = []
    is_folder: bool = False


class AuditMatch(msgspec.Struct, frozen=True):
    """An entry of a node's log. effects: those that the search asks for. entry: without long `details` or `deleted`."""

    node: str
    operation: str
    effects: list[AuditEffect]
    entry: AuditEntry


class AuditReach(msgspec.Struct, frozen=True):
    """What one log of a node covers.

    log: `changes`, `reads` or `expiry`. since_unix_ms: how far back it reaches; null if it was never on. buckets: those
    that it records; empty for all. unwritten: entries that wait in memory, and were not searched.
    """

    node: str
    log: str
    is_on: bool
    since_unix_ms: int | None
    buckets: list[str] = []
    gaps: list[AuditGap] = []
    unwritten: Count = 0


class AuditPage(msgspec.Struct, frozen=True):
    """One step of a search, the newest first.

    cursor: continues the search, also after a page without matches; null at its end. logs: on the first page. silent:
    {node that was not searched: `too_old`, `out` or the code of an error}. warnings: why matches may be missing. notes:
    what the logs cover. A page need not repeat what an earlier one has reported.
    """

    matches: list[AuditMatch]
    cursor: str | None
    logs: list[AuditReach]
    silent: dict[str, str]
    warnings: list[str]
    notes: list[str]

    def followed_by(self, page: "AuditPage") -> "AuditPage":
        """Return this page and the next as one."""
        return AuditPage(
            self.matches + page.matches,
            page.cursor,
            self.logs + page.logs,
            self.silent | page.silent,
            list(dict.fromkeys(self.warnings + page.warnings)),
            self.notes + page.notes,
        )
