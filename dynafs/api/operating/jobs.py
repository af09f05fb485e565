"""Background work: jobs, the census, hints."""

from dynafs.api.operating.coding import Tolerance
from dynafs.api.operating.placement import Survival
from dynafs.api.result import Result
from dynafs.api.scalars import Copies, Count, CountsByCopies, Number, UnixMs


class JobStatus(Result, frozen=False):  # type: ignore[misc]
    """A background job of one node. Counts start when the node starts.

    state: "idle", "starting", "busy", "paused", or "failed" from a run that ended in a bug until the next run.
    begun: runs started. runs: runs that succeeded. failures: runs that ended with an error.
    items: things checked. mended: things repaired, moved or removed. queued: items left to do.
    last_error: of the current run, else of the last one; empty if that run had none.
    bytes_per_s: current rate. bytes_per_s_max: its limit, 2^40 for none, null for a job that moves no contents.
    share: current share of its normal pace, above 0 up to 1; below 1 while clients have priority.
    phase: what it works through now, such as "records", "chunks" or "hints"; else empty. progress: of that phase, 0
    to 1. left_s: time that the phase still needs at its recent rate, null until that is known. began_unix_ms: when
    the current or last run began, by the node's clock; null before the first.
    finished_unix_ms: when the last complete run ended, also before a restart; null if none is known.
    overdue_s: the time without a complete run, if the job is far overdue; else null.
    """

    name: str
    state: str = "idle"
    is_paused: bool = False
    begun: Count = 0
    runs: Count = 0
    failures: Count = 0
    items: Count = 0  # type: ignore[assignment]
    mended: Count = 0
    queued: Count = 0
    bytes_per_s: Count = 0
    bytes_per_s_max: Count | None = None
    share: Number = 1.0
    last_error: str = ""
    phase: str = ""
    progress: Number | None = None
    left_s: Count | None = None
    began_unix_ms: UnixMs | None = None
    finished_unix_ms: UnixMs | None = None
    overdue_s: Count | None = None


class RunningTransfer(Result, frozen=True):
    """How far a running job is. The fields are those of JobStatus."""

    job: str
    phase: str
    progress: Number
    left_s: Count | None
    bytes_per_s: Count
    is_paused: bool


class Jobs(Result, frozen=True):
    """All background jobs of one node."""

    seen_by: str
    jobs: list[JobStatus]


class StoredHints(Result, frozen=True):
    """Hints that `keeper` stores until it can hand them over to `target`."""

    keeper: str
    target: str
    count: Count
    bytes: Count
    oldest_unix_ms: UnixMs


class Hints(Result, frozen=True):
    """The hints of all nodes. silent: {node: code of why it did not answer}."""

    hints: list[StoredHints]
    silent: dict[str, str]


class MissingCopies(Result, frozen=True):
    """Something with too few good replicas. path: BUCKET/PATH of the object. what: "record", "manifest" or a chunk.
    copies: good ones. nodes: {replica node without one: state of its replica, or the code of an error}.
    fragments: the good ones of an erasure-coded chunk, else null."""

    path: str
    what: str
    copies: Count
    nodes: dict[str, str]
    fragments: Count | None = None


class Census(Result, frozen=True):
    """Good replicas of everything, as the latest census of one node counted them.

    number: of the census since the node started. is_deep: whether every chunk was read and verified. deleted: count of
    tombstones. lacking: those with the fewest replicas, at most 200. silent: {node: code of why it did not answer}.
    is_whole: whether everything has n good replicas. missing_references: {node: number of references from objects that
    its chunks lack}; they endanger no data, and the job `walk` restores them. noncurrent: how many of `files` are
    noncurrent versions. Delete markers count as `deleted`. `files` includes the cluster's own records, such as keys.

    An erasure-coded chunk counts as n replicas if it has all its fragments, else as the fewer replicas that would
    survive as many lost disks. forms: {"coded", "whole", "degraded": chunks with all their fragments, with all their
    replicas, with neither}. survives: what every object survives, null without objects. It takes the ring's disks and
    zones for separate hardware. hardware: the most that the ring can survive, given which nodes share a disk or a
    machine.
    """

    seen_by: str
    number: Count
    n: Copies
    is_deep: bool
    started_unix_ms: UnixMs
    finished_unix_ms: UnixMs
    partitions: CountsByCopies
    files: CountsByCopies
    chunks: CountsByCopies
    deleted: Count
    lacking: list[MissingCopies]
    silent: dict[str, str]
    is_whole: bool
    missing_references: dict[str, int] = {}
    noncurrent: Count = 0
    forms: dict[str, Count] = {}
    survives: Survival | None = None
    hardware: Tolerance | None = None
