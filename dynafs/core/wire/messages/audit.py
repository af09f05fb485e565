"""Messages that search the audit logs."""

import msgspec

from dynafs.core.wire.messages.message import Question
from dynafs.core.wire.messages.operations import Report


class AuditFilter(msgspec.Struct, frozen=True, omit_defaults=True):
    """The criteria of a search. An empty field matches anything.

    keys: ids or names of access keys.
    operations: names or classes of operations, in lower case.
    client: an IP address or a network.
    until_ms: the end of the period, exclusive.
    pattern: how /BUCKET/PATH/ must begin, with `*` for any text.
    """

    bucket: str = ""
    path: str = ""
    prefix: str = ""
    keys: list[str] = []
    operations: list[str] = []
    client: str = ""
    since_ms: int | None = None
    until_ms: int | None = None
    pattern: str = ""


class LogPosition(msgspec.Struct, frozen=True, array_like=True):
    """The place at which a search continues: the line that ends at this offset of a log file.

    file: the file's id, which rotation does not change.
    oldest: the id of the file that was the oldest when the search began.
    """

    file: int
    offset: int
    oldest: int


class SearchAudit(Question[Report], frozen=True):
    """Search logs backwards for a short time, and return {log: Scanned} as JSON.

    positions: {log: where to continue, or None to start at its end}.
    matches_max, size_bytes_max: limits that apply to each log separately.
    """

    wanted: AuditFilter
    positions: dict[str, LogPosition | None]
    matches_max: int
    size_bytes_max: int
