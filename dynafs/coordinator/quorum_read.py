"""One read at a quorum of owners: it tries another owner for each one that fails or is slow."""

import asyncio
from functools import partial
from typing import NamedTuple

from dynafs.coordinator.fast_read import FastRead, PendingRead, context_of
from dynafs.errors import DynafsError, ReadQuorumLost, failure_code
from dynafs.errors.tracebacks import drop_tracebacks
from dynafs.membership.cluster import Cluster
from dynafs.observe import metrics
from dynafs.ports import Answer
from dynafs.quorum import QuorumPolicy, ReadFold, Verdict
from dynafs.ring import file_hash
from dynafs.ring.view import RingView
from dynafs.wire.messages.records import ReadRecord, RecordReply
from dynafs.wire.records import decode_record


class ReadGoal(NamedTuple):
    """What to read: the record (wall_ms 0), or only contexts for a write that this node stamps. wall_ms: its clock."""

    key: bytes
    policy: QuorumPolicy
    wall_ms: int = 0


class QuorumReader:
    """Sends requests to R owners, and to one more for each that fails or is slow, until R have replied."""

    def __init__(self, cluster: Cluster, goal: ReadGoal, view: RingView, hedge_s: float, fast: FastRead | None) -> None:
        """hedge_s: time after which an owner counts as slow. fast: a failed fast read, whose requests are reused."""
        key, policy, wall_ms = goal.key, goal.policy, goal.wall_ms
        self._cluster, self._key, self._hedge_s = cluster, key, hedge_s
        self._whole, self._wall_ms = not wall_ms, wall_ms
        self._pending: list[PendingRead] = fast.take_pending(view) if fast is not None else []
        #: whether the fast read was granted a hedge
        self._is_hedged = fast is not None and fast.is_hedged and bool(self._pending)
        self._version = 0 if policy.is_available else view.version
        place, next_owners = file_hash(key), list[str]()
        readers = view.readers(place)
        r = policy.at(len(readers)).readers
        if policy.is_available:
            # Readers first: a new owner may not have pulled yet, and a fallback only has versions that were written
            # while an owner was down.
            live = [node for node, _ in cluster.live_preference_list(place)]
            owners = tuple(node for node in live if node in readers)
            self._untried = [*cluster.by_read_preference(owners), *(node for node in live if node not in readers)]
            # During a ring change more than n nodes are live, and a read may ask for all of them.
            r = max(r, min(policy.asked_r, len(live)))
        else:
            self._untried = list(cluster.by_read_preference(readers))
            if not wall_ms:
                next_owners = [node for nodes in view.writers(place) if nodes != readers for node in nodes]
        self.fold = ReadFold(r, self._untried, next_owners, policy.at(len(next_owners)).w if next_owners else 0)
        #: nodes that get a request at once: during a ring change, the result must be stored by both sets of owners
        self._at_once = [node for node in self._untried if node in next_owners]
        self._at_once += [node for node in next_owners if node not in self._untried]
        self.contexts: list[dict[str, int]] = []
        #: {node: loop time of the request}
        self._sent_s: dict[str, float] = {}
        self._decided: asyncio.Future[None] = cluster.loop.create_future()

    async def run(self) -> ReadFold:
        """Return the fold once R owners have replied. Raises ReadQuorumLost when that is no longer possible."""
        timer = self._cluster.loop.call_later(self._cluster.timeout_s, self._expire)
        self._send_first()
        self._check()
        if not self._decided.done() and not self._is_hedged:
            self._cluster.hedges.watch(self, self._cluster.loop.time() + self._hedge_s)
        try:
            await self._decided
        finally:
            timer.cancel()
        if self.fold.verdict is not Verdict.MET:
            metrics.quorum_lost.labels("read").inc()
            raise ReadQuorumLost(self.fold.r, self.fold.answered, self.fold.failed)
        return self.fold

    def _send_first(self) -> None:
        pending, self._pending = self._pending, []
        if not pending:
            self._cluster.hedges.count_read()
        for one in pending:
            self._sent_s[one.node] = one.sent_s
        for one in pending:
            whole = one.whole and self._whole
            self._whole &= not whole
            self.follow(one.node, one.future, whole=whole)
        wanted = self.fold.r + 1 if self._is_hedged else self.fold.r
        for _ in range(wanted - len(pending)):
            self._send_next()
        for node in self._at_once:
            if node not in self._sent_s:
                self._send(node)

    def _send_next(self) -> None:
        while self._untried:
            node = self._untried.pop(0)
            if node not in self._sent_s:
                self._send(node)
                return

    def _send(self, node: str) -> None:
        whole, self._whole = self._whole, False
        self._sent_s[node] = self._cluster.loop.time()
        request = ReadRecord(
            self._key, whole, bool(self._wall_ms), self._wall_ms, self._version, context_in_body=bool(self._wall_ms)
        )
        self.follow(node, self._cluster.call(node, request), whole=whole)

    def follow(self, node: str, future: "asyncio.Future[Answer[RecordReply]]", *, whole: bool) -> None:
        """Process a reply when it arrives, at once if it is there already."""
        if future.done():
            self._on_reply(node, whole, future)
        else:
            future.add_done_callback(partial(self._on_reply, node, whole))

    def _on_reply(self, node: str, whole: bool, future: "asyncio.Future[Answer[RecordReply]]") -> None:  # noqa: FBT001
        if node != self._cluster.me:
            self._cluster.latencies.add(node, self._cluster.loop.time() - self._sent_s[node])
        try:
            self._fold_reply(node, future.result(), whole=whole)
        except (DynafsError, asyncio.CancelledError) as error:
            drop_tracebacks(error)  # this frame has its future, and the other replies
            self.fold.add_failure(node, failure_code(error))
            # If this node was to return the whole record, the next one returns it instead.
            self._whole |= whole
            self._send_next()
        self._check()

    def _fold_reply(self, node: str, answer: Answer[RecordReply], *, whole: bool) -> None:
        reply = answer.message
        context = context_of(reply, answer.body)
        if whole:
            self.fold.add_record(node, reply.digest, decode_record(answer.body))
        else:
            self.fold.add_digest(node, reply.digest)
        self.contexts.append(context)

    @property
    def is_decided(self) -> bool:
        """Whether the read has ended."""
        return self._decided.done()

    def on_late(self, due_s: float) -> None:
        """Try another owner if a hedge is granted, else keep waiting."""
        cluster, now_s = self._cluster, self._cluster.loop.time()
        if all(node in self._sent_s for node in self._untried):
            return
        if not cluster.hedges.is_behind(due_s):
            for node in self.fold.pending:
                if node in self._sent_s:
                    cluster.note_unanswered([node], now_s - self._sent_s[node])
        if cluster.hedges.admit(due_s):
            self._send_next()
        else:
            cluster.hedges.watch(self, now_s + self._hedge_s)

    def _expire(self) -> None:
        while self._untried:
            self.fold.add_failure(self._untried.pop(), "peer_timeout")
        for node in self.fold.pending:
            self.fold.add_failure(node, "peer_timeout")
        self._check()

    def _check(self) -> None:
        if not self._decided.done() and self.fold.verdict is not Verdict.PENDING:
            self._decided.set_result(None)
