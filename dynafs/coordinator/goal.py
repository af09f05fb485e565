"""What a decision is to achieve, what it finds at the owners, and its result (`decision`)."""

from collections.abc import Callable, Mapping
from typing import NamedTuple

import msgspec

from dynafs.causality import Context, Stamp
from dynafs.causality.lineage import Effect, Lineage, lineage_above
from dynafs.errors import (
    OutcomeUnknown,
)
from dynafs.files.version import Record, Version
from dynafs.quorum import QuorumPolicy

#: Returns the version to write above the newest one (None: the file never existed), or None to leave that one.
Judge = Callable[[Version | None], Version | None]


def keep(_: Version | None) -> None:
    """Judge that the newest version stays."""


class CommitDecision(NamedTuple):
    """The result. record: with the version that stands, or that stood just before others. is_written: whether the
    judge's version took effect. stored_on: nodes that have stored the record."""

    record: Record
    is_written: bool
    stored_on: list[str]


class Goal:
    """What to decide, and the stamps under which it was offered so far.

    is_blind: the judge writes the same version whatever stands. needs_new_stamp: a version that stays must get a new
    stamp.
    is_forced: as in StoreRecord.
    """

    #: whether its attempts wait for those of other nodes; only for goals that take turns at their own node
    gives_way = False
    #: whether it ends when others are in its way before it has offered a version, so that another node can take it
    gives_up = False

    def __init__(
        self,
        key: bytes,
        policy: QuorumPolicy,
        judge: Judge,
        *,
        is_blind: bool = False,
        needs_new_stamp: bool = False,
        is_forced: bool = False,
    ) -> None:
        self.key = key
        self.policy = policy
        self.judge = judge
        self.is_blind = is_blind
        self.needs_new_stamp = needs_new_stamp
        self.is_forced = is_forced
        #: {stamp: the version offered under it}
        self.offered: dict[Stamp, Version] = {}
        #: the stamps made after a read of R owners, which exceed every version that was complete when the write began
        self._read = set[Stamp]()
        #: the next stamp must exceed this hybrid time
        self.above = 0
        #: whether another write was in the way of an attempt
        self.is_contended = False

    async def wanted(self, promised: "PromisedState", stamp: Stamp) -> Version | None:  # noqa: ARG002  for subclasses
        """Return the version to write under a promised stamp, None to leave the one that stands. May take one request
        timeout at most."""
        return self.judge(promised.version)

    def offer(self, version: Version, *, is_unread: bool = False) -> None:
        """Note that the owners get this version now. is_unread: its stamp was made without reading R owners."""
        self.offered[version.stamp] = version
        if not is_unread:
            self._read.add(version.stamp)
        self.exceed(version.stamp.time)

    def exceed(self, time: int) -> None:
        """Make all further stamps greater than a hybrid time."""
        self.above = max(self.above, time)

    def require_new_stamp(self) -> None:
        """Give a version that stays a new stamp."""
        self.needs_new_stamp = True

    def effective_offer(self, lineage: Lineage) -> Version | None:
        """Return the offered version that took effect below a version with this lineage, None if there is none. Raises
        OutcomeUnknown."""
        if not self.offered:
            return None
        effect = lineage.effect(self.offered)
        if effect is Effect.NOT_TAKEN:
            return None
        if effect is Effect.TAKEN:
            return next(self.offered[stamp] for stamp in lineage.below if stamp in self.offered)
        if effect is Effect.HIDDEN and self.is_blind and self._read and lineage.floor >= min(self._read):
            # The blind write above it was not complete when this one began, so no client can have seen that this one
            # did not stand just before it.
            return self.offered[min(self._read)]
        raise OutcomeUnknown


class PromisedState(NamedTuple):
    """What the owners that promised hold. version: the newest, None if the file never existed. is_at_write_quorum: W
    owners have it. context: of all their records. clocks_ms: {owner: its wall clock}. reached_ms: see `AgreedTime`."""

    version: Version | None
    context: Context
    is_at_write_quorum: bool
    up_to_date: list[str]
    clocks_ms: Mapping[str, int]
    reached_ms: int

    @property
    def lineage(self) -> Lineage:
        """The lineage of a version that follows."""
        newest = self.version
        return Lineage((), Stamp(0, "")) if newest is None else lineage_above(newest.stamp, newest.lineage)

    def followed_by(self, draft: Version, stamp: Stamp) -> Version:
        """Return the draft as the version that follows."""
        return msgspec.structs.replace(draft, stamp=stamp, lineage=self.lineage)

    def record(self, version: Version) -> Record:
        """Return the record with this version in place of what the owners hold."""
        return Record.of(self.context, [version])
