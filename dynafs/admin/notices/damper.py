"""Decides from a series of verdicts when there is something to tell."""

import re
from collections.abc import Collection

from dynafs.api.operating.status import ClusterStatus

#: Checks within `outbound.status_delay_s`. A problem is new if more checks than these have found it.
DELAY_CHECKS = 4
#: Checks without a problem after which it is over. Until then, its sightings add up, so that flapping is told once.
CALM_CHECKS = 5 * DELAY_CHECKS

_WORD = re.compile(r"[^\s,;()`]*[^\s,;()`:.]")
#: A figure takes the next word with it: that is its unit, or a noun that may be singular.
_FIGURES = re.compile(r"(?:#[,#]*(?: or more| [^\s)#]+)? ?)+")


def fingerprints(status: ClusterStatus) -> frozenset[str]:
    """Return each problem's level and text without what changes while it lasts: figures, and remarks that have one."""
    names = {name for one in status.disks for name in (one.machine, one.path, *one.nodes)}

    def masked(word: re.Match[str]) -> str:
        return "#" if word[0] not in names and re.search(r"\d", word[0]) else word[0]

    found = set()
    for problem in status.problems:
        first, *remarks = re.split(r"[,;:] ", _WORD.sub(masked, problem.text))
        found.add("; ".join([problem.level, _FIGURES.sub("#", first), *(one for one in remarks if "#" not in one)]))
    return frozenset(found)


class Damper:
    """Follows the problems for one target."""

    def __init__(self) -> None:
        #: {problem: its sightings, and the checks since the last one}
        self._seen: dict[str, tuple[int, int]] = {}
        #: checks since another node last did them
        self._in_a_row = 0

    def skip(self) -> None:
        """Note a check that was left to another node."""
        self._note(())
        self._in_a_row = 0

    def has_news(self, problems: Collection[str], told: Collection[str]) -> bool:
        """Note a check. Return whether its problems are to replace those that were told."""
        self._note(problems)
        self._in_a_row += 1
        is_new = any(self._seen[one][0] > DELAY_CHECKS for one in problems if one not in told)
        is_over = self._in_a_row >= CALM_CHECKS and any(one not in self._seen for one in told)
        if is_new or is_over:
            for one in (self._seen.keys() & told) - {*problems}:
                # Two problems that take turns would each be new again at once.
                self._seen[one] = (DELAY_CHECKS - CALM_CHECKS, self._seen[one][1])
        return is_new or is_over

    def _note(self, problems: Collection[str]) -> None:
        seen = {one: (count, since + 1) for one, (count, since) in self._seen.items() if since + 1 < CALM_CHECKS}
        self._seen = seen | {one: (seen.get(one, (0, 0))[0] + 1, 0) for one in problems}
