"""The ring: its members, the plan of a change, how far a change is, and the rings before.

`step` is "stable", "moving" while new owners fetch their data, or "switched" while the old ones still have theirs.
`version` counts the cluster's decisions on the ring. `epoch` is the number of the present ring, `next_epoch` that of
the ring that a change leads to.
"""

from typing import Annotated

import msgspec
from msgspec import Meta

from dynafs.api.operating.coding import CodeStatus, PlannedCode
from dynafs.api.operating.jobs import RunningTransfer
from dynafs.api.scalars import Copies, Count, CountsByCopies, Number, OffsetMs, UnixMs


class RingMember(msgspec.Struct, frozen=True):
    """A member of the ring.

    partitions: how many partitions it owns.
    share: how many it should own according to its weight.
    """

    node: str
    zone: str
    weight: Number
    is_up: bool
    partitions: Count
    share: Number


class Ring(msgspec.Struct, frozen=True):
    """The ring as one node has it.

    waiting: the nodes that are not members, each with its address for peers, which is empty if unknown.
    """

    epoch: Count
    n: Copies
    partitions: Count
    digest: str
    seen_by: str
    members: list[RingMember]
    step: str
    waiting: dict[str, str]


class MemberStatus(msgspec.Struct, frozen=True):
    """A member as it reports itself.

    state: two letters. The first is U (up) or D (down). The second is N (normal), J (joining), L (leaving) or M
        (staying in a ring that changes).
    share: its fraction of all replicas, from 0 to 1.
    bytes: how much it stores.
    clock_offset_ms: how far its clock is ahead of that of `seen_by`.
    http: its HOST:PORT for clients.
    problem: an error code if it did not answer, and otherwise empty.
    dead_bytes: the part of `bytes` that compaction has yet to free, or null until it is counted after a start.
    disk_bytes, free_bytes: the size and free space of its file system. They are null if it is down.
    index_free_bytes: the free space on its separate index device, if it has one.
    saved_bytes: what its chunks would add to `bytes` without compression, or null until they are counted after a start.
    transfers: its jobs that are copying data now.
    machine, disk: where it runs, or empty for a node on its own.
    slots: the number of its fragment slots in all partitions.
    fragment_bytes: the uncompressed size of its fragments, or null until they are counted after a start.
    round_trip_ms: the quickest of the latest pings from `seen_by`. It is null for that node itself, and for one that is
        down.
    path: its data directory, or empty if no running node knows it.
    path_problem: why it cannot run in that directory.
    is_refilling: whether it has yet to get back what it lost with a disk.
    is_shut_out: true if it runs, but its key is refused.
    waits_for_room: whether its disk is too full for what it gains in the ring change.
    absence: "out", "returning", or empty if it is in.
    is_vacated: whether the others have taken over its partitions.
    release: its release of dynafs, or empty if it does not answer.
    down_since_unix_ms: when it went down, or 0 if it is up or no node can tell.
    may_be_down_longer: true if the nodes that report that time started after it went down.
    """

    node: str
    state: str
    zone: str
    weight: Number
    is_draining: bool
    started_unix_ms: UnixMs
    partitions: Count
    share: Number
    bytes: Count
    epoch: Count
    version: Count
    clock_offset_ms: OffsetMs
    http: str
    problem: str
    dead_bytes: Count | None = None
    disk_bytes: Count | None = None
    free_bytes: Count | None = None
    index_free_bytes: Count | None = None
    saved_bytes: Count | None = None
    transfers: list[RunningTransfer] = []
    machine: str = ""
    disk: str = ""
    slots: Count = 0
    fragment_bytes: Count | None = None
    round_trip_ms: Number | None = None
    path: str = ""
    path_problem: str = ""
    is_refilling: bool = False
    is_shut_out: bool = False
    waits_for_room: bool = False
    absence: str = ""
    is_vacated: bool = False
    release: str = ""
    down_since_unix_ms: UnixMs = 0
    may_be_down_longer: bool = False


class MachineStatus(msgspec.Struct, frozen=True):
    """The members on one machine, added up.

    down: its nodes that do not answer.
    is_draining: whether all its other nodes are drained.
    bytes, disk_bytes, free_bytes: the totals of the nodes that answer, with each file system counted once.
    starting: its nodes that have yet to open their disks or to enter the ring. The latter are not in `nodes`.
    """

    machine: str
    zone: str
    nodes: list[str]
    down: list[str]
    is_draining: bool
    disks: Count
    share: Number
    bytes: Count
    disk_bytes: Count
    free_bytes: Count
    starting: list[str] = []


