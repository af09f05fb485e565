"""What a record in a versioned bucket stores besides the file."""

import msgspec

from dynafs.files.history.locks import NO_LOCK, Lock


class Note(msgspec.Struct, frozen=True, array_like=True):
    """A change of a row that has taken effect in the head, and may not have reached the row yet: it is removed, or has
    these labels and this lock.

    labels: its tags, or its tags and its ACL. A field for the ACL would change the bytes of every note, and replicas
    compare records by a digest of their bytes. For the same reason, a removal has here the ids of further rows that it
    removes, separated by spaces. Nodes before wire version 10 keep those versions, so the head counts them until the
    note is cleared.
    """

    row_id: str
    is_removed: bool = False
    labels: str | tuple[str, str] = ""
    lock: Lock = NO_LOCK

    @property
    def row_ids(self) -> list[str]:
        """Of all rows that it changes."""
        return [self.row_id, *self.tags.split()] if self.is_removed else [self.row_id]

    @property
    def tags(self) -> str:
        """As they are stored."""
        return self.labels if isinstance(self.labels, str) else self.labels[0]

    @property
    def acl(self) -> str:
        """Empty for none."""
        return "" if isinstance(self.labels, str) else self.labels[1]


class History(msgspec.Struct, frozen=True, array_like=True):
    """A version's place among the versions of its file. A draft has only a lock.

    revision: a hybrid time that grows with each change of the head; a row has that of the head that it was written
    from. Stamps cannot serve, because repairs renew them. number: the revision that created the version; 0 in a
    tombstone that is no version. is_null: it was written while versioning was off or suspended.

    Only in heads: older, the count of noncurrent versions. null_id, the internal id of the null version, current or
    not; empty if there is none. has_row, the current version was noncurrent once and has kept its row. first, the
    number of the file's first version, even if that was removed.
    """

    revision: int = 0
    number: int = 0
    is_null: bool = False
    is_marker: bool = False
    lock: Lock = NO_LOCK
    older: int = 0
    null_id: str = ""
    has_row: bool = False
    note: Note | None = None
    first: int = 0

    @property
    def is_needed(self) -> bool:
        """Whether a tombstone with this history must be kept: it is a delete marker, or has a note."""
        return self.is_marker or self.note is not None
