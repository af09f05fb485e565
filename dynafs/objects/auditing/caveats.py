"""What a search may have missed, in words, for the command and the console alike."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from datetime import UTC

from dynafs.api.operating.audit import CHANGES, EXPIRY, READS, AuditGap
from dynafs.api.operating.audit_search import AuditReach
from dynafs.api.times import iso_time
from dynafs.core.ring.history import Past
from dynafs.core.wire.messages.audit import AuditFilter
from dynafs.errors.counts import counted
from dynafs.errors.names import name_list
from dynafs.objects.auditing.matching import overlaps
from dynafs.objects.auditing.scan import Scanned

OUT = "out"
_TITLES = {CHANGES: "changes", READS: "reads", EXPIRY: "expiries"}


class Caveats:
    """Collects the caveats for one page of a search. Nodes with the same caveat share a line."""

    def __init__(self, wanted: AuditFilter) -> None:
        self._wanted = wanted
        #: {text of a warning: nodes}
        self._warnings = defaultdict[str, set[str]](set)
        #: {text of a note: nodes}
        self._notes = defaultdict[str, set[str]](set)
        self._reaches = defaultdict[str, list[AuditReach]](list)
        #: {node: when its logs begin}, if that is later than the search does
        self._late_starts: dict[str, int] = {}

    def add_unresolved_key(self, text: str) -> None:
        """Note that a name could not be turned into ids."""
        self._warnings[f"the key {text!r} cannot be looked up; if that is a name, its id may find more"] = set()

    def add_scope(self) -> None:
        """Note that a name is looked for everywhere."""
        if self._wanted.pattern and not self._wanted.bucket:
            self._notes["the name begins with no current bucket, so all buckets and folders are searched for it"] = (
                set()
            )

    def add_former_members(self, rings: Iterable[Past], members: Collection[str]) -> None:
        """Note the nodes that have taken their logs with them."""
        for ring in rings:
            if ring.outcome == "reached" and overlaps(self._wanted, 0, ring.ended_ms):
                for node in ring.leavers.difference(members):
                    self._warnings[f"not searched: left the cluster at {_time(ring.ended_ms)}"].add(node)

    def add_outsiders(self, nodes: Iterable[str]) -> None:
        """Note the nodes that may serve clients without being members."""
        for node in nodes:
            self._warnings["not searched: not in the ring; if clients use it, search through its URL"].add(node)

    def add_silent(self, node: str, code: str) -> None:
        """Note a node that was not searched."""
        why = "out of the cluster" if code == OUT else f"no answer ({code})"
        self._warnings[f"not searched: {why}"].add(node)

    def add_scanned(self, node: str, log: str, scanned: Scanned) -> None:
        """Note what a node has said about a log."""
        title = f"the log of {_TITLES.get(log, log)}"
        for problem in sorted(scanned.problems):
            self._warnings[f"{title} {problem}"].add(node)
        if (reach := scanned.reach) is None:
            return
        # Most clusters record no reads, which only matters to a search that asks for them.
        texts = self._notes if log == READS and not self._wanted.operations else self._warnings
        if text := self._unrecorded(reach):
            texts[text].add(node)
        if reach.unwritten:
            waiting = counted(reach.unwritten, "entry is", "entries are")
            self._warnings[f"{title} cannot be written, so {waiting} left out; see `dynafs status`"].add(node)
        for gap in reach.gaps:
            if overlaps(self._wanted, gap.since_unix_ms, gap.until_unix_ms) and self._wanted.bucket not in gap.buckets:
                (texts if gap.cause == "off" else self._warnings)[_gap_in_words(gap, title)].add(node)
        if reach.since_unix_ms is not None:
            self._reaches[node].append(reach)
            asked_ms = self._wanted.until_ms if self._wanted.since_ms is None else self._wanted.since_ms
            if asked_ms is not None and asked_ms < reach.since_unix_ms and texts is self._warnings:
                self._late_starts[node] = max(self._late_starts.get(node, 0), reach.since_unix_ms)

    def _unrecorded(self, reach: AuditReach) -> str:
        if not reach.is_on and reach.log == READS:
            return "reads are not recorded; to record them, set audit.reads = true and restart"
        if not reach.is_on:
            return "the audit log is off; to turn it on, set audit.enabled = true and restart"
        if reach.buckets and self._wanted.bucket not in reach.buckets:
            return f"reads are recorded only in {', '.join(reach.buckets)}; audit.read_buckets names these buckets"
        return ""

    def warnings(self) -> list[str]:
        """Return why matches may be missing."""
        if not self._late_starts:
            return _lines(self._warnings)
        # A node cannot tell a new cluster from a new disk or a log that was turned on late, so this stays a warning.
        late = (
            "the logs do not reach back as far as this search. All the logs reach back to "
            f"{_time(max(self._late_starts.values()))}; if the cluster is that new, nothing is missing"
        )
        return _lines({late: set(self._late_starts), **self._warnings})

    def notes(self) -> list[str]:
        """Return what the logs cover."""
        reaches = defaultdict[str, set[str]](set)
        for node, logs in self._reaches.items():
            if node in self._late_starts and all(one.log != READS for one in logs):
                continue  # the warning has the time
            titles = defaultdict[str, list[str]](list)
            for one in logs:
                titles[_time(one.since_unix_ms or 0)].append(_TITLES.get(one.log, one.log))
            times = ", ".join(f"{time} ({', '.join(names)})" for time, names in titles.items())
            reaches[f"the logs reach back to {times}"].add(node)
        return _lines(reaches) + _lines(self._notes)


def _lines(texts: Mapping[str, set[str]]) -> list[str]:
    return [f"{name_list(nodes)}: {text}" if nodes else text for text, nodes in texts.items()]


def _gap_in_words(gap: AuditGap, title: str) -> str:
    between = f"between {_time(gap.since_unix_ms)} and {_time(gap.until_unix_ms)}"
    match gap.cause:
        case "dropped":
            return f"{title} could not be written, and dropped {counted(gap.entries, 'entry', 'entries')} {between}"
        case "stopped":
            return f"crashed or was killed {between}; its last entries before that may be missing"
        case "off":
            return f"{title} was off {between}" + (f", except in {', '.join(gap.buckets)}" if gap.buckets else "")
        case _:
            return f"{title} has several gaps {between}"


def _time(unix_ms: int) -> str:
    return f"{iso_time(unix_ms, UTC)[:19].replace('T', ' ')} UTC"
