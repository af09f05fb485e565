"""The values that an object may have had, by what clients have asked and seen.

One rule covers all kinds of buckets: an object shows its newest version that has not been removed. A delete adds a
version without a value. A null version, which is any in an unversioned bucket, removes the null version before it.
"""

import math
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

#: The value of a deleted object, and that of a write which may have had any.
ABSENT = "absent"
ANY = "any"
NULL = "null"


@dataclass(eq=False)
class Change:
    """A request that may have changed an object. It is noted when it is sent, and completed with its response.

    kind: a "look" is a read, which proves that its version was the current one. A "refusal" has had no effect.
    version_id: of the version that it adds, removes or sees; empty if that is unknown.
    called_s, returned_s: in true time. It never returns if its outcome is unknown.
    earliest_ms, latest_ms: bounds of its date, which is by the nodes' clocks.
    rank_ms: bounds of its stamp, which decides between writes that true time does not order.
    """

    kind: Literal["add", "purge", "look", "refusal"]
    value: str
    key: str
    called_s: float
    earliest_ms: float
    version_id: str = ""
    returned_s: float = math.inf
    latest_ms: float = math.inf
    rank_ms: tuple[float, float] = (-math.inf, math.inf)

    @property
    def is_certain(self) -> bool:
        """Whether it has taken effect."""
        return self.returned_s < math.inf and self.kind != "refusal"

    def __str__(self) -> str:
        """Return it with its span in true time, and the last digits of its dates."""
        dates = f"{self.earliest_ms % 1e7:.0f}-{self.latest_ms % 1e7:.0f}"
        span = f"{self.called_s:.3f}-{self.returned_s:.3f} s, dated {dates}"
        return f"{self.kind} {self.value} {self.version_id[-6:]} by {self.key} [{span}]"


class Instant(NamedTuple):
    """A moment of an object, given by the changes that certainly come before it, and those that may."""

    follows: Callable[[Change], bool]
    may_follow: Callable[[Change], bool]


def during(called_s: float, returned_s: float, at_ms: float = math.inf) -> Instant:
    """Return the moment that a request sees: the present, or the end of an earlier millisecond."""
    return Instant(
        lambda one: one.returned_s < called_s and one.latest_ms <= at_ms,
        lambda one: one.called_s < returned_s and one.earliest_ms <= at_ms,
    )


def _first() -> list[Change]:
    return [
        Change("add", ABSENT, "nobody", -math.inf, -math.inf, "first", -math.inf, -math.inf, (-math.inf, -math.inf))
    ]


