"""The latest log events of this process. Each level has a buffer of its own, so chatter pushes out no warning."""

from collections import defaultdict, deque
from datetime import datetime
from typing import NamedTuple

from structlog.typing import EventDict

LEVEL_EVENTS_MAX = 1000
#: Characters of the values of one event.
EVENT_LENGTH_MAX = 3000
_GAP = " [...] "


class KeptEvent(NamedTuple):
    """A log event in memory. Its fields are stored as text, so that they keep no object alive."""

    unix_s: float
    level: str
    event: str
    fields: dict[str, str]

    @property
    def unix_ms(self) -> int:
        """When it was logged."""
        return int(self.unix_s * 1000)


class RecentLog:
    """Any thread may log: appending to a deque and copying one are atomic."""

    def __init__(self) -> None:
        self._levels = defaultdict[str, deque[KeptEvent]](lambda: deque(maxlen=LEVEL_EVENTS_MAX))
        #: {level: time of its newest event that is gone}
        self.dropped_ms: dict[str, int] = {}

    def keep(self, _logger: object, _method: str, event: EventDict) -> EventDict:
        """Keep an event, as a processor of structlog."""
        fields = {name: str(value) for name, value in event.items()}
        level = fields.pop("level")
        name = fields.pop("event")
        time = datetime.fromisoformat(fields.pop("timestamp"))
        kept = self._levels[level]
        if len(kept) == LEVEL_EVENTS_MAX:
            self.dropped_ms[level] = kept[0].unix_ms
        kept.append(KeptEvent(time.timestamp(), level, name, _shortened(fields)))
        return event

    def of_level(self, level: str) -> list[KeptEvent]:
        """Return the events of one level, the oldest first."""
        return list(self._levels.get(level, ()))


def _shortened(fields: dict[str, str]) -> dict[str, str]:
    """Cut the middle out of the longest values. A traceback names its cause at the end."""
    room = EVENT_LENGTH_MAX
    for done, (name, text) in enumerate(sorted(fields.items(), key=lambda field: len(field[1]))):
        share = room // (len(fields) - done)
        if len(text) > share:
            half = (share - len(_GAP)) // 2
            fields[name] = text[:half] + _GAP + text[-half:]
        room -= len(fields[name])
    return fields


RECENT_LOG = RecentLog()
