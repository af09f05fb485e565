"""Writes, copies, deletes and reads."""

from tests.suites.model.erasure.cluster import (
    KEYS,
    SLOTS,
    WHOLE,
    Cluster,
    K,
    Node,
    Place,
    Ring,
    Steps,
    W,
    decodable,
    require,
)


class Requests(Cluster):
    def look(self, me: Node, ring: Ring, chunk: str) -> Steps:
        """Try the fragments, the whole copies, and the fragments again: a conversion may have ended meanwhile."""
        found = set()
        for whole in (False, True) if self.plant == "read-no-second-look" else (False, True, False):
            yield "whole" if whole else None
            for node, piece in ring.places(chunk, whole=whole):
                yield
                if self.reach(me, node) and piece in node.pieces:
                    found.add(piece[1])
                    if decodable(found):
                        return True
        return False

    def fetch(self, me: Node, chunk: str) -> Steps:
        while not (yield from self.look(me, ring := self.rings[me.version], chunk)):
            me.version = len(self.rings) - 1
            if ring.version == me.version or self.plant == "read-by-old-ring":
                return False
        return True

    def has_w(self, ring: Ring, chunk: str, acked: set[Place]) -> bool:
        return all(sum((node, (chunk, WHOLE)) in acked for node in one.owners) >= W for one in ring.tables)

    def store(self, me: Node, chunk: str, upload: int) -> Steps:
        """Store all slots, or else W whole copies."""
        ring = self.rings[me.version]
        yield "store"
        slots = (ring._replace(tables=ring.tables[:1]) if self.plant == "write-one-table" else ring).places(
            chunk, whole=False
        )
        # The coordinator may know that a holder is down.
        if slots and (all(node.is_up for node, _ in slots) or self.random.random() < 0.3):
            acked = yield from self.send(me, ring, slots, upload, has_body=True)
            if len(slots) - len(acked) <= (self.plant == "ack-at-five-slots"):
                self.seen["coded writes"] += 1
                return True
            if self.plant == "no-whole-fallback":
                return False
        acked = yield from self.send(me, ring, ring.places(chunk, whole=True), upload, has_body=True)
        self.seen["whole writes"] += self.has_w(ring, chunk, acked)
        return self.has_w(ring, chunk, acked)

    def put(self, me: Node) -> Steps:
        task, upload, version = self.task, next(self.times), me.version
        chunk = self.random.choice("xy") if self.random.random() < self.shared_rate else str(upload)
        self.uploads[upload] = task
        if (yield from self.store(me, chunk, upload)):
            yield "commit"
            self.records[self.random.choice(KEYS)] = upload, chunk
        else:
            require(len(task.troubled) > 1 or version < len(self.rings) - 1, "a write failed with one zone down")

    def copy(self, me: Node) -> Steps:
        """Copy or move a file: all slots or W whole copies confirm, or the chunk is stored again."""
        source, target = self.random.sample(KEYS, 2)
        if source not in self.records:
            return
        upload, (old, chunk), ring = next(self.times), self.records[source], self.rings[me.version]
        self.uploads[upload] = self.task
        if self.plant != "copy-without-fragment-references":
            slots = ring.places(chunk, whole=False)
            acked = yield from self.send(me, ring, slots + ring.places(chunk, whole=True), upload, has_body=False)
            lacking = [node for node, piece in slots if (node, piece) not in acked]
            if self.plant == "copy-excuses-down-holder" and len(lacking) <= SLOTS - K:
                lacking = [node for node in lacking if node.is_up]
            if (lacking or not slots) and not self.has_w(ring, chunk, acked):
                self.seen["copies stored again"] += 1
                if not ((yield from self.fetch(me, chunk)) and (yield from self.store(me, chunk, upload))):
                    return
        yield "commit"
        self.records[target] = upload, chunk
        yield
        if self.random.random() < 0.5 and self.records.get(source) == (old, chunk):
            del self.records[source]

    def delete(self, me: Node) -> Steps:
        yield
        self.records.pop(self.random.choice(KEYS), None)

    def get(self, me: Node) -> Steps:
        task, key = self.task, self.random.choice(KEYS)
        if (record := self.records.get(key)) is not None:
            is_read = yield from self.fetch(me, record[1])
            is_excused = len(task.troubled) > 1 or self.records.get(key) != record
            require(is_read or is_excused, "a read failed with one zone down")
            self.seen["reads"] += is_read
