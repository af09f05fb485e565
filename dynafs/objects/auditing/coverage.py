"""What a node remembers about each log across restarts: since when it is kept, and when it has missed lines.

The files cannot tell: a log without lines for a day looks the same whether nothing happened or nothing was written.
"""

import msgspec

from dynafs.api.operating.audit import AuditGap

#: Beyond this number, the oldest two count as one.
GAPS_MAX = 20


class Coverage(msgspec.Struct):
    """The periods and buckets that one log covers. Times are in Unix milliseconds.

    began_ms: when the log was first turned on.
    first_ms: the time of the first line since then.
    is_on, buckets: what the log has been recording since `set_ms`. An empty list means all buckets.
    opened_ms: when the node's run began, or 0 once that run has ended with all lines written.
    files_max: the value of this setting that was last applied, or 0 for the default.
    """

    began_ms: int
    first_ms: int = 0
    is_on: bool = True
    buckets: list[str] = []
    set_ms: int = 0
    opened_ms: int = 0
    gaps: list[AuditGap] = []
    files_max: int = 0

    def begin_run(self, now_ms: int, written_ms: int, buckets: list[str], *, is_on: bool) -> None:
        """Note how the node's last run has ended, and what this one records.

        written_ms: when a line last reached a file.
        """
        if self.opened_ms:
            self.add(AuditGap("stopped", min(max(self.opened_ms, written_ms), now_ms), now_ms))
        if (is_on, buckets) != (self.is_on, self.buckets):
            if not self.is_on or self.buckets:
                self.add(AuditGap("off", self.set_ms, now_ms, buckets=self.buckets if self.is_on else []))
            self.is_on = is_on
            self.buckets = buckets
            self.set_ms = now_ms
        self.opened_ms = now_ms if is_on else 0

    def add(self, gap: AuditGap) -> None:
        """Remember a gap."""
        self.gaps.append(gap)
        if len(self.gaps) > GAPS_MAX:
            first, second = self.gaps[:2]
            self.gaps[:2] = [AuditGap("several", first.since_unix_ms, second.until_unix_ms)]

    def reach_ms(self, oldest_ms: int | None, now_ms: int) -> int:
        """Return how far back the log reaches.

        oldest_ms: the time of the oldest line that its files still have, or None if they have none.
        """
        if oldest_ms is None:
            return now_ms if self.first_ms else self.began_ms
        return min(self.began_ms, oldest_ms) if oldest_ms <= self.first_ms else oldest_ms
