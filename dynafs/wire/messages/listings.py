"""Messages of listings. See `messages` for the rules."""

from typing import NamedTuple

from dynafs.wire.messages.message import Count, Message, Question

#: S3 reads this much beyond a full page, to say whether more follows. A node sends it too, which saves a second round.
LOOK_AHEAD_ROWS = 1


class ListReply(Message, frozen=True):
    """Body: encoded rows. is_end: whether no further row exists. is_live: always set; released nodes read it."""

    is_end: bool
    is_live: bool = False


class ListRecords(Question[ListReply], frozen=True):
    """Return the records of this bucket whose path starts with prefix and is greater than after, ascending.

    With a delimiter, rows after the first file of a common prefix are skipped. ring_version: as in ReadRecord. is_live:
    set in every request, because released nodes would also return rows without contents otherwise. with_markers:
    include heads with a delete marker or a note; nodes that do not support it have none. size_bytes_max: the page
    ends with the row that reaches this size; 0 for no limit. Nodes up to 0.3.0 ignore it.
    """

    bucket: str
    prefix: str
    delimiter: str
    after: bytes
    limit: Count
    ring_version: int = 0
    is_live: bool = False
    with_markers: bool = False
    size_bytes_max: Count = 0


class PathRange(NamedTuple):
    """Which rows of a bucket to list; see ListRecords."""

    prefix: str
    delimiter: str
    after: bytes
    limit: Count

    @property
    def start(self) -> bytes:
        """The lowest path in the range."""
        return max(self.prefix.encode(), self.after + b"\0" if self.after else b"")


class RangePages(Message, frozen=True):
    """Body: [[[[path, encoded row]], whether no further row exists]] in the order requested."""


class ListRanges(Question[RangePages], frozen=True):
    """Like ListRecords, for many ranges at once. Body: [PathRange], at most 1024. size_bytes_max: of all pages."""

    bucket: str
    ring_version: int = 0
    with_markers: bool = False
    size_bytes_max: Count = 0


class RowsReply(Message, frozen=True):
    """Body: [encoded row] in the order requested, empty bytes for a file without a record here."""


class ReadRows(Question[RowsReply], frozen=True):
    """Return the listing rows of these files of a bucket, with or without contents. Body: [path], at most 1024.

    ring_version: as in ReadRecord.
    """

    bucket: str
    ring_version: int = 0


#: Buckets of one request.
COUNTED_BUCKETS_MAX = 256
#: Slices of the hash space that are counted apart.
COUNTED_SLICES = 1024


class FileCounts(Message, frozen=True):
    """counts: (files, bytes) of each bucket, in the order requested."""

    counts: list[tuple[int, int]]


class CountFiles(Question[FileCounts], frozen=True):
    """Count the files of these buckets, at most 256, that this node stores. Body: a byte for each of 1024 slices of the
    hash space, 0 for those to leave out. ring_version: as in ReadRecord."""

    buckets: list[str]
    ring_version: int = 0
