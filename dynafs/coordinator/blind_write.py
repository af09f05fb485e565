"""Blind writes: they replace a file whatever it contains, in one round of requests or in two.

Problem: a write must get a stamp above every version that was complete when it began. The version's coordinator can ask
R owners first, which costs a round of requests, nearly always only to learn that its own copy was the newest.

Rule: the coordinator is an owner. It stamps the version above its own copy, and asks all owners to store it if they
have nothing newer. W acks mean that W owners had nothing newer, which is what a read would have shown. If W owners
refuse because they have a newer version and never had this one, it can never become visible: the write starts again, in
two rounds. After any other refusal it may have been read, or may still be. Then the decision about a promised stamp
shows whether it took effect (`decision`).

This needs one set of owners, all up and none about to stop, and R = W = the smallest majority. With other numbers, two
concurrent writes could each keep the other from W acks and from W refusals. A file that was written a moment ago
takes two rounds, too: among competing writes, one that is overtaken could end with an unknown outcome.

Tested by the model in `tests/model`, and by the simulator with planted bugs. `docs/internals/blind-writes.md` has the
argument.
"""

from functools import partial

import msgspec

from dynafs.causality import Context, Stamp
from dynafs.causality.stamp import hybrid_time
from dynafs.coordinator.decision import Decider
from dynafs.coordinator.forwarding import CommitRequest, Receipt
from dynafs.coordinator.goal import Goal
from dynafs.coordinator.only_owner import OwnWrite
from dynafs.coordinator.quorum_write import check_quorum_is_up, store_record_at
from dynafs.coordinator.ring_retry import with_current_ring
from dynafs.errors import (
    ClockSkewed,
    NewerStored,
    OutcomeUnknown,
    Promised,
    Replaced,
    RingChanged,
    RingOutdated,
    WriteQuorumLost,
)
from dynafs.files.version import Record, Version
from dynafs.membership.cluster import Cluster
from dynafs.observe import metrics
from dynafs.ports import Store
from dynafs.quorum import QuorumPolicy, Verdict, WriteFold
from dynafs.replica.stamps import StampSource
from dynafs.ring import file_hash
from dynafs.ring.view import RingView
from dynafs.storage.index.stored import stored_record
from dynafs.wire.messages.records import StoreRecord, StoreWrites
from dynafs.wire.records import encode_record

#: Refusals after which a version sent in one round may have taken effect, or may still do so.
OPEN = frozenset({NewerStored.code, Promised.code, Replaced.code, RingOutdated.code})
#: So long after a write of a file, the next one is likely to meet others.
BUSY_FILE_MS = 1000

_in_one_round = metrics.write_rounds.labels("one")
_in_two_rounds = metrics.write_rounds.labels("two")
_decided = metrics.write_rounds.labels("more")