class Capacity(msgspec.Struct, frozen=True):
    """How much more the cluster can store.

    fits_bytes: the size of the objects that fit with `n` replicas before the nodes in `limited_by` reach their hard
        mark. While some nodes are `unknown`, it is null, or 0 if another one is full.
    unknown: the nodes that do not report their space.
    shared: the groups of nodes that share a file system.
    coded_fits_bytes, coded_limited_by: like `fits_bytes` and `limited_by`, for large objects under an erasure code.
        Without a code, they are null and empty.
    reweighted_fits_bytes: what would fit if weights followed disk sizes, or null unless that is clearly more. Under a
        code, it refers to large objects.
    freed_fits_bytes: what will fit once nodes have freed their old copies of data that has moved, or null unless that
        is more. Under a code, it refers to large objects.
    """

    fits_bytes: Count | None
    n: Copies
    limited_by: list[str]
    unknown: list[str]
    shared: list[list[str]]
    coded_fits_bytes: Count | None = None
    coded_limited_by: list[str] = []
    reweighted_fits_bytes: Count | None = None
    freed_fits_bytes: Count | None = None


class RingStatus(msgspec.Struct, frozen=True):
    """The status of the ring and all its members.

    hints: how many hints are stored for nodes that were away.
    problems: sentences about what is wrong, or none if the ring is healthy.
    keys: the fingerprint of each node's key, including nodes that wait to join.
    staged: descriptions of the changes that are not committed yet.
    waiting_machines: for each machine, its nodes in `waiting`.
    coding: null if the ring has neither an erasure code nor fragments.
    is_shut_out: true if the others refuse `seen_by`, so that it cannot tell whether they are up.
    has_failing_buckets: whether too few nodes are serving for the R or W of some bucket.
    former: the nodes in `waiting` that have left the ring.
    can_cancel: whether a change of the ring is under way, and can be taken back now.
    """

    seen_by: str
    version: Count
    step: str
    epoch: Count
    next_epoch: Count
    partitions: Count
    n: Copies
    hints: Count
    waiting: dict[str, str]
    has_quorum: bool
    problems: list[str]
    nodes: list[MemberStatus]
    keys: dict[str, str] = {}
    staged: list[str] = []
    capacity: Capacity | None = None
    machines: list[MachineStatus] = []
    waiting_machines: dict[str, list[str]] = {}
    coding: CodeStatus | None = None
    is_shut_out: bool = False
    has_failing_buckets: bool = False
    former: list[str] = []
    can_cancel: bool = False


class PlannedNode(msgspec.Struct, frozen=True):
    """A member and its partitions before and after the change.

    incoming: how many partitions it has to fetch.
    incoming_bytes: the size of those partitions and of its new fragment slots.
    """

    node: str
    zone: str
    weight: Number
    before: Count
    after: Count
    incoming: Count
    incoming_bytes: Count
    slots_before: Count = 0
    slots_after: Count = 0


class PlannedTransfer(msgspec.Struct, frozen=True):
    """How many partitions one node fetches from another, while all nodes are up.

    slots: how many fragment slots it fetches.
    """

    source: str = msgspec.field(name="from")
    to: str
    copies: Count
    slots: Count = 0


class PlannedLoss(msgspec.Struct, frozen=True):
    """What is left after the loss of a node or zone.

    kind: "node" or "zone".
    copies: the number of partitions for each number of remaining replicas.
    fragments: the fewest fragments that remain of any erasure-coded chunk, or null without a code.
    """

    kind: str
    name: str
    copies: CountsByCopies
    fragments: Count | None = None


class PlannedQuorum(msgspec.Struct, frozen=True):
    """Buckets with equal quorums, and how a new number of replicas changes those quorums.

    is_default: whether the quorums also apply to new buckets, access keys and multipart uploads.
    buckets: the names of the first ten buckets.
    """

    r_before: Copies
    w_before: Copies
    r: Copies
    w: Copies
    is_default: bool
    bucket_count: Count
    buckets: list[str]


class RingPlan(msgspec.Struct, frozen=True):
    """What committing the staged changes would involve.

    epoch: the epoch of the newest ring, which the plan changes.
    hash: the value that identifies the plan in its commit.
    n, w: the number of replicas and the write quorum after the change.
    moves: how many partition replicas move to another node.
    moves_min: the fewest moves that any plan needs.
    moves_bytes: the size of the data that moves, including fragments.
    imbalance: how far the fullest node is above its share, or 0 if it is not.
    keys: for each new node, the fingerprint of the key that the commit accepts.
    quorums: empty unless `n` differs from `n_before`.
    coding: null unless the ring has or gets fragments.
    shortages: the disks without room for what they gain, which also appear in `warnings`. If there are any, only a
        forced commit is accepted.
    down: the members that do not answer, but have a share after the change. If there are any, the first of `warnings`
        names them. `losses` and `coding` assume that they are back.
    """

    seen_by: str
    version: Count
    step: str
    epoch: Count
    hash: str
    staged: list[str]
    partitions: Count
    n: Copies
    w: Copies
    moves: Count
    moves_min: Count
    moves_bytes: Count
    imbalance: Number
    warnings: list[str]
    nodes: list[PlannedNode]
    transfers: list[PlannedTransfer]
    losses: list[PlannedLoss]
    keys: dict[str, str] = {}
    n_before: Copies | None = None
    quorums: list[PlannedQuorum] = []
    coding: PlannedCode | None = None
    shortages: list[str] = []
    down: list[str] = []


