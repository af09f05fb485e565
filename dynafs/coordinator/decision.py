"""Decisions: replacing the newest version of a file only if it is the expected one.

Problem: between a read and a write, another client can write. Conditional writes must not fall for that, nor for
owners that fail half-way, and blind writes must stay as fast as they are.

Rule: prepare a stamp at the owners. R of them promise to store nothing below it, and return what they hold. Judge the
newest of these versions, then store the new one at the promised stamp. If the old version stays, W owners must hold it
before the client learns of it; else it is stored again at the promised stamp. When an attempt ends open, the lineage of
the version that stands at the next one shows whether it took effect. Blind writes and reads that meet a promise are
decided in the same way.

Alternatives: CASPaxos decides every write of a file like this, also blind ones. Cassandra decides only conditional
writes, beside blind ones that ignore them, and promises nothing for files that see both.

Tested by the model in `tests/model`, by the simulator with planted bugs, and with real nodes.
"""

import asyncio
from collections.abc import Mapping
from functools import partial

from dynafs.causality import Context, Stamp
from dynafs.causality.stamp import hybrid_time
from dynafs.causality.version_set import join
from dynafs.coordinator.bulk.shared_rounds import WAVE, SharedRounds
from dynafs.coordinator.goal import CommitDecision, Goal, PromisedState
from dynafs.coordinator.quorum_read import QuorumReader, ReadGoal
from dynafs.coordinator.quorum_write import store_record_at
from dynafs.coordinator.ring_retry import with_current_ring
from dynafs.coordinator.rounds import SLOW_S, SparingRound, pause_before, promised_time
from dynafs.errors import (
    DynafsError,
    OutcomeUnknown,
    PeerTimeout,
    PeerUnreachable,
    Promised,
    ReadQuorumLost,
    RingChanged,
    RingOutdated,
    WriteQuorumLost,
)
from dynafs.files.history.unversioned_writes import unversioned_write_refused
from dynafs.files.version import EMPTY, NO_VERSIONS, Record, Version
from dynafs.membership.cluster import Cluster
from dynafs.ports import Answer, Clock
from dynafs.quorum import QuorumPolicy, Verdict, WriteFold
from dynafs.replica.promises import PromiseBook
from dynafs.replica.remade_buckets import kept_bucket, named_stamp, node_actor
from dynafs.replica.stamps import StampSource
from dynafs.ring import file_hash
from dynafs.ring.view import RingView
from dynafs.timing.latency import PeerLatency
from dynafs.wire.messages.records import PrepareRecord, RecordReply, StoreRecord
from dynafs.wire.records import decode_record, encode_record

#: Attempts of one decision; each one after the first means that another write was in the way.
ATTEMPTS_MAX = 12

#: So long after a conditional write of a file, another one is likely to meet others.
CONTENDED_MS = 10_000
#: How long after another node's promise an attempt waits for its version, and the pause between checks.
GIVE_WAY_MS, GIVE_WAY_PAUSE_S = 500, 0.005
#: Round trips that it waits in addition: those of the other attempt.
GIVE_WAY_ROUNDS = 3
#: Attempts of a decision that give way. After these it is likely to be the one that has waited longest.
GIVING_WAY_ATTEMPTS = 2


