"""The time by which versions are numbered and locks are judged. No single clock decides it."""

from collections.abc import Iterable
from typing import NamedTuple

from dynafs.core.causality.stamp import hybrid_time

#: During a setback, a version takes the date of its predecessor only if that is at most this far ahead of the clocks.
INHERITED_MS_MAX = 60_000


class AgreedTime(NamedTuple):
    """The clocks of a majority of owners, in Unix milliseconds. Locks end by the earliest, and begin by the latest.

    reached_ms: the time that owners had already reached if their clocks have since gone back, and otherwise 0.
    """

    earliest_ms: int
    latest_ms: int
    reached_ms: int = 0

    @property
    def counted_ms(self) -> int:
        """The time from which a default retention counts."""
        return max(self.latest_ms, self.reached_ms)

    def revision_after(self, revision: int) -> int:
        """Return the next revision of a head, which is also the date of a new version."""
        # An inherited date is none that the clocks have shown, so nothing would mark it as too early.
        is_inherited = revision > hybrid_time(self.latest_ms + INHERITED_MS_MAX)
        return max(revision + 1, hybrid_time(self.counted_ms if is_inherited else self.latest_ms))


def agreed_time(clocks_ms: Iterable[int], owner_count: int, skew_ms: int) -> AgreedTime | None:
    """Return the time of a majority of owners whose clocks are at most `skew_ms` apart, None if there is none."""
    ordered = sorted(clocks_ms)
    for earliest, latest in zip(ordered, ordered[owner_count // 2 :], strict=False):
        if latest - earliest <= skew_ms:
            return AgreedTime(earliest, latest)
    return None
