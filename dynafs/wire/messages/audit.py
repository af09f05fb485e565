"""Messages that search the audit logs."""

from typing import ClassVar

import msgspec

from dynafs.wire.messages.message import Question
from dynafs.wire.messages.operations import Report


class AuditFilter(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a search asks for; an empty field asks for anything. keys: ids and names. operations: classes and names, in
    lower case. client: an address or a network. until_ms: exclusive."""

    bucket: str = ""
    path: str = ""
    prefix: str = ""
    keys: list[str] = []
    operations: list[str] = []
    client: str = ""
    since_ms: int | None = None
    until_ms: int | None = None


class LogPosition(msgspec.Struct, frozen=True, array_like=True):
    """A search continues with the line that ends at this offset of a file. Rotation does not change the ids of files.
    oldest: the file that was last when the search began."""

    file: int
    offset: int
    oldest: int


class SearchAudit(Question[Report], frozen=True):
    """Search logs backwards for a short time, and return {log: Scanned} as JSON. positions: {log: where to continue,
    None for its end}. The limits are for each log."""

    since: ClassVar[int] = 9

    wanted: AuditFilter
    positions: dict[str, LogPosition | None]
    matches_max: int
    size_bytes_max: int
