"""Messages for consensus on the ring and for moving to the next one."""

from typing import Annotated, ClassVar

import msgspec

from dynafs.wire.messages.message import Count, Message, Question, Stored


class RingVote(Message, frozen=True):
    """A voter's state after a request. Ballots are (round, proposer).

    version: the version it is about. Body: what the voter accepted last; its ring state if that is later than the
    request's version.
    """

    version: int
    promised: tuple[int, str]
    accepted: tuple[int, str]


class PrepareRing(Question[RingVote], frozen=True):
    """Promise to accept nothing below this ballot (round, proposer) for this version of the ring.

    is_unanimous: the ballot needs every voter, so one that lost its earlier votes takes part.
    """

    version: int
    round: int
    proposer: str
    is_unanimous: bool = False


class AcceptRing(Question[RingVote], frozen=True):
    """Accept the ring state in the body for its version, unless a greater ballot was promised."""

    version: int
    round: int
    proposer: str
    is_unanimous: bool = False


class LearnRing(Question[Stored], frozen=True):
    """The ring state in the body was decided."""


class RingReply(Message, frozen=True):
    """Body: the state. is_pending: this node has accepted the next one, which may have been decided.
    is_reliable: False if it may have lost a newer state with its disk. unmet: see `RingRegister.known_unmet`; None
    before wire version 9."""

    version: int
    is_pending: bool = False
    is_reliable: bool = True
    unmet: tuple[str, ...] | None = None


class ReadRing(Question[RingReply], frozen=True):
    """Return the latest ring state of this node."""


class Pulled(Message, frozen=True):
    """Body: a bit for each partition."""


class ReadPulled(Question[Pulled], frozen=True):
    """Return the partitions, in the ring of this epoch, that this node has pulled completely from `needed` owners
    each."""

    epoch: int
    needed: Count


class DiskSpace(msgspec.Struct, frozen=True, array_like=True):
    """The file system of a node's chunks. writable_bytes: left below the hard mark. file_system: equal for nodes that
    share it, empty if unknown. index_free_bytes: of `storage.index_dir`, if that is set. below_soft_bytes: left below
    the soft mark, None before wire version 7."""

    total_bytes: Count
    free_bytes: Count
    writable_bytes: Count
    file_system: str
    index_free_bytes: Count | None = None
    below_soft_bytes: Count | None = None

    @property
    def host(self) -> str:
        """Equal for nodes on one kernel, empty if unknown: `file_system` is HOST:DEVICE."""
        return self.file_system.rpartition(":")[0]


class ChunkForms(msgspec.Struct, frozen=True, array_like=True):
    """The plain sizes of a node's fragments, and of the whole copies that a code would cover. stored_bytes: of both, on
    disk."""

    fragment_bytes: Count = 0
    codable_bytes: Count = 0
    stored_bytes: Count = 0


class CodingStatus(msgspec.Struct, frozen=True, array_like=True):
    """is_refilling: fragments that were lost with a disk may be missing. left_bytes: of the pieces that wait for
    conversion, None until they are counted. obstacle: why the conversion does not proceed, else empty."""

    is_refilling: bool = False
    left_bytes: Count | None = None
    obstacle: str = ""


class DiskStatus(msgspec.Struct, frozen=True, array_like=True):
    """dead_bytes: that compaction has yet to free, None if unknown. quarantined: damaged chunks without a replacement.
    index: see `Store.index_state`. space: None before wire version 5. saved_bytes: by
    compression, None if unknown; so is `forms`."""

    dead_bytes: int | None = None
    quarantined: int = 0
    index: str = ""
    space: DiskSpace | None = None
    saved_bytes: Count | None = None
    forms: ChunkForms | None = None


class TransferStatus(msgspec.Struct, frozen=True, array_like=True):
    """A job that copies data between nodes. progress: of its phase, 0 to 1. left_s: None if unknown."""

    job: str
    phase: str
    progress: Annotated[float, msgspec.Meta(ge=0, le=1)]
    left_s: Count | None
    bytes_per_s: Count
    is_paused: bool


class MasterKeyStatus(msgspec.Struct, frozen=True, array_like=True):
    """present, previous: fingerprints of a node's master keys, empty for none. is_keyless: by its settings.
    kept: (fingerprint, greatest id) of each set of its kept keys; none before wire version 8."""

    present: str = ""
    previous: str = ""
    is_keyless: bool = False
    kept: tuple[tuple[str, int], ...] = ()


