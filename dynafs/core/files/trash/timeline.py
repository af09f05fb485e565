"""What one file was at an earlier time, from its record and the trash entries of several replicas.

Unversioned writes form a chain. Each is known from the record, from its own entry, or from the entry of the version
that it has ended. The file's state at a time is the last write up to then, unless the next one shows that writes in
between are missing, or its contents were not kept: that time is a *gap*.

A write that has failed may still be on a replica. So a write counts only if the next one follows it, or has replaced it
on a replica without asking the others first.

A removed version of a versioned file says itself when it was last current, and which version it had replaced.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from itertools import pairwise
from typing import NamedTuple

from msgspec.structs import replace

from dynafs.core.causality import Context, Stamp
from dynafs.core.causality.stamp import COUNTER_BITS
from dynafs.core.files.trash.entry_ids import ENDED_EARLIER, FROM_HEAD, UNCONFIRMED, EntryId
from dynafs.core.files.trash.ledger import Cuts
from dynafs.core.files.trash.provenance import Provenance
from dynafs.core.files.version import CONTENT_FIELDS, MODIFIED_FIELD, Record, Version


class Kept(NamedTuple):
    """A version whose contents can be read.

    entry_id: that of its entry, or empty if the version has not ended.
    """

    version: Version
    entry_id: str = ""


class NoVersion(Enum):
    """Why a file has no version at some time."""

    ABSENT = auto()
    NEW = auto()
    """Its first known write is later, and knew of no earlier one. A reaped tombstone may have come before it."""
    GAP = auto()
    SIBLINGS = auto()


class Change(NamedTuple):
    """A write that has changed what readers of a file see, or a stretch of unknown ones if `by` is None.

    time: the hybrid time at which it was made.
    stamp: set for an unversioned write.
    """

    time: int
    by: Provenance | None
    is_delete: bool = False
    stamp: Stamp | None = None


@dataclass(slots=True)
class _Write:
    """What is known of an unversioned write.

    is_confirmed: whether it counts although the next write did not know of it.
    preceded: the greatest earlier time in the contexts that it was found with. Its coordinator may not have known that.
    ended: the earliest time at which an entry says that it ended.
    """

    stamp: Stamp
    time: int
    by: Provenance | None
    is_file: bool
    kept: Kept | None = None
    is_confirmed: bool = False
    is_decided: bool = False
    preceded: int = 0
    ended: float = float("inf")

    @property
    def follows(self) -> int:
        return 0 if self.by is None else self.by.follows


class Timeline:
    """The known past of one file."""

    def __init__(
        self, path: str, head: Record, entries: Iterable[tuple[str, Record]], cuts: Cuts, *, is_available: bool = False
    ) -> None:
        """Join a file's record and its entries, each with its id. Of one version, the first entry is the one to read.

        is_available: whether every write counts that any replica has stored, as in an eventually consistent bucket.
        """
        self._is_available = is_available
        self._cut_ms = cuts.complete_since_ms(path)
        self._known: dict[Stamp, _Write] = {}
        #: the removed versions and delete markers of a versioned file
        self.removed: list[Kept] = []
        for version in head.versions:
            if version.history is None:
                self._add(Kept(version), head.context).is_confirmed = is_available
        for entry_id, record in entries:
            if record.newest is not None and not cuts.drops(path, fields := EntryId.parse(entry_id)):
                self._add_entry(Kept(record.newest, entry_id), record.context, fields)
        self._writes = [self._known[stamp] for stamp in sorted(self._known)]
        self._forget_erased(cuts.erased_ms(path))

    def _write(self, stamp: Stamp, time: int, by: Provenance | None, *, is_file: bool) -> _Write:
        return self._known.setdefault(stamp, _Write(stamp, time, by, is_file))

    def _add(self, kept: Kept, context: Context) -> _Write:
        version = kept.version
        write = self._write(version.stamp, version.written_time, version.provenance, is_file=version.is_file)
        write.preceded = max(write.preceded, 0, *(time for time in context.values() if time < version.stamp.time))
        write.is_decided = version.lineage is not None
        if write.kept is None or _is_hollow(write.kept):
            write.kept = kept
        return write

    def _add_entry(self, kept: Kept, context: Context, fields: EntryId) -> None:
        end = kept.version.end
        assert end is not None
        if kept.version.history is not None:
            self.removed.append(kept)
            return
        write = self._add(kept, context)
        write.is_confirmed |= self._is_available or not fields.flags & (UNCONFIRMED | ENDED_EARLIER)
        write.ended = min(write.ended, end.time)
        self._write(end.stamp, end.time, end.by, is_file=not end.is_delete).is_decided = end.is_decided

    def _forget_erased(self, erased_ms: int) -> None:
        """Leave out the versions that were erased, although a replica that had missed their end has kept them later."""
        for write, following in pairwise(self._writes):
            if write.kept is None or not write.kept.entry_id or write.kept.version.keeps_both:
                continue
            is_direct = max(following.follows, following.preceded) <= write.stamp.time
            if (following if is_direct else write).time >> COUNTER_BITS <= erased_ms:
                write.kept = None

    def at(self, time: int, now: int) -> Kept | NoVersion | None:
        """Return what the unversioned writes show for a hybrid time, None if there are none.

        now: a write that is dated after this was made under a wrong clock, at an unknown time.
        """
        if not self._writes:
            return None
        index = max((index for index, write in enumerate(self._writes) if write.time <= time), default=-1)
        later = self._writes[index + 1 :]
        if later and (later[0].time > now or _hides_writes(later, self._cut_ms)):
            return NoVersion.GAP
        return self._after(index, time)

    def before(self, stamp: Stamp) -> Kept | NoVersion:
        """Return what the file was just before one of its unversioned writes."""
        write = self._known[stamp]
        return self._after(self._writes.index(write) - 1, write.time - 1)

    def _after(self, index: int, time: int) -> Kept | NoVersion:
        """Return the state at a time, given the last known write up to then, or -1 if there is none."""
        if index < 0:
            return self._before_all(time)
        write = self._writes[index]
        for following in self._writes[index + 1 : index + 2]:
            if not _is_unbroken(write, following, time):
                return NoVersion.GAP
        if any(self._is_sibling(earlier, time) for earlier in self._writes[:index]):
            return NoVersion.SIBLINGS
        return self._contents(index) if write.is_file else NoVersion.ABSENT

    def _before_all(self, time: int) -> Kept | NoVersion:
        first = self._writes[0]
        if first.by is None or first.follows or first.preceded or not first.is_file:
            return NoVersion.GAP
        if first.kept is None or MODIFIED_FIELD not in first.kept.version.metadata:
            return NoVersion.NEW
        # It was imported, and nothing is known of what the other store had before.
        return self._contents(0) if first.kept.version.number <= time else NoVersion.GAP

    def _is_sibling(self, write: _Write, time: int) -> bool:
        return write.is_file and write.kept is not None and write.kept.version.keeps_both and write.ended > time

    def _contents(self, index: int) -> Kept | NoVersion:
        own = kept = self._writes[index].kept
        while kept is not None and _is_hollow(kept):
            assert kept.version.end is not None
            kept = self._known[kept.version.end.stamp].kept
        if own is None or kept is None:
            return NoVersion.GAP
        return kept._replace(version=described_as(kept.version, own.version))

    def removed_at(self, time: int) -> Kept | None:
        """Return the removed version or delete marker that was current at a hybrid time, if any."""
        spans = [(kept.version.history and kept.version.history.current_span, kept) for kept in self.removed]
        current = [(span.start, kept) for span, kept in spans if span and time in span]
        current += [(kept.version.number, kept) for kept in self.removed if self.was_current(kept.version, time)]
        return max(current, key=lambda one: one[0])[1] if current else None

    def was_current(self, version: Version, time: int) -> bool:
        """Return whether a version was current at a hybrid time, until a removed one replaced it.

        It may have become current again by that removal, and then no longer says so itself.
        """
        return any(
            one.provenance is not None and one.provenance.follows == version.number <= time < one.number
            for one, _ in self.removed
        )

    def changes(self, since: int) -> list[Change]:
        """Return the changes after a hybrid time, other than those that made the versions which still exist."""
        changes = list(self._unversioned_changes(since))
        for version, entry_id in self.removed:
            assert version.end is not None
            changes.append(Change(version.number, version.provenance, version.is_marker))
            if entry_id.endswith(FROM_HEAD) and version.end.is_delete:
                changes.append(Change(version.end.time, version.end.by, is_delete=True))
        return [change for change in changes if change.time > since]

    def _unversioned_changes(self, since: int) -> Iterator[Change]:
        last_time = 0
        for write in self._writes:
            if write.follows > max(last_time, since):
                yield Change(write.time, None, stamp=Stamp(write.follows, ""))
            yield Change(write.time, write.by, not write.is_file, write.stamp)
            last_time = write.stamp.time

    def ended_versions(self) -> list[Kept]:
        """Return the versions that the trash can give back, newest first."""
        plain = [write.kept for write in reversed(self._writes) if write.is_file and write.kept]
        removed = {kept.version.internal_id: kept for kept in reversed(self.removed) if not kept.version.is_marker}
        return [removed[one] for one in sorted(removed)] + [
            one for one in plain if one.entry_id and not _is_hollow(one)
        ]


def described_as(version: Version, earlier: Version) -> Version:
    """Return a version with the attributes of an earlier one, whose contents it has inherited."""
    if (version.content_type, version.metadata) == (earlier.content_type, earlier.metadata):
        return version
    attributes = {name: value for name, value in earlier.metadata.items() if name not in CONTENT_FIELDS}
    return replace(version, content_type=earlier.content_type, metadata=attributes | version.fields_in(CONTENT_FIELDS))


def _is_unbroken(write: _Write, following: _Write, time: int) -> bool:
    """Return whether a write has taken effect, and no unknown one has come between it and a time before the next."""
    if following.follows > write.stamp.time or write.stamp.time < following.preceded <= time:
        return False
    return following.follows == write.stamp.time or (write.is_confirmed and not following.is_decided)


def _hides_writes(writes: Sequence[_Write], cut_ms: int) -> bool:
    """Return whether a cut may have dropped writes that came after the first of these, but have an earlier date.

    A later write with an earlier date shows that a fast clock has dated the first one.
    """
    return any(
        following.time < writes[0].time
        and following.time >> COUNTER_BITS <= cut_ms
        and following.follows > write.stamp.time
        for write, following in pairwise(writes)
    )


def _is_hollow(kept: Kept) -> bool:
    """Return whether an entry leaves its contents to the write that has ended it."""
    return kept.version.end is not None and kept.version.end.is_inherited