class Decider:
    """Decides writes that depend on the newest version, for one node."""

    def __init__(self, cluster: Cluster, stamps: StampSource, clock: Clock, promises: PromiseBook) -> None:
        """promises: of this node."""
        self._cluster, self._stamps, self._clock, self.promises = cluster, stamps, clock, promises
        self._latencies = PeerLatency(cluster.loop.time)

    def is_contended(self, promised: Stamp, newest: Version | None) -> bool:
        """Return whether a decision about an object is under way, or another node made one a short time ago.

        promised: the latest promise about the object, by this node's replica or by a summary.
        newest: its newest version, from the same source.
        """
        since = hybrid_time(self._clock.wall_ms() - CONTENDED_MS)
        if promised.time > since and (newest is None or newest.stamp < promised):
            return True
        decided = () if newest is None or newest.lineage is None else (newest.stamp, *newest.lineage.below)
        return any(one.time > since and node_actor(one.actor) != self._stamps.actor for one in (promised, *decided))

    async def decide(self, goal: Goal) -> CommitDecision:
        """Decide by the current ring. Raises WriteQuorumLost, OutcomeUnknown, ClockSkewed."""
        # Both rounds of an attempt and `Goal.wanted` take one timeout at most, so it ends within `limits.decided_s`.
        deadline_s = self._cluster.loop.time() + self._cluster.timeout_s
        try:
            return await with_current_ring(self._cluster, partial(self._decide_by, goal, deadline_s))
        except (OutcomeUnknown, WriteQuorumLost):
            raise
        except DynafsError as error:
            if not goal.offered:
                raise
            # For example a clock that is wrong. The owners have the version already, so it may take effect.
            raise _lost(goal, self._cluster.view, [], {self._cluster.me: error.code}) from error

    async def try_store(self, goal: Goal, version: Version) -> bool:
        """Store a stamped version in one round, without judging; return False if owners hold or have promised a later
        stamp. It may take effect even then. Raises WriteQuorumLost."""
        return await with_current_ring(self._cluster, partial(self._accept, goal, Record.of({}, [version]))) is not None

    async def _decide_by(self, goal: Goal, deadline_s: float, view: RingView) -> CommitDecision:
        took_s = 0.0
        if goal.needs_new_stamp:
            self._exceed_future_promise(goal)
        for attempt in range(ATTEMPTS_MAX):
            await pause_before(attempt, took_s, self._clock)
            if goal.gives_way and attempt < GIVING_WAY_ATTEMPTS:
                await self._give_way(goal.key, deadline_s)
            started_s = self._cluster.loop.time()
            if not self._stamps.is_clock_accepted:
                await self._check_clock(goal, view)
            offset_ms = self._stamps.offset_ms
            stamp = await self._stamps.next(above=goal.above)
            goal.above = stamp.time
            if not self._stamps.is_clock_accepted:
                continue  # the clock has jumped ahead since
            promised = await self._prepare(goal, stamp, view)
            if promised is not None and goal.policy.at(view.n).readers > 1:
                self._stamps.note_clock_accepted(offset_ms)
            if promised is not None and (decision := await self._settle(goal, stamp, promised, view)) is not None:
                return decision
            took_s, goal.is_contended = self._cluster.loop.time() - started_s, True
            if started_s + took_s > deadline_s or (goal.gives_up and not goal.offered):
                break
        raise _lost(goal, view, [], dict.fromkeys(view.readers(file_hash(goal.key)), Promised.code))

    def _exceed_future_promise(self, goal: Goal) -> None:
        """A fresh stamp is to lift this node's promise. The other owners may not have one that a wrong clock has asked
        for, and waiting does not pass it."""
        if (promised := self.promises.of(goal.key).time) >= self._stamps.highest_time():
            goal.exceed(promised)

    async def _give_way(self, key: bytes, deadline_s: float) -> None:
        """Wait a moment for an attempt that another node has begun.

        Two owners compete while the changes of a file move from one to the other, as in a restart. The one with a
        steady stream would keep interrupting the last change of the other, until its outcome is unknown.
        """
        promised, loop = self.promises.of(key), self._cluster.loop
        if promised.actor in ("", self._stamps.actor):
            return
        round_s = min(filter(None, map(self._latencies.recent_s, self._cluster.owners(file_hash(key)))), default=0.0)
        wait_ms = GIVE_WAY_MS + round(1000 * GIVE_WAY_ROUNDS * round_s)
        # The promise may be from a clock that is ahead.
        deadline_s = min(deadline_s, loop.time() + wait_ms / 1000)
        while loop.time() < deadline_s:
            is_recent = promised.time > hybrid_time(self._clock.wall_ms() - wait_ms)
            if not is_recent or self.promises.is_used(key, promised):
                return
            await asyncio.sleep(GIVE_WAY_PAUSE_S)

    async def _check_clock(self, goal: Goal, view: RingView) -> None:
        """Have another owner check this node's clock before it makes a stamp: if it is far ahead, the others reject the
        stamp, and this node's promise of it would block the file until they have caught up."""
        offset_ms = self._stamps.offset_ms
        what = ReadGoal(goal.key, goal.policy.for_stamps, self._stamps.wall_ms())
        try:
            await QuorumReader(self._cluster, what, view, SLOW_S, None).run()
        except ReadQuorumLost as error:
            raise _lost(goal, view, list(error.answered), error.failures) from error
        self._stamps.note_clock_accepted(offset_ms)

    async def _prepare(self, goal: Goal, stamp: Stamp, view: RingView) -> PromisedState | None:
        """Return what R owners hold that have promised the stamp, None if a later promise is in the way. During a ring
        change, R owners of each ring have to promise: else a version that the new ones got from the old ones could
        become readable below the promise."""
        if not goal.offered and (shared := _shared_rounds(goal, view)) is not None:
            return await _prepare_shared(shared, goal, stamp, view)
        sets = view.writers(file_hash(goal.key))
        needed = [promises_needed(goal.policy.at(len(owners))) for owners in sets]
        fold = WriteFold(max(needed), *sets, needed=needed)
        request = PrepareRecord(goal.key, stamp, view.version)
        promises = SparingRound(self._cluster, request, fold, self._latencies, is_retry=goal.is_contended)
        await promises.run()
        if fold.verdict is not Verdict.MET:
            _check_is_contended(goal, view, fold)
            goal.above = max(goal.above, *(promised_time(error) for error in promises.errors.values()))
            return None
        return _promised_state(promises.replies, goal, view)

    async def _settle(self, goal: Goal, stamp: Stamp, promised: PromisedState, view: RingView) -> CommitDecision | None:
        """Judge what stands, and store the result. Returns None if other writes were in the way."""
        stamp = named_stamp(goal.key, stamp, [*(one.actor for one in goal.offered), *promised.context])
        newest, taken = promised.version, goal.effective_offer(promised.lineage)
        wanted = None if taken is not None else await goal.wanted(promised, stamp)
        if wanted is not None:
            if not self._cluster.may_commit:
                raise _lost(goal, view, [], {self._cluster.me: RingChanged.code})
            if wanted.history is None and newest is not None and newest.has_history:
                raise unversioned_write_refused(goal.key)
            version = promised.followed_by(self._stamps.dated(goal.key, wanted, stamp), stamp)
            goal.offer(version)
            record = promised.record(version)
            # No client writes a plain tombstone where there is no record; see `promised_records`.
            if not version.is_file and (version.history is not None or newest is None):
                record = _noting_no_versions(goal.key, record, view)
            acked = await self._accept(goal, record, view)
            return None if acked is None else CommitDecision(promised.record(version), is_written=True, stored_on=acked)
        is_written = taken is not None
        if newest is None:
            return CommitDecision(EMPTY, is_written, promised.up_to_date)
        is_last = is_written or not goal.offered or newest.stamp > max(goal.offered)
        if promised.is_at_write_quorum and is_last and not goal.needs_new_stamp:
            return CommitDecision(promised.record(taken or newest), is_written, promised.up_to_date)
        newest = promised.followed_by(self._stamps.dated(goal.key, newest, stamp), stamp)
        stored_on = await self._accept(goal, _noting_no_versions(goal.key, promised.record(newest), view), view)
        return None if stored_on is None else CommitDecision(promised.record(taken or newest), is_written, stored_on)

    async def _accept(self, goal: Goal, record: Record, view: RingView) -> list[str] | None:
        """Store a decided record; return the nodes that have it, None if other writes were in the way."""
        if (shared := _shared_rounds(goal, view)) is not None:
            return await _accept_shared(shared, goal, record, view)
        place = file_hash(goal.key)
        fold = WriteFold.of(goal.policy, view.writers(place))
        request = StoreRecord(goal.key, ring_version=view.version, is_accept=True, is_forced=goal.is_forced)
        await store_record_at(self._cluster, request, encode_record(record), fold, partial(view.fallbacks, place))
        if fold.verdict is Verdict.MET:
            # A copy: later acks still arrive.
            return list(fold.acked)
        _check_is_contended(goal, view, fold)
        return None