@dataclass
class FileModel:
    """The changes of one object.

    is_ordered: whether its writes take effect in the order of true time. Those of an available bucket go by stamps.
    """

    is_ordered: bool
    changes: list[Change] = field(default_factory=_first)

    @property
    def has_purges(self) -> bool:
        """Whether any version may have been removed by its id."""
        return any(one.kind == "purge" for one in self.changes)

    def is_overlapped(self, change: Change) -> bool:
        """Return whether another write may have overtaken one that has just returned, so that it was never current."""
        return change in self.changes and any(
            one is not change and one.kind == "add" and not self.precedes(one, change) for one in self.changes
        )

    def precedes(self, one: Change, other: Change) -> bool:
        """Return whether one change is certain to come before another, if both take effect."""
        if self.is_ordered and min(one.returned_s, other.returned_s) < max(one.called_s, other.called_s):
            return one.returned_s < other.called_s
        return one.rank_ms[1] < other.rank_ms[0]

    def current(self, at: Instant) -> list[Change]:
        """Return the writes whose version may have been the current one."""
        hiding = [
            one
            for one in self.changes
            if one.kind in ("add", "look") and one.is_certain and at.follows(one) and not self._may_be_purged(one, at)
        ]
        return [
            one
            for one in self.changes
            if one.kind == "add"
            and at.may_follow(one)
            and not any(self._hides(other, one) for other in hiding)
            and not self.is_removed(one, at)
        ]

    def _hides(self, other: Change, one: Change) -> bool:
        return self.precedes(one, other) and (other.kind == "add" or one.value not in (other.value, ANY))

    def _may_be_purged(self, version: Change, at: Instant) -> bool:
        purges = (one for one in self.changes if one.kind == "purge" and at.may_follow(one))
        return any(version.version_id in ("", one.version_id) and not self.precedes(one, version) for one in purges)

    def is_removed(self, version: Change, at: Instant) -> bool:
        """Return whether a version is certain to have been purged, or replaced as the null version."""
        return any(
            one.version_id == version.version_id
            and one.is_certain
            and at.follows(one)
            and (one.kind != "look" and self.precedes(version, one) if one.version_id == NULL else one.kind == "purge")
            for one in self.changes
            if one.version_id
        )

    def is_in_doubt(self, at_ms: float) -> bool:
        """Return whether a change may have been under way at a date, or a failed one may have left a gap there."""
        ends = [one for one in self.changes if one.kind != "look" and one.earliest_ms <= at_ms]
        return any(at_ms < one.latest_ms for one in ends) or len(self.current(during(math.inf, math.inf, at_ms))) > 1

    def is_between_purges(self, at_ms: float) -> bool:
        """Return whether a version may have been current again at a date, and a later purge has hidden since when."""
        purges = [one for one in self.changes if one.kind == "purge"]
        return any(one.earliest_ms <= at_ms for one in purges) and any(at_ms < one.latest_ms for one in purges)

    def before(self, change: Change) -> Instant:
        """Return the moment just before a change."""
        return Instant(
            lambda one: self.precedes(one, change), lambda one: one is not change and not self.precedes(change, one)
        )

    def add_look(self, look: Change, during_look: Instant) -> None:
        """Note a read. It tells the date of the write that it has seen, which the response to a restore does not."""
        seen = [one for one in self.current(during_look) if one.value in (look.value, ANY)]
        if len(seen) == 1 and seen[0].is_certain:
            seen[0].latest_ms = min(seen[0].latest_ms, look.latest_ms)
        self.changes.append(look)

    def outlasting(self, at_ms: float) -> Iterator[Change]:
        """Yield the writes whose own dates include a date, although a later write has an earlier one.

        A fast clock has dated their end. The past is only as exact as the clocks, since a reader gets only the entries
        around its date, and the others may be gone. If dates rise with the order of writes, there are none.
        """
        adds = [one for one in self.changes if one.kind == "add"]
        earlier = [one for one in adds if one.is_certain and one.latest_ms <= at_ms]
        for end in adds:
            if end.latest_ms > at_ms and any(self.precedes(end, one) for one in earlier):
                yield from (one for one in self.current(self.before(end)) if one.earliest_ms <= at_ms)

    def undone(self, is_selected: Callable[[Change], bool], since_ms: float, now: Instant) -> Iterator[Change]:
        """Yield the writes to which an object may return if its latest run of selected changes is undone."""
        changes = [one for one in self.changes if one.kind in ("add", "purge") and now.may_follow(one)]
        others = [one for one in changes if one.kind == "add" and one.is_certain and now.follows(one)]
        others = [one for one in others if not is_selected(one)]
        for first in changes:
            if is_selected(first) and first.latest_ms > since_ms and not any(self.precedes(first, x) for x in others):
                for one in self.current(self.before(first)):
                    # Otherwise the run begins earlier. Another key's purge may have come between the two.
                    if self.has_purges or one.value == ANY or not is_selected(one) or one.earliest_ms <= since_ms:
                        yield one


class Emptying(NamedTuple):
    """A request to empty the trash of one path, or of all if that is empty."""

    path: str
    request: Change

    def selects(self, path: str) -> bool:
        """Return whether it applies to an object."""
        return self.path in ("", path) or path.startswith(f"{self.path}/")


class BucketModel:
    """What clients know of one bucket."""

    def __init__(self, made_ms: int, *, is_ordered: bool) -> None:
        #: the latest date that its creation may have
        self.made_ms = made_ms
        self.files = defaultdict[str, FileModel](lambda: FileModel(is_ordered))
        self.emptyings: list[Emptying] = []
        #: {size: the value of the one upload that had it}, since a restore reports sizes
        self.values = {0: ABSENT}

    def is_emptied(self, path: str, version: Change, asked_s: float) -> bool:
        """Return whether a version had ended before an emptying that was complete when a request was sent."""
        file = self.files[path]
        requests = [one.request for one in self.emptyings if one.selects(path) and one.request.returned_s < asked_s]
        # In an available bucket, the nodes that empty the trash may not have heard of a write by a faster clock.
        return any(
            file.is_removed(version, during(one.called_s, math.inf, math.inf if file.is_ordered else one.latest_ms))
            for one in requests
        )

    def emptied_ms(self, path: str) -> float:
        """Return the date up to which the trash of an object may have been emptied."""
        return max((one.request.latest_ms for one in self.emptyings if one.selects(path)), default=-math.inf)