class BlindWriter:
    """Stores blind writes of strong buckets. Only an owner may write in one round."""

    def __init__(
        self, cluster: Cluster, store: Store, stamps: StampSource, decider: Decider, *, may_skip_read: bool
    ) -> None:
        """may_skip_read: whether writes may take one round."""
        self._cluster, self._store, self._stamps, self._decider = cluster, store, stamps, decider
        self._may_skip_read = may_skip_read

    def can_skip_read(self, key: bytes, policy: QuorumPolicy) -> bool:
        """Return whether `write_at_once` can write the file now."""
        cluster, view = self._cluster, self._cluster.view
        return (
            self._may_skip_read
            and policy.at(view.n).is_least_majority
            and view.is_stable
            and self._stamps.is_clock_accepted
            and all(map(cluster.is_up, owners := view.owners_of_key(key)))
            and cluster.membership.draining.isdisjoint(owners)
        )

    async def write_at_once(self, commit: CommitRequest) -> Receipt | None:
        """Write in one round; return None if the write has to start again in two: the file is busy, or the version can
        never become visible. Raises WriteQuorumLost, ClockSkewed."""
        key, policy, view = commit.key, commit.policy, self._cluster.view
        held = stored_record(self._store.latest_record(key))
        if held.context and self._is_busy(held):
            return None
        stamp = await self._stamps.next(above=held.time_max)
        version = as_blind(self._stamps.dated(key, commit.draft, stamp) if held.context else commit.draft, stamp)
        if not view.only_node and not all(map(self._cluster.is_up, view.owners_of_key(key))):
            return None  # one has stopped while the stamp waited for the disk
        data = encode_record(Record.of(held.context, [version]))
        request = StoreRecord(key, ring_version=view.version, is_newest=True)
        fold = await self.store_by(view, key, request, data, policy)
        codes = list(fold.failed.values())
        if ClockSkewed.code in codes:
            self._stamps.note_refused()
        if fold.verdict is Verdict.LOST:
            if self._is_dead(fold):
                return None
            if not OPEN.isdisjoint(codes):
                return await self._decide(commit, version, is_unread=True)
        receipt = receipt_of(version, fold)
        _in_one_round.inc()
        return receipt

    def _is_busy(self, held: Record) -> bool:
        return held.time_max > hybrid_time(self._stamps.wall_ms() - BUSY_FILE_MS)

    def _is_dead(self, fold: WriteFold) -> bool:
        """Return whether a version that was sent in one round can never become visible."""
        return list(fold.failed.values()).count(NewerStored.code) >= fold.w

    async def write(self, commit: CommitRequest, known: Context) -> Receipt:
        """Store the version at W owners, stamped above everything that R owners have. known: their context. Raises
        WriteQuorumLost, ClockSkewed."""
        check_quorum_is_up(self._cluster, file_hash(commit.key), commit.policy)
        stamp = await self._stamps.next(above=max(known.values(), default=0))
        version = as_blind(self._stamps.dated(commit.key, commit.draft, stamp), stamp)
        return await self.store(commit, Record.of(known, [version]))

    async def stamped(self, draft: Version, known: Context) -> Record:
        """Return the record in which a tombstone replaces everything in a context. Raises ClockSkewed."""
        return Record.of(known, [as_blind(draft, await self._stamps.next(above=max(known.values(), default=0)))])

    async def store(self, commit: CommitRequest, record: Record) -> Receipt:
        """Store a `stamped` record at W owners; some may have it already. Raises like `write`."""
        version, data = record.versions[0], encode_record(record)

        async def store(view: RingView) -> Receipt:
            request = StoreRecord(commit.key, ring_version=view.version)
            return receipt_of(version, await self.store_by(view, commit.key, request, data, commit.policy))

        try:
            receipt = await with_current_ring(self._cluster, store)
        except WriteQuorumLost as error:
            if Promised.code not in error.failures.values():
                raise
            return await self._decide(commit, version)
        _in_two_rounds.inc()
        return receipt

    async def store_by(
        self, view: RingView, key: bytes, request: StoreRecord | StoreWrites, data: bytes, policy: QuorumPolicy
    ) -> WriteFold:
        """Send a request to the owners of a key, and return the fold at its verdict. Raises WriteQuorumLost if this
        node may no longer commit."""
        cluster = self._cluster
        if view.only_node == cluster.me and cluster.may_commit:
            return await OwnWrite(cluster, request, data).decided
        place = file_hash(key)
        fold = WriteFold.of(policy, view.writers(place))
        if not cluster.may_commit:
            raise WriteQuorumLost(fold.w, [], {cluster.me: RingChanged.code})
        return await store_record_at(cluster, request, data, fold, partial(view.fallbacks, place))

    async def _decide(self, commit: CommitRequest, version: Version, *, is_unread: bool = False) -> Receipt:
        """Complete a write that other writes were in the way of. version: as offered to the owners already. is_unread:
        its stamp was made without reading R owners."""
        goal = Goal(commit.key, commit.policy, lambda _: commit.draft, is_blind=True)
        goal.offer(version, is_unread=is_unread)
        try:
            decision = await self._decider.decide(goal)
        except OutcomeUnknown as error:
            w = commit.policy.at(self._cluster.ring.n).w
            raise WriteQuorumLost(w, [], {self._cluster.me: error.code}) from error
        _decided.inc()
        return Receipt(decision.record.versions[0], decision.stored_on)


def as_blind(draft: Version, stamp: Stamp) -> Version:
    """Return a draft as a blind write. It can be a copy of another file's version, whose lineage means nothing here."""
    return msgspec.structs.replace(draft, stamp=stamp, lineage=None)


def receipt_of(version: Version, fold: WriteFold) -> Receipt:
    """Return the receipt of a write. Raises WriteQuorumLost unless W nodes have stored it."""
    if fold.verdict is not Verdict.MET:
        metrics.quorum_lost.labels("write").inc()
        raise WriteQuorumLost(fold.w, fold.acked, fold.failed)
    return Receipt(version, list(fold.acked))
