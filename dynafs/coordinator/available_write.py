"""Writes in available buckets: any W live nodes store them, and concurrent versions may stay as siblings."""

from collections.abc import Awaitable

from dynafs.causality import Context, Stamp
from dynafs.causality.version_set import join
from dynafs.coordinator.blind_write import as_blind, receipt_of
from dynafs.coordinator.commit_gate import CommitGate
from dynafs.coordinator.forwarding import (
    SIBLINGS_MAX,
    CommitRequest,
    Receipt,
)
from dynafs.coordinator.quorum_write import check_quorum_is_up, sloppy_writer
from dynafs.coordinator.records import ReplicatedRecords
from dynafs.errors import (
    DynafsError,
    Overloaded,
    TooManySiblings,
)
from dynafs.files.history.unversioned_writes import unversioned_write_refused
from dynafs.files.name import FileName
from dynafs.files.version import EMPTY, Record
from dynafs.membership.cluster import Cluster
from dynafs.ports import Store
from dynafs.quorum import QuorumPolicy, WriteFold
from dynafs.replica.actors import ActorNames
from dynafs.replica.stamps import StampSource
from dynafs.ring import file_hash
from dynafs.storage.index.stored import stored_record
from dynafs.wire.messages.records import StoreRecord
from dynafs.wire.records import encode_record

#: Attempts to stamp a version while other clients write the same file.
STAMP_ATTEMPTS_MAX = 8


class AvailableWriter:
    """Stamps versions, and stores them at a sloppy quorum."""

    def __init__(
        self, cluster: Cluster, reader: ReplicatedRecords, store: Store, stamps: StampSource, gate: CommitGate
    ) -> None:
        self._cluster = cluster
        self._reader = reader
        self._store = store
        self._stamps = stamps
        self._gate = gate
        self._actors = ActorNames()

    async def write(self, commit: CommitRequest, known: Context) -> Receipt:
        """Store the version at any W live nodes. To keep siblings, this node must be one of those that get it.

        There must be no await between reading the local record and offering the new one to this node: the new record
        covers everything that this actor has ever written of the file.
        """
        key, policy, seen = commit.key, commit.policy, commit.seen or {}
        place = file_hash(key)
        check_quorum_is_up(self._cluster, place, policy)
        if commit.draft.keeps_both:
            others = await self._read_others(key, policy)
            stamp, held = await self._stamp_above(key, join(known, seen), others)
            siblings = held.unseen(commit.draft, seen)
            if len(siblings) >= max(SIBLINGS_MAX, len(held.versions)):
                raise TooManySiblings(SIBLINGS_MAX)
            is_owner = self._cluster.me in self._cluster.owners(place)
            draft = self._stamps.dated(key, commit.draft, stamp)
            version = as_blind(draft, self._actors.name(key, stamp, held.context, is_owner=is_owner))
            record = held.with_sibling(version, seen).resolved()
        else:
            # Earlier versions of this actor have smaller stamps, so they lose even if this context does not cover them.
            stamp, held = await self._stamp_above(key, join(known, seen), EMPTY)
            version = as_blind(self._stamps.dated(key, commit.draft, stamp), stamp)
            record = Record.of(join(known, held.context), [version])
        return receipt_of(version, await self._store_record(commit, record))

    async def write_without_replica(self, commit: CommitRequest, known: Context) -> Receipt:
        """Store a version that keeps no siblings at any W live nodes, without reading this node's disk."""
        check_quorum_is_up(self._cluster, file_hash(commit.key), commit.policy)
        above = max(join(known, commit.seen or {}).values(), default=0)
        stamp = await self._stamps.next(above=above)
        version = as_blind(self._stamps.dated(commit.key, commit.draft, stamp), stamp)
        fold = await self._store_record(commit, Record.of(known, [version]))
        return receipt_of(version, fold)

    def _store_record(self, commit: CommitRequest, record: Record) -> Awaitable[WriteFold]:
        key = commit.key
        data = encode_record(record)
        return sloppy_writer(self._cluster, file_hash(key), StoreRecord(key), data, commit.policy).run()

    async def _read_others(self, key: bytes, policy: QuorumPolicy) -> Record:
        """Read the file from other nodes if the local record lacks this node's last write, to avoid a new actor name.
        Returns the empty record if that is not necessary or fails."""
        if self._actors.is_covered(key, stored_record(self._store.latest_record(key)).context):
            return EMPTY
        try:
            return await self._reader.read(key, policy)
        except DynafsError:
            return EMPTY

    async def _stamp_above(self, key: bytes, known: Context, others: Record) -> tuple[Stamp, Record]:
        """Return a new stamp, and the current local record merged with `others`. The stamp exceeds every stamp in the
        record and in `known`, so that the new version is newer than any that it replaces."""
        above = max(known.values(), default=0)
        for _ in range(STAMP_ATTEMPTS_MAX):
            stamp = await self._stamps.next(above=above)
            held = stored_record(self._store.latest_record(key))
            if others.context:
                held = held.merge(others)
            if any(one.has_history for one in held.versions):
                self._gate.forget(FileName.from_key(key).bucket)
                raise unversioned_write_refused(key)
            if held.time_max < stamp.time:
                return stamp, held
            above = held.time_max
        raise Overloaded("the object is being written faster than a version can be stamped")