class ShareKeptKeys(Question[Stored], frozen=True):
    """Propose a ring state that has this node's kept keys."""

    since: ClassVar[int] = 8


class AddStoreKey(Question[Stored], frozen=True):
    """Propose a ring state with a new store key, all wrapped by the master key with this fingerprint."""

    since: ClassVar[int] = 8
    fingerprint: str


class OldCopies(msgspec.Struct, frozen=True, array_like=True):
    """Copies that a node no longer needs. held_bytes: the plain size of those that handoff has yet to drop.
    dropped_bytes: what compaction has yet to free of the others. sought_by: the jobs that have yet to look for them
    since the ring changed."""

    held_bytes: Count = 0
    dropped_bytes: Count = 0
    sought_by: tuple[str, ...] = ()


class NodeStatus(Message, frozen=True):
    """version, epoch: of the node's ring state. stored_bytes: of segments and the index.

    is_whole: whether it answers for all it owns, False while it refills a lost disk or returns. started_ms: when it
    started. http: HOST:PORT where it serves clients.
    has_old_records: whether it is outside the ring and holds records from when it
    was a member. is_voting: whether its vote on the ring counts towards a majority.

    disk_problem: for the operator, if its disk has gone back in time or away. is_checked: whether it has asked all its
    peers if its disk went back in time. reaped_ms: time of the newest tombstone that it has reaped, None if unknown.
    is_full: whether it refuses new files for lack of space. location: its node.machine and node.disk.
    backend_problem: why it cannot code chunks; only if the request has `needs_forms`. waits_for_room: its disk is too
    full for what it gains in the ring change. lost_before: see `DiskHistory`; 0 before wire version 8.
    generation: of its data directory; empty before wire version 9. old_copies: none before wire version 10.
    job_limits: the latest `LimitJob` for each job since its start. Releases before 0.9.0 omit and ignore the field.
    """

    version: int
    epoch: int
    stored_bytes: int
    wall_ms: int
    unreached: tuple[str, ...] = ()
    is_draining: bool = False
    is_whole: bool = True
    started_ms: int = 0
    http: str = ""
    has_old_records: bool = False
    is_voting: bool = True
    disk: DiskStatus = DiskStatus()
    disk_problem: str = ""
    is_checked: bool = True
    reaped_ms: int | None = None
    is_full: bool = False
    transfers: tuple[TransferStatus, ...] = ()
    location: tuple[str, str] = ("", "")
    coding: CodingStatus = CodingStatus()
    backend_problem: str = ""
    waits_for_room: bool = False
    master_key: MasterKeyStatus = MasterKeyStatus()
    lost_before: int = 0
    generation: str = ""
    old_copies: OldCopies = OldCopies()
    job_limits: tuple[tuple[str, int], ...] = ()


class AskStatus(Question[NodeStatus], frozen=True):
    """Return the node's status, and which of these nodes it cannot reach. needs_forms: count the chunks now, if
    no job has done so since the start."""

    nodes: tuple[str, ...] = ()
    needs_forms: bool = False


class Introduction(Message, frozen=True):
    """n, r, w, partitions, ring_digest: the parameters of the cluster at its foundation. addresses: {node: HOST:PORT}
    of its members. Body: the node's ring state."""

    n: int
    r: int
    w: int
    partitions: int
    ring_digest: bytes
    gossip_port: int
    addresses: dict[str, str] = msgspec.field(default_factory=dict)


class AskIntroduction(Question[Introduction], frozen=True):
    """Return the node's cluster and its parameters."""


class Absences(Message, frozen=True):
    """seconds: {member that this node cannot reach: for how long}."""

    seconds: dict[str, Count]


class AskAbsences(Question[Absences], frozen=True):
    """Return the members that this node cannot reach."""

    since: ClassVar[int] = 7


class ReportFailedDisk(Question[Stored], frozen=True):
    """Put the sender out. Its disk is gone, so it cannot take part in that decision."""

    since: ClassVar[int] = 7


#: Requests by which nodes agree on the ring.
RingRequest = PrepareRing | AcceptRing | LearnRing | ReadRing