def promises_needed(quorum: QuorumPolicy) -> int:
    """Return how many owners must promise. They are at least as many as must accept, so that no version is offered
    which cannot reach its quorum, and so that a retry learns of every promise that it has to exceed."""
    return max(quorum.readers, quorum.w)


def _shared_rounds(goal: Goal, view: RingView) -> SharedRounds | None:
    """Return the rounds that an attempt shares with other deletes. Only the first one does."""
    shared = WAVE.get()
    is_first = not (goal.is_contended or goal.is_forced)
    return shared if shared is not None and is_first and shared.takes(goal.key, goal.policy, view) else None


async def _prepare_shared(shared: SharedRounds, goal: Goal, stamp: Stamp, view: RingView) -> PromisedState | None:
    found = await shared.prepare(goal.key, goal.policy, stamp)
    if found is None or found.record is None:
        _go_alone(goal, view, None if found is None else found.fold)
        return None
    # R owners have this record, and rounds are shared only if R is at least W.
    record, is_at_write_quorum = found.record, True
    return PromisedState(
        record.newest, record.context, is_at_write_quorum, found.fold.acked, found.clocks_ms, found.reached_ms
    )


async def _accept_shared(shared: SharedRounds, goal: Goal, record: Record, view: RingView) -> list[str] | None:
    fold = await shared.accept(goal.key, goal.policy, encode_record(record))
    if fold is None or fold.verdict is not Verdict.MET:
        _go_alone(goal, view, fold)
        return None
    return list(fold.acked)


