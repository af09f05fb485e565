"""The time by which versions are numbered and locks are judged. No single clock decides it."""

from collections.abc import Iterable
from typing import NamedTuple


class AgreedTime(NamedTuple):
    """The clocks of a majority of owners, in Unix milliseconds. Locks end by the earliest, and begin by the latest."""

    earliest_ms: int
    latest_ms: int


def agreed_time(clocks_ms: Iterable[int], owner_count: int, skew_ms: int) -> AgreedTime | None:
    """Return the time of a majority of owners whose clocks are at most `skew_ms` apart, None if there is none."""
    ordered = sorted(clocks_ms)
    for earliest, latest in zip(ordered, ordered[owner_count // 2 :], strict=False):
        if latest - earliest <= skew_ms:
            return AgreedTime(earliest, latest)
    return None
