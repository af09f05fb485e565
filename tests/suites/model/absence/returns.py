"""Going out, the return with its review, and the refill of a lost or rolled-back disk."""

from tests.suites.model.absence.cluster import (
    NOTHING,
    OUT,
    PLAIN,
    RETURNING,
    SKEW,
    Bucket,
    Node,
    R,
    Steps,
    Version,
    need,
)
from tests.suites.model.absence.jobs import DEFAULT, Jobs


class Returns(Jobs):
    def put_out(self, me: Node, node: Node) -> None:
        ring = self.ring
        counted = (OUT,) if "limits-ignore-returning" in self.broken else (OUT, RETURNING)
        away = {node, *(one for one, state in ring.away.items() if state in counted)}
        need(me not in away and ring.away.get(node) != OUT)
        need(2 * len(away) < len(self.nodes) and len(set(ring.owners) - away) >= R)
        self.propose(me, node, OUT)
        self.seen["out again"] += node in ring.away

    def come_back(self, me: Node) -> Steps:
        need(not me.is_cut)
        self.learn(me, self.ring)
        need(me.is_away)
        if me.ring.away[me] == OUT and "no-returning" not in self.broken:
            if "drop-caches-early" in self.broken:
                me.cache = None
            yield "begin"
            self.propose(me, me, RETURNING)
        if self.broken.isdisjoint(("keep-caches", "drop-caches-early")):
            me.cache = None
        if "keep-commits" not in self.broken:
            self.end(lambda task: task.node is me and task.kind == "commit")
        ring, began = me.ring, self.now
        if "tell-nobody" not in self.broken:
            yield from self.ask(me, self.nodes, lambda node: self.learn(node, ring), "tell")
        if "no-review" not in self.broken:
            yield from self.review(me)
        yield "end"
        if "in-before-copies-arrive" not in self.broken:
            self.end(lambda task: task.node is me and task.kind in ("message", "repair") and task.began <= began)
        need(self.ring.since[me] == ring.since[me] or "in-after-out-again" in self.broken)
        self.propose(me, me, None)
        self.seen["returns"] += 1

    def review(self, me: Node) -> Steps:
        """Admit the record of a node or remove it. Fails if that cannot be decided now."""
        ring = me.ring
        others, refused = [node for node in self.serving(ring) if node is not me], []

        def compare(node: Node) -> Version | None:
            if not self.answers(me, node, ring):
                return None
            if "ignore-promises" in self.broken:
                self.merge(me, node.record)
            elif "copy-nothing" not in self.broken and not self.copy(me, node.record):
                refused.append(node)
            return node.record

        replies = yield from self.ask(me, others, compare, "compare")
        version = me.record
        if version is NOTHING or (version in replies.values() and not refused):
            return
        need(len(replies) + (me in ring.owners) >= R or "review-without-quorum" in self.broken)
        yield "judge"
        if not refused and not self.is_vetoed(me, version):
            self.seen["admitted"] += 1
            return
        found = yield from self.hand_over(me, others)
        yield "judge"
        need(me.record is version or "withdraw-without-comparing" in self.broken)
        me.record = NOTHING
        self.copy(me, found)
        self.seen["vetoed"] += 1

    def is_vetoed(self, me: Node, version: Version) -> bool:
        bucket, broken = self.bucket, self.broken
        need(not me.is_cut)
        if bucket and bucket.mark and "judge-marked-bucket" not in broken:
            me.cache = None
            bucket = self.look_up(me)
        is_gone = not bucket or version.stamp + SKEW * ("bucket-veto-without-skew" not in broken) < bucket.created
        if is_gone and (version.uploads or "veto-tombstones" in broken) and "no-bucket-veto" not in broken:
            return True
        if bucket and bucket.mode != PLAIN and version.mode == PLAIN and self.missed_switch(me, version, bucket):
            return True
        is_weak = bucket and bucket.is_weak
        if me not in me.ring.owners and version.base and not is_weak and "no-hint-veto" not in broken:
            return True
        if "no-chunk-veto" in broken or (is_weak and "no-chunk-veto-if-weak" in broken):
            return False
        if not version.uploads <= self.chunks.keys():
            return True
        self.chunks |= dict.fromkeys(version.uploads, next(self.serials))
        return False

    def missed_switch(self, me: Node, version: Version, bucket: Bucket) -> bool:
        if "history-veto-by-floor" in self.broken:
            return version.stamp > bucket.floor
        if "history-veto-near-floor" in self.broken:
            return version.stamp + SKEW > bucket.floor
        return me in bucket.absent and "no-history-veto" not in self.broken

    def hand_over(self, me: Node, others: list[Node]) -> Steps:
        """Bring what the other owners have to W of them. One that refills cannot answer, and waits for this node; it
        gets the records of the rest in any case. Return what this node is left with until a repair."""
        if "withdraw-without-read" in self.broken or me.is_refilling or me not in me.ring.owners:
            return NOTHING
        if "replace-from-one-owner" in self.broken:
            return next(iter((yield from self.fetch(me, me.ring, 1)).values()))
        if "excuse-nobody" in self.broken or not any(node.is_refilling and self.reaches(me, node) for node in others):
            yield from self.settle(me, DEFAULT)
        return NOTHING

    def lose_disk(self, node: Node, *, is_rolled_back: bool) -> None:
        """One disk at a time, and none that may have the only copy of an acknowledged write."""
        need(not any(one.is_refilling for one in self.nodes) and not (self.bucket and self.bucket.is_weak))
        self.end(lambda task: task.node is node and task.kind != "message")
        node.record = node.snapshot = node.snapshot if is_rolled_back else NOTHING
        node.ring, node.promise, node.cache, node.lost_before = self.ring, 0, None, self.clock(node) + SKEW
        node.is_refilling, node.is_unswept = True, is_rolled_back

    def refill(self, me: Node) -> Steps:
        need(me.is_refilling)
        self.outlast(int(me.lost_before) - SKEW - me.offset)
        self.now = max(self.now, int(me.lost_before))
        if me.is_unswept:
            if me.record.stamp <= self.reaped.stamp:
                me.record = NOTHING
            if "no-review-after-rollback" not in self.broken:
                yield from self.review(me)
            me.is_unswept = False
        for node in self.nodes:
            yield "pull"
            ring = me.ring
            if node in ring.away and node is not me:
                need(node not in ring.owners or "refill-skips-out-owner" in self.broken)
            elif node is not me:
                need(self.reaches(me, node) and not node.is_away)
                self.copy(me, node.record)
        me.is_refilling = False
        self.seen["refills"] += 1
