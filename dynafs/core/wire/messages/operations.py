"""Messages that forward an operator's command to the node it concerns."""

from typing import ClassVar, Literal

import msgspec

from dynafs.core.wire.messages.message import Count, Message, Question, Stored
from dynafs.errors import RemoteProtocolError


class SetDraining(Question[Stored], frozen=True):
    """Take the node out of service or back into service."""

    is_on: bool


class RestartNode(Question[Stored], frozen=True):
    """Restart the node within the same process. The reply is sent first."""


class LimitJob(Question[Stored], frozen=True):
    """Limit the rate of a background job; 0 restores the job's own rate."""

    name: str
    bytes_per_s_max: int


class AcceptKey(Question[Stored], frozen=True):
    """Accept a member's new key until the ring can pin it, if the ring still has the key that it replaces."""

    node: str
    key: bytes
    replaces: bytes | None


class ConfirmDate(Question[Stored], frozen=True):
    """Believe a wall clock that has gone back, if it shows this date in UTC."""

    date: str


class Report(Message, frozen=True):
    """A reply whose body holds the requested report, as one of the structs in `api`."""


class ReadActivity(Question[Report], frozen=True):
    """Return the node's client requests of the last hour, as NodeActivity."""


class ReadAudit(Question[Report], frozen=True):
    """Return the latest entries of the node's audit log, as a list of AuditEntry."""


class ReadKeyUses(Question[Report], frozen=True):
    """Return when access keys were last used at the node, as KeyUses."""


class ReadJobs(Question[Report], frozen=True):
    """Return the node's background jobs, as Jobs."""


class ControlJob(Question[Report], frozen=True):
    """Start, pause, resume or limit a background job, and return its `JobStatus`.

    bytes_per_s_max: the new rate for the action "limit"; 0 restores the job's own rate.
    """

    name: str
    action: str
    bytes_per_s_max: Count = 0


class ReadHealth(Question[Report], frozen=True):
    """Return what only the node knows about itself, as `node_health.NodeHealth`.

    lists_lacking: include the names of what the node's census found to lack copies.
    """

    lists_lacking: bool = False


class ReadSpace(Question[Report], frozen=True):
    """Return what the node's directories take, as `space.meter.NodeSpace`."""


class SumCounters(Question[Report], frozen=True):
    """Return {counter: bytes} of those whose names begin like this (`files.counters`). Body: as in CountFiles."""

    prefix: str


class ShareLedger(Question[Report], frozen=True):
    """Merge the `notices.ledger` in the body, if any; return the node's own, unless it has this digest."""

    digest: bytes


class CheckRestart(Question[Report], frozen=True):
    """Return whether the installed version could take over from the node, as RestartCheck."""


class CountCopies(Question[Report], frozen=True):
    """Carry out one step of the sender's census, and return the result as `range_count.Counted`.

    after, last: the step covers keys after `after` and up to `last`, or without an upper bound if that is None.
    ring_version: the request is rejected if the receiver has another version.
    silent: {node that must not be asked: its error code}.
    paused_s: how long the census has waited for missing copies.
    """

    after: bytes
    last: bytes | None
    ring_version: int
    is_deep: bool
    silent: dict[str, str]
    paused_s: float


class CloseBucket(Question[Stored], frozen=True):
    """Drop the cached policy of a bucket that is being deleted, and reply when no request writes files to it any more.
    Rejected with `bucket_in_use` if that takes long."""

    bucket: str


class Drained(Message, frozen=True):
    """The reply to `DrainCommits`, with upper bounds for the stamps that the node has issued.

    time: a time above all those stamps, except the ones issued on a lost disk or by a wrong clock.
    lost_before: a time above these exceptions.
    """

    time: Count
    lost_before: Count
    ring_version: Count


class DrainCommits(Question[Drained], frozen=True):
    """Learn the ring state in the body, drop the bucket from the cache, and reply when its commits in flight have
    ended. Rejected with `bucket_in_use` if that takes long."""

    bucket: str


class DropBuckets(Question[Stored], frozen=True):
    """Drop all buckets from the cache: the sender's disk has brought records back that the others had lost."""


#: key: also a group, a named policy or a logout.
CachedKind = Literal["key", "bucket"]


class DropCached(Question[Stored], frozen=True):
    """Read a record again before its next use: the sender has changed it."""

    since: ClassVar[int] = 14
    kind: CachedKind
    name: str


class NoteAllClears(Question[Stored], frozen=True):
    """Remember {former member: whether it has the all-clear}, for as long as `epoch` is the ring's highest."""

    since: ClassVar[int] = 14
    epoch: int
    nodes: dict[str, bool]


#: Commands from operators, and what they read.
OperatorRequest = SetDraining | RestartNode | LimitJob | CheckRestart | AcceptKey | ConfirmDate | NoteAllClears
ReportRequest = (
    ReadActivity | ReadAudit | ReadKeyUses | ReadJobs | ControlJob | ReadHealth | ShareLedger | ReadSpace | SumCounters
)


def decode_report[T](body: bytes | bytearray, kind: type[T]) -> T:
    """Return the body of a Report. Raises RemoteProtocolError."""
    try:
        return msgspec.msgpack.decode(body, type=kind)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise RemoteProtocolError(f"a report does not fit {kind}: {error}") from None
