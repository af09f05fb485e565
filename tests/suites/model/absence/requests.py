"""What clients do with the file, and what they may see."""

from collections import Counter
from collections.abc import Callable
from dataclasses import replace

from tests.suites.model.absence.cluster import (
    LOCKED,
    NOTHING,
    OUT,
    PLAIN,
    SKEW,
    Bucket,
    Cluster,
    Node,
    Ring,
    Steps,
    Version,
    need,
    newest,
    require,
)


class Requests(Cluster):
    #: shares of writes that delete, and that are conditional
    delete_rate = condition_rate = 0.0

    def __init__(self, seed: int, broken: set[str], seen: Counter[str]) -> None:
        super().__init__(seed, broken, seen)
        #: the versions that have taken effect in strong buckets, the newest of them, and the newest acknowledged one
        self.effective = set[Version]()
        self.settled = self.acknowledged = NOTHING

    def shown(self, version: Version) -> Version:
        return self.reaped if version is NOTHING else version

    def check_shown(self, version: Version, settled: Version) -> None:
        """Check a version that a strong read can return. settled: when the read began."""
        if version.stamp < settled.stamp and version.write != settled.write:
            require(settled.uploads or not version.uploads, "a deleted file is back")
            require(False, "an acknowledged write is lost")
        if settled.mode == LOCKED:
            require(settled.uploads <= version.uploads, "a locked version is replaced")
        require(version.mode >= version.due or not self.is_current(version), "a write ignored a setting")

    def is_current(self, version: Version) -> bool:
        return self.bucket is not None and version.life == self.bucket.life

    def check_bucket(self, version: Version) -> None:
        """A write that failed about when the bucket was created may count as one to the new bucket."""
        if version.uploads and self.bucket and not self.is_current(version):
            require(version.stamp + SKEW >= self.bucket.created, "a file of a deleted bucket is back")

    def take_effect(self, version: Version) -> None:
        """Stamps are the order of all writes, so none may lie between a conditional write and what it judged."""
        self.settled = newest((self.settled, version))
        while version and version not in self.effective:
            self.effective.add(version)
            version = version.base
        for one in self.effective:
            if base := one.base:
                between = (other for other in self.effective if base.stamp < other.stamp < one.stamp)
                require(all(other.write == base.write for other in between), "a conditional write missed a version")

    def answers(self, me: Node, node: Node, ring: Ring) -> bool:
        is_closed = node.is_away and "read-from-returning" not in self.broken
        return not is_closed and not node.is_refilling and self.admits(me, node, ring, is_fenced=True)

    def fetch(self, me: Node, ring: Ring, r: int) -> Steps:
        """Return {owner: record} of R owners."""
        owners = ring.owners if "read-from-returning" in self.broken else self.serving(ring)
        replies = yield from self.ask(
            me, owners, lambda one: one.record if self.answers(me, one, ring) else None, "get"
        )
        need(len(replies) >= r)
        return dict(list(replies.items())[:r])

    def store(self, me: Node, ring: Ring, version: Version, *, must_be_newest: bool) -> Steps:
        """Return the owners that count as having a version. A fallback may get a hint for the others."""
        counts_returning = "count-returning" in self.broken

        def handle(node: Node) -> bool | None:
            if (node.is_away and not counts_returning) or not self.admits(me, node, ring, is_fenced=True):
                return None
            if node.ring.away.get(me) == OUT and "take-writes-from-out" not in self.broken:
                return None
            if node in ring.owners:
                held = node.record
                if version.stamp < max(node.promise, node.lost_before, held.stamp * bool(must_be_newest or held.base)):
                    return None
            self.merge(node, version)
            return True

        owners = [one for one in ring.owners if ring.away.get(one) != OUT] if counts_returning else self.serving(ring)
        acked = yield from self.ask(me, owners, handle, "store")
        if len(acked) < len(ring.owners) and self.random.random() < 0.5:
            fallbacks = [node for node in self.nodes if node not in ring.owners and node not in ring.away]
            yield from self.ask(me, fallbacks[:1], handle, "store")
        return set(acked)

    def decide(self, me: Node, bucket: Bucket, judge: Callable[[Version], Version] | None = None) -> Steps:
        """Replace the newest version by what a judge makes of it, or else give it a new stamp. Return the result."""
        ring = me.ring
        stamp = self.stamp(me, max(bucket.floor, me.promise, me.record.stamp))

        def prepare(node: Node) -> Version | None:
            if not self.answers(me, node, ring) or stamp <= max(node.promise, node.lost_before, node.record.stamp):
                return None
            node.promise = stamp
            return node.record

        replies = yield from self.ask(me, self.serving(ring), prepare, "prepare")
        need(len(replies) >= bucket.r)
        found = newest(replies.values())
        base = self.shown(found)
        if judge and bucket.mode != PLAIN:
            # History is written only from a head that has taken effect.
            need(found is NOTHING or list(replies.values()).count(found) >= bucket.w)
        version = replace(judge(base) if judge else base, stamp=stamp, base=base)
        need(len((yield from self.store(me, ring, version, must_be_newest=True))) >= bucket.w)
        return version

    def settle(self, me: Node, bucket: Bucket) -> Steps:
        """Read at a quorum. Return the newest version once W owners hold it."""
        ring = me.ring
        replies = yield from self.fetch(me, ring, bucket.r)
        found = newest(replies.values())
        holders = {node for node, one in replies.items() if one is found}
        if found is not NOTHING and len(holders) < bucket.w:
            holders |= yield from self.store(me, ring, found, must_be_newest=True)
            if len(holders) < bucket.w:
                return (yield from self.decide(me, bucket))
        return found

    def look_up(self, me: Node) -> Bucket:
        """Return the bucket as a node has cached it. A switch or deletion that takes long is rolled back."""
        if me.cache is None:
            need(not me.is_cut and self.bucket)
            if self.bucket.mark and self.random.random() < 0.2:
                self.bucket = self.bucket._replace(mark=0)
            need(not self.bucket.mark)
            me.cache = self.bucket
        return me.cache

    def read(self, me: Node) -> Steps:
        bucket, settled = self.look_up(me), self.settled
        need(not bucket.is_available)
        version = self.shown((yield from self.settle(me, bucket)))
        if self.bucket and self.bucket.life == bucket.life:
            self.check_shown(version, settled)
            self.take_effect(version)
            self.seen["reads"] += 1

    def commit(self, me: Node) -> Steps:
        """Write or delete the file in one of the ways that its bucket allows."""
        need(me in me.ring.owners and not me.is_away)
        bucket, settled, write = self.look_up(me), self.settled, next(self.serials)
        draft = Version(
            0, write, frozenset([write] * (self.random.random() >= self.delete_rate)), bucket.life, bucket.mode
        )
        if self.is_current(draft):
            draft = replace(draft, due=self.bucket.mode)
        self.chunks |= dict.fromkeys(draft.uploads, write)
        yield "commit"
        if bucket.is_available:
            version = yield from self.write_anywhere(me, draft)
        elif bucket.mode != PLAIN:
            version = yield from self.decide(me, bucket, lambda base: self.head(draft, base))
        elif self.random.random() < self.condition_rate:
            version = yield from self.decide(me, bucket, lambda _: draft)
        else:
            version = yield from self.write_blindly(me, bucket, draft)
        is_deleted = version.stamp <= self.emptied.stamp
        require(self.is_current(version) or is_deleted, "a write to a deleted bucket is acknowledged")
        self.acknowledged = newest((self.acknowledged, version))
        if not bucket.is_available:
            self.check_shown(version, settled)
            self.take_effect(version)
        self.seen["writes during an absence"] += bool(self.ring.away)

    def head(self, draft: Version, base: Version) -> Version:
        """Add a version to the history. A delete removes all versions, unless they are locked."""
        need(draft.uploads or base.mode != LOCKED)
        return replace(draft, uploads=draft.uploads and draft.uploads | base.uploads)

    def write_blindly(self, me: Node, bucket: Bucket, draft: Version) -> Steps:
        is_one_round = not bucket.is_weak and self.random.random() < 0.6
        known = [me.record] if is_one_round else (yield from self.fetch(me, me.ring, bucket.r)).values()
        version = replace(draft, stamp=self.stamp(me, newest(known).stamp))
        while True:
            ring = me.ring
            need(not me.is_away)
            if len((yield from self.store(me, ring, version, must_be_newest=is_one_round))) >= bucket.w:
                return version
            yield "commit"
            need(me.ring is not ring and not is_one_round)

    def write_anywhere(self, me: Node, draft: Version) -> Steps:
        """Store without a fence. Any one node counts."""
        ring, version = me.ring, replace(draft, stamp=self.stamp(me, me.record.stamp))
        need(not me.is_away)

        def handle(node: Node) -> bool | None:
            is_taken = not node.is_away and self.admits(me, node, ring, is_fenced=False)
            return (is_taken and self.copy(node, version)) or None

        live = [node for node in self.nodes if node not in ring.away and self.reaches(me, node)]
        need((yield from self.ask(me, live[: len(ring.owners)], handle, "store")))
        return version
