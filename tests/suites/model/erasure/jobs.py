"""Collection, conversion, handoff, the walk, pulls and refills."""

from tests.suites.model.erasure.cluster import KEYS, SLOTS, WHOLE, K, Node, Piece, Ring, Steps, W
from tests.suites.model.erasure.requests import Requests


class Jobs(Requests):
    def is_live(self, upload: int) -> bool:
        return any(one == upload for one, _ in self.records.values())

    def references(self, me: Node) -> list[tuple[Piece, int, int]]:
        return [(piece, *one) for piece, references in me.pieces.items() for one in references.items()]

    def collect(self, me: Node) -> Steps:
        """Remove unused references and pieces. The grace is taken to outlast every upload."""
        for piece, upload, time in self.references(me):
            if self.is_live(upload) or self.uploads.get(upload) in self.tasks:
                continue
            self.drop(me, piece, upload, time, keeps_last=True)
            is_used = False
            for key in KEYS if me.pieces.get(piece) == {upload: time} else ():
                yield
                user, chunk = self.records.get(key, (0, ""))
                if chunk == piece[0] and (piece[1] == WHOLE or self.plant != "scan-by-full-id"):
                    is_used = True
                    if piece in me.pieces:
                        me.pieces[piece].setdefault(user, next(self.times))
            yield
            had = piece in me.pieces
            self.drop(me, piece, upload, time, keeps_last=is_used)
            self.seen["pieces collected"] += had and piece not in me.pieces

    def mend(self, me: Node, chunk: str, upload: int) -> Steps:
        """Confirm a reference at all slots in one round, and make those that are missing. Return how many lack."""
        ring = self.rings[me.version]
        slots = ring.places(chunk, whole=False)
        acked = yield from self.send(me, ring, slots, upload, has_body=False)
        missing = [place for place in slots if place not in acked]
        if missing and ((chunk, WHOLE) in me.pieces or (yield from self.fetch(me, chunk))):
            acked |= yield from self.send(me, ring, missing, upload, has_body=True)
        return sum(place not in acked for place in slots) if slots else SLOTS

    def settle(self, me: Node) -> Steps:
        """Convert whole copies, and hand off what belongs to other nodes."""
        for piece, upload, time in self.references(me):
            ring, (chunk, slot) = self.rings[me.version], piece
            if not self.is_live(upload) or piece not in me.pieces:
                continue
            if slot == WHOLE and ring.is_coded:
                if (yield from self.mend(me, chunk, upload)) <= (self.plant == "convert-at-five-slots"):
                    yield "drop"
                    if self.plant == "convert-drops-all-references":
                        me.pieces.pop(piece, None)
                    if self.plant == "owners-resend-copies" and piece in me.pieces:
                        yield from self.send(me, ring, ring.places(chunk, whole=True), upload, has_body=True)
                        self.drop(me, piece, upload, me.pieces.get(piece, {}).get(upload, 0))
                    self.drop(me, piece, upload, time)
                    self.seen["copies converted"] += piece not in me.pieces
                continue
            places = [one for one in ring.places(chunk, whole=slot == WHOLE) if one[1] == piece]
            if (me, piece) not in places and places:
                # Handoff has no fence.
                acked = yield from self.send(me, None, places, upload, has_body=True)
                yield "drop"
                is_mine = (me, piece) in self.rings[me.version].places(chunk, whole=slot == WHOLE)
                if len(acked) == len(places) and (not is_mine or self.plant == "handoff-by-old-ring"):
                    self.drop(me, piece, upload, time)
                    self.seen["pieces handed off"] += piece not in me.pieces

    def walk(self, me: Node) -> Steps:
        for upload, chunk in list(self.records.values()):
            yield from self.mend(me, chunk, upload)

    def fill(self, me: Node, ring: Ring) -> Steps:
        """Make every piece that this node should have, for a pull or a refill. Return whether that is complete."""
        listed: dict[Piece, dict[int, int]] = {}
        healthy, is_complete = set(), True
        sources = dict.fromkeys(node for one in ring.tables for node in one.owners + one.holders)
        for node in sources:
            yield
            if self.reach(me, node, ring):
                node.version = max(node.version, ring.version)
                for piece, references in node.pieces.items():
                    listed.setdefault(piece, {}).update(references)
                healthy |= set() if node.is_refilling and node is not me else {node}
        for (chunk, slot), references in listed.items():
            for node, piece in ring.places(chunk, whole=slot == WHOLE):
                if node is not me or piece in me.pieces:
                    continue
                yield "make"
                if self.plant == "fill-only-copies" and piece not in listed:
                    continue
                is_copied = any(one.is_up and piece in one.pieces for one in sources)
                self.task.has_missed = False
                if is_copied or (yield from self.fetch(me, chunk)):
                    me.pieces[piece] = {one: next(self.times) for one in references} | me.pieces.get(piece, {})
                    self.seen["pieces copied" if is_copied else "pieces rebuilt"] += 1
                elif self.plant != "fill-gives-up":
                    # Without a missing source, it is what a failed write or a delete has left.
                    is_complete &= not self.task.has_missed
        old = ring.tables[0]
        healthy -= {me} if me.is_refilling else set()
        has_slots = sum(node in healthy for node in old.holders) >= K
        return is_complete and has_slots and sum(node in healthy for node in old.owners) >= W

    def pull(self, me: Node) -> Steps:
        ring = self.rings[me.version]
        is_due = len(ring.tables) > 1 and me.pulled != ring.version and not me.is_refilling
        if is_due and (yield from self.fill(me, ring)):
            me.pulled = ring.version

    def refill(self, me: Node) -> Steps:
        """It begins after all that may have counted a reply from the lost disk has ended."""
        if me.is_refilling and (self.plant == "refill-without-wait" or not set(self.before_loss) & set(self.tasks)):
            me.version = len(self.rings) - 1
            if (yield from self.fill(me, ring := self.rings[-1])) and ring is self.rings[-1]:
                me.is_refilling = False
                self.seen["refills"] += 1