def _go_alone(goal: Goal, view: RingView, fold: WriteFold | None) -> None:
    """Share no further round: a refusal may have been due to another file. Raises WriteQuorumLost if the owners have
    not replied at all."""
    goal.is_contended = True
    silent = {PeerTimeout.code, PeerUnreachable.code}
    if fold is not None and fold.verdict is Verdict.LOST and silent.issuperset(fold.failed.values()):
        raise _lost(goal, view, fold.acked, fold.failed)


def _noting_no_versions(key: bytes, record: Record, view: RingView) -> Record:
    """Return a decided record that is no plain write of a client. If it has no versions, its context says so: an
    earlier head that some replica still holds is removed or has failed, and must not withstand what follows."""
    version = record.versions[0]
    if version.has_history or not view.state.has_history or key.startswith((b"\0", b".")):
        return record
    return Record(join(record.context, {NO_VERSIONS: version.stamp.time}), record.versions)


def _promised_state(replies: Mapping[str, Answer[RecordReply]], goal: Goal, view: RingView) -> PromisedState:
    records = {node: decode_record(reply.body) for node, reply in replies.items()}
    clocks_ms = {node: reply.message.wall_ms for node, reply in replies.items() if reply.message.wall_ms}
    versions = {
        node: record.newest
        for node, record in records.items()
        if not any(one.rejects_unversioned(record) for one in records.values())
    }
    newest = max((one for one in versions.values() if one is not None), key=lambda one: one.stamp, default=None)
    context: Context = {}
    if (kept := kept_bucket(goal.key, records.values())) is not None:
        newest, context = kept, {kept.stamp.actor: kept.stamp.time}
    up_to_date = [node for node, one in versions.items() if newest is None or (one and one.stamp == newest.stamp)]
    held = WriteFold.of(goal.policy, view.writers(file_hash(goal.key)))
    for node in up_to_date:
        held.add_ack(node)
    for record in records.values():
        context = join(context, record.context)
    reached_ms = max([reply.message.reached_ms for reply in replies.values()], default=0)
    return PromisedState(newest, context, held.verdict is Verdict.MET, up_to_date, clocks_ms, reached_ms)


def _check_is_contended(goal: Goal, view: RingView, fold: WriteFold) -> None:
    """Raise WriteQuorumLost unless a lost round failed because of other writes, so that another attempt may succeed."""
    codes = fold.failed.values()
    if Promised.code not in codes or RingOutdated.code in codes:
        raise _lost(goal, view, fold.acked, fold.failed)


def _lost(goal: Goal, view: RingView, answered: list[str], failed: Mapping[str, str]) -> WriteQuorumLost:
    outcome = "unknown" if goal.offered else "not_written"
    return WriteQuorumLost(goal.policy.at(view.ring.n).w, answered, failed, outcome)
