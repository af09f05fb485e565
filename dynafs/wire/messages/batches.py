"""Messages for the rounds that the decisions of many files share."""

from typing import ClassVar

from dynafs.causality import Stamp
from dynafs.wire.messages.message import Count, Message, Question
from dynafs.wire.messages.records import StoreWrites


class PreparedRecords(Message, frozen=True):
    """rows: the numbers of those that were not promised, or have another digest. The others: as in RecordReply."""

    rows: list[Count]
    wall_ms: Count
    reached_ms: Count


class PrepareRecords(Question[PreparedRecords], frozen=True):
    """Like a PrepareRecord for each row of the body, but the records are only compared. Body: [(key, digest)], at most
    1024. stamps: one for each row."""

    since: ClassVar[int] = 9

    stamps: list[Stamp]
    ring_version: int


class AcceptWrites(StoreWrites, frozen=True):
    """Like StoreWrites, for records with `StoreRecord.is_accept`."""

    since: ClassVar[int] = 9
