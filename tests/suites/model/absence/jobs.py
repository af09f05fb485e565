"""What goes on while a member is out: settings, collection, reaping, repair and the rebuild."""

from tests.suites.model.absence.cluster import (
    LOCKED,
    NOTHING,
    OUT,
    PLAIN,
    RETURNING,
    SKEW,
    Bucket,
    Node,
    R,
    Ring,
    Steps,
    W,
    need,
    newest,
)
from tests.suites.model.absence.requests import Requests

DEFAULT = Bucket(0, 0, R, W)


class Jobs(Requests):
    #: (R, W) of new buckets
    quorums: tuple[tuple[int, int], ...] = ((R, W),)

    def create(self, me: Node) -> Steps:
        yield "create"
        r, w = self.random.choice(self.quorums)
        need(not me.is_cut and not self.bucket and (w > 1 or not any(node.is_refilling for node in self.nodes)))
        self.bucket = Bucket(next(self.serials), self.clock(me), r, w)

    def agree(self, me: Node, ring: Ring, doing: str) -> Steps:
        """Before an owner's absence is relied on, the other owners come to hold all that was acknowledged."""
        if len(self.serving(ring)) < len(ring.owners) and f"{doing}-without-repair" not in self.broken:
            yield from self.settle(me, DEFAULT._replace(floor=self.bucket.floor if self.bucket else 0))

    def drain(self, me: Node, doing: str) -> Steps:
        """Mark the bucket, and drain the members. Return the marked bucket, the ring, and {member: its time}."""
        need(not me.is_cut and not me.is_away and self.bucket and not self.bucket.mark)
        ring, times = me.ring, {}
        need(not (self.bucket.is_weak and ring.away) or f"{doing}-weak-bucket" in self.broken)
        need(RETURNING not in ring.away.values() or doing == "switch" or "delete-while-returning" in self.broken)
        marked = self.bucket = self.bucket._replace(mark=next(self.serials))

        def handle(node: Node) -> None:
            node.cache = None
            # A message that outlives the deletion of its bucket is not the subject here.
            kinds = ("commit", "read", "repair", "message") if doing == "delete" else ("commit",)
            self.end(lambda task: task.node is node and task.kind in kinds)
            stored = node.stored_max * ("floor-by-clocks-alone" not in self.broken)
            times[node] = max(self.clock(node), node.last_stamp, node.lost_before, stored) + 1

        yield from self.enlist(me, ring, handle)
        if not marked.is_weak:
            yield from self.agree(me, ring, doing)
        return marked, ring, times

    def switch(self, me: Node) -> Steps:
        """Turn versioning on, or then Object Lock."""
        need(self.bucket and not self.bucket.is_available and self.bucket.mode != LOCKED)
        marked, _, times = yield from self.drain(me, "switch")
        yield "finish"
        need(self.bucket is marked and not me.is_cut)
        if marked.mode == PLAIN:
            marked = marked._replace(floor=max(times.values()), absent=frozenset(self.nodes).difference(times))
        self.bucket = marked._replace(mode=self.random.randint(marked.mode + 1, LOCKED), mark=0)
        self.seen["switches during an absence"] += len(times) < len(self.nodes)

    def delete(self, me: Node) -> Steps:
        """Delete the bucket if it is empty."""
        need(not me.record.uploads)
        marked, ring, members = yield from self.drain(me, "delete")
        members = [node for node in members if node not in ring.away]
        found, owners = newest(node.record for node in members), self.serving(ring)
        holders = sum(node.record is found for node in owners)
        is_empty = not found.uploads and holders >= (len(owners) if marked.is_weak else W)
        is_empty &= not any(node.is_refilling for node in members) and self.ring is ring
        yield "finish"
        need(self.bucket is marked and not me.is_cut)
        self.bucket = None if is_empty else marked._replace(mark=0)
        self.emptied = self.shown(found) if is_empty else self.emptied
        self.seen["buckets deleted during an absence"] += bool(is_empty and ring.away)

    def scan(self, me: Node, upload: int) -> Steps:
        """Fail unless an upload is unused, and may expire."""
        ring = me.ring
        need(not me.is_away)
        members = yield from self.enlist(me, ring)
        if not (self.bucket and self.bucket.is_weak):
            yield from self.agree(me, ring, "collect")
        elif OUT in ring.away.values() and "expire-weak-references" not in self.broken:
            need(self.bucket.is_available and upload in self.released)
        need(all(node.ring is ring and not node.is_refilling for node in members))
        need(not any(upload in node.record.uploads for node in members))

    def collect(self, me: Node) -> Steps:
        """Two checks with a grace between them, in which all requests and messages from before the first one end."""
        used = {one for node in self.nodes if node not in me.ring.away for one in node.record.uploads}
        need(unused := [one for one in self.chunks if one not in used])
        # What no record lists is of little interest.
        held = [one for one in unused if any(one in node.record.uploads for node in self.nodes)]
        upload = self.random.choice(held or unused[-3:])
        reference = self.chunks[upload]
        yield from self.scan(me, upload)
        checked = self.now
        yield "grace"
        self.now = max(self.now, checked + 2 * SKEW)
        self.outlast(checked)
        yield from self.scan(me, upload)
        yield "drop"
        if self.chunks.get(upload) == reference or "drop-claimed" in self.broken:
            self.chunks.pop(upload, None)
            self.seen["collected during an absence"] += bool(me.ring.away)

    def reap(self, me: Node) -> Steps:
        ring, tombstone = me.ring, me.record
        need(tombstone is not NOTHING and not tombstone.uploads)
        need(not ring.away or "reap-while-away" in self.broken)
        members = yield from self.enlist(me, ring)
        need(all(node.record is (tombstone if node in ring.owners else NOTHING) for node in members))
        need(not any(node.is_refilling for node in members))
        self.now += 2 * SKEW
        self.outlast(self.now)
        for node in members:
            node.record, node.promise = NOTHING, 0
        self.reaped = newest((self.reaped, tombstone))
        self.take_effect(tombstone)
        self.seen["reaped"] += 1

    def repair(self, me: Node) -> Steps:
        """Copy the record to an owner. A node that is none hands it to all of them."""
        ring, version = me.ring, me.record
        need(version is not NOTHING and not me.is_unswept)
        need(not me.is_away or "take-copies-from-away" in self.broken)

        def handle(node: Node) -> bool | None:
            return (self.admits(me, node, ring, is_fenced=False) and self.copy(node, version)) or None

        if me in ring.owners or self.random.random() < 0.3:
            self.post(me, node := self.random.choice(self.serving(ring)), lambda: handle(node))
        elif len((yield from self.ask(me, self.serving(ring), handle, "store"))) == len(ring.owners):
            me.record = NOTHING if me.record is version else me.record

    def rebuild(self, me: Node) -> Steps:
        """Give the place of an owner that is out to another member, or give it back. The steps of a ring change are
        the subject of `tests.suites.model`; here it is one step, from owners that agree."""
        ring = me.ring
        sources, spare = self.serving(ring), [one for one in self.nodes if one not in (*ring.owners, *ring.away)]
        if ring.owners == self.home:
            need(spare and OUT in map(ring.away.get, self.home) and not (self.bucket and self.bucket.r > R))
            owners = (*sources, spare[0])
        else:
            need(not ring.away)
            owners = self.home
        members = yield from self.enlist(me, ring)
        record = sources[0].record
        need(self.ring is ring and not any(node.is_refilling for node in members))
        need(all(node.record is record and node.promise <= record.stamp for node in sources))
        need(all(node.promise <= record.stamp for node in owners))
        self.propose(me, None, None, owners)
        for node in members:
            self.learn(node, self.ring)
        for node in owners:
            self.merge(node, record)
        self.seen["rebuilds"] += 1