class TransferProgress(msgspec.Struct, frozen=True):
    """The progress of a node that fetches data in a ring change.

    partitions: how many of its partitions it did not own before.
    done: how many of those it has fetched, or null if it does not answer or nothing is moving.
    pending: the numbers of the first 1024 partitions that it lacks.
    transfer: the progress of its job, or null while it is not fetching.
    waits_for_room: whether its disk is too full to continue.
    progress: an estimate of how far it is, from 0 to 1. Partitions count as `done` only at the end.
    """

    node: str
    partitions: Count
    done: Count | None
    pending: list[Count]
    transfer: RunningTransfer | None = None
    waits_for_room: bool = False
    progress: Number = 0


class LastChange(msgspec.Struct, frozen=True):
    """The change of the ring that was committed last.

    outcome: "none", "running", "finished" or "cancelled".
    changes: what it does or would have done, as far as this node has seen it.
    """

    outcome: str
    changes: list[str]


class FormerMember(msgspec.Struct, frozen=True):
    """A node that has left the ring, or whose join was cancelled.

    state: "handing_over", "handed_over", "needed" or "unknown". It is "stopped" if the node no longer answers, and
        could be erased when it last did.
    can_be_erased: true only if it has just reported that all its data has its replicas on the members, and that
        its directory contains no node that is still needed.
    path: its data directory, if it can be erased.
    reason: why it cannot be erased, if that is so.
    host: the name of the machine or container that `path` is on, if it can be erased.
    address: its peer address, which distinguishes hosts of the same name, if it can be erased.
    """

    node: str
    state: str
    reason: str = ""
    can_be_erased: bool = False
    path: str = ""
    host: str = ""
    address: str = ""


class RingTransfers(msgspec.Struct, frozen=True):
    """How far a change of the ring is, and how the last one has ended.

    coding: null if the ring has neither an erasure code nor fragments.
    staged: the changes that are not committed.
    former_members: the former members that are running or that the last change removed. It is empty during a change.
    """

    seen_by: str
    version: Count
    step: str
    epoch: Count
    next_epoch: Count
    nodes: list[TransferProgress]
    coding: CodeStatus | None = None
    staged: list[str] = []
    last_change: LastChange | None = None
    former_members: list[FormerMember] = []


class PastRing(msgspec.Struct, frozen=True):
    """One ring in the cluster's history.

    outcome: "founded", "moving", "reached" or "cancelled".
    changes: how it differs from the previous ring.
    """

    epoch: Count
    outcome: str
    changes: list[str]
    began_unix_ms: UnixMs
    ended_unix_ms: UnixMs


class RingHistory(msgspec.Struct, frozen=True):
    """The rings that one node has seen, the oldest first."""

    seen_by: str
    rings: list[PastRing]


class OwnerNode(msgspec.Struct, frozen=True):
    """A member, described for clients that send requests directly to replica nodes.

    http: its HOST:PORT, or empty if this client cannot reach it.
    instance: the identifier that /readyz returns at that address and nowhere else.
    """

    node: str
    zone: str
    http: str
    is_up: bool
    is_draining: bool
    instance: str


#: Owners of one partition in order of preference, as positions in the list of nodes.
OwnerRow = Annotated[list[Annotated[int, Meta(ge=0, lt=4096)]], Meta(min_length=1, max_length=255)]


class RingOwners(msgspec.Struct, frozen=True):
    """The replica nodes of all partitions, to which a client can send its reads directly.

    An object's partition is the first log2(`partitions`) bits of BLAKE3(bucket NUL path), in UTF-8. Before you send a
    token or anything else to an address that the user did not give you, compare its `instance` with that of
    `GET /readyz` there, because an address that works for nodes may lead a client to another host. Fetch the table
    again every 30 seconds, when a node cannot be reached, and when a response has `X-Dynafs-Owners`.

    owners: for each partition, its replica nodes in order of preference, as positions in `nodes`.
    """

    seen_by: str
    version: Count
    step: str
    epoch: Count
    partitions: Count
    n: Copies
    nodes: Annotated[list[OwnerNode], Meta(min_length=1, max_length=4096)]
    owners: Annotated[list[OwnerRow], Meta(min_length=1, max_length=65_536)]
