"""One history: ring changes, faults, the schedule of all steps, and the checks after each."""

from collections import Counter

from tests.suites.model.erasure.cluster import (
    Node,
    Ring,
    Task,
    Violation,
    W,
    decodable,
    require,
)
from tests.suites.model.erasure.jobs import Jobs

#: {planted bug: the mix in which to look for it}. The rule itself runs in all mixes.
PLANTS = {
    "ack-at-five-slots": "any",
    "three-slots-in-a-zone": "any",
    "write-one-table": "any",
    "no-fence": "any",
    "no-whole-fallback": "any",
    "convert-at-five-slots": "conversion",
    "convert-drops-all-references": "equal-upload",
    "owners-resend-copies": "any",
    "scan-by-full-id": "any",
    "copy-without-fragment-references": "any",
    "copy-excuses-down-holder": "any",
    "handoff-by-old-ring": "moves",
    "switch-without-one": "moves",
    "fill-only-copies": "repair",
    "fill-gives-up": "repair",
    "refill-without-wait": "lost-reply",
    "read-no-second-look": "conversion",
    "read-by-old-ring": "any",
}
#: {mix: (requests and jobs, steps with long pauses, faults per step, share of faults that lose a disk, ring changes)}
MIXES = {
    "repair": ("put refill refill pull", "make", 0.008, 0.4, 0),
    "lost-reply": ("put put put refill refill pull", "send", 0.02, 1, 0),
    "moves": ("put settle settle pull pull pull pull pull pull", "drop", 0, 0, 1),
    "conversion": ("put get get settle settle settle settle settle", "whole", 0.004, 0, 0),
    "equal-upload": ("put put delete settle settle collect collect", "drop commit", 0.008, 0, 0),
}
KINDS = ("put", "copy", "delete", "get", "collect", "settle", "walk", "pull", "refill")
PAUSES = ("store", "send", "commit", "drop", "whole", "make")
STEPS = 1500


class Run(Jobs):
    def change_ring(self, *, may_begin: bool) -> None:
        ring, version = self.rings[-1], len(self.rings)
        old, new = ring.tables[0], ring.tables[-1]
        has_dead = any(node.is_dead for node in new.owners + new.holders)
        if len(ring.tables) == 1:
            if not ring.is_coded and self.random.random() < 0.5:
                self.rings.append(ring._replace(version=version, is_coded=True))
            elif may_begin or has_dead:
                self.rings.append(Ring(version, (old, self.table(old)), ring.is_coded))
        elif ring.is_switched:
            if sum(node.version >= ring.version or node.is_dead for node in old.owners) >= W:
                self.rings.append(Ring(version, (new,), ring.is_coded))
                self.seen["ring changes"] += 1
        elif has_dead or (may_begin and self.random.random() < 0.05):
            self.rings.append(Ring(version, (old,), ring.is_coded))
        else:
            late = {node for node in new.owners + new.holders if node.pulled != ring.version}
            if len(late) <= (self.plant == "switch-without-one"):
                self.rings.append(ring._replace(version=version, is_switched=True))

    def unrepaired(self) -> set[int]:
        """Return the zones with a disk that refills, or a dead node that is still in the ring."""
        members = {node for one in self.rings[-1].tables for node in one.owners + one.holders}
        return {node.zone for node in self.nodes if node.is_refilling or (node.is_dead and node in members)}

    def fault(self) -> None:
        node = self.random.choice([one for one in self.nodes if not one.is_dead])
        if self.random.random() < 0.25:
            # A rebuilt index has one reference per piece.
            for piece, references in node.pieces.items():
                first = min(references)
                kept = (one for one in references if one == first or self.uploads.get(one) in self.tasks)
                node.pieces[piece] = {one: references[one] for one in kept}
        elif self.random.random() >= self.loss_rate:
            node.is_up = False
        elif self.unrepaired() <= {node.zone}:
            self.tasks = [task for task in self.tasks if task.node is not node]
            node.pieces, node.pulled, self.before_loss = {}, -1, list(self.tasks)
            if self.random.random() < 0.7:
                node.is_refilling = True
            else:
                node.is_up, node.is_dead, node.is_refilling = False, True, False
                self.nodes.append(Node(node.zone, version=len(self.rings) - 1))

    def check(self) -> None:
        unrepaired = self.unrepaired()
        troubled = unrepaired | {node.zone for node in self.nodes if not node.is_up and not node.is_dead}
        for task in self.tasks:
            task.troubled |= troubled
        ring = self.rings[-1]
        reading = ring._replace(tables=(ring.tables[ring.is_switched],))
        for chunk in sorted({chunk for _, chunk in self.records.values()}):
            places = reading.places(chunk, whole=False) + reading.places(chunk, whole=True)
            held = [(node.zone, piece[1]) for node, piece in places if piece in node.pieces]
            require(decodable({slot for _, slot in held}), "a listed chunk is lost")
            for lost in () if unrepaired else {zone for zone, _ in held}:
                require(decodable({slot for zone, slot in held if zone != lost}), "a chunk would not survive a zone")

    def advance(self, task: Task) -> None:
        self.task = task
        if (name := next(task.steps, StopIteration)) is StopIteration:
            self.tasks.remove(task)
        elif self.random.random() < (0.5 if name in self.pauses else 0.005):
            task.stalled_until = self.now + self.random.choice((20, 150, 600))

    def begin(self, node: Node, kind: str) -> Task:
        self.tasks.append(task := Task(node, getattr(self, kind)(node), kind))
        return task

    def step(self) -> None:
        chance, node = self.random.random(), self.random.choice([one for one in self.nodes if not one.is_dead])
        ready = [task for task in self.tasks if task.node.is_up and task.stalled_until <= self.now]
        if chance < self.fault_rate:
            self.fault()
        elif chance < 0.04:
            node.is_up |= self.random.random() < self.return_rate
        elif chance < 0.07:
            self.change_ring(may_begin=self.random.random() < self.change_rate)
        elif chance < 0.12:
            node.version = len(self.rings) - 1 if node.is_up else node.version
        elif not ready or (chance < 0.4 and len(ready) < 3):
            kind = self.random.choice(self.kinds)
            if kind == "put" and self.now > self.puts_until:
                return
            if kind == "refill":
                node = next((one for one in self.nodes if one.is_refilling), node)
            if node.is_up and not any(task.node is node and task.kind == kind for task in self.tasks):
                self.begin(node, kind)
        elif (task := self.random.choice(ready)) and chance > 0.998:
            self.tasks.remove(task)
        else:
            self.advance(task)

    def run(self, mix: str) -> None:
        """Each seed has its own mix of work and faults. Afterwards all nodes return, and the jobs come to rest."""
        self.fault_rate, self.change_rate = self.random.choice((0.001, 0.004, 0.015)), self.random.choice((0, 0.3, 1))
        self.shared_rate, self.return_rate = self.random.choice((0.2, 1)), self.random.choice((0.3, 1))
        self.pauses = self.random.sample(PAUSES, self.random.choice((1, 2)))
        self.kinds = [*KINDS, *(kind for kind in KINDS if kind != "walk" and self.random.random() < 0.4), "pull"]
        self.kinds += self.kinds[len(KINDS) :] * 3
        self.loss_rate, self.puts_until = 0.3, 60 if mix in ("moves", "repair") else STEPS
        if mix in MIXES:
            kinds, pauses, self.fault_rate, self.loss_rate, self.change_rate = MIXES[mix]
            self.kinds, self.pauses = kinds.split(), pauses.split()
            self.shared_rate = 1 if mix == "equal-upload" else 0
        for self.now in range(STEPS):
            self.step()
            self.check()
        self.tasks = []
        for kinds in (*[("refill", "pull")] * 6, *[("walk", "settle", "collect")] * 3):
            self.change_ring(may_begin=False)
            alive = [node for node in self.nodes if not node.is_dead]
            for node in alive:
                node.is_up, node.version = True, len(self.rings) - 1
            for kind in kinds:
                for node in alive:
                    task = self.begin(node, kind)
                    while self.tasks:
                        self.advance(task)
                    self.check()
        ring = self.rings[-1]
        wanted = {place for _, chunk in self.records.values() for place in ring.places(chunk, whole=False)}
        held = {(node, piece) for node in self.nodes for piece in node.pieces}
        require(len(ring.tables) == 1 and not self.unrepaired(), "a ring change or a refill does not end")
        require(held == wanted or not ring.is_coded, "at rest, other pieces than the slots are stored")


def violation(seed: int, seen: Counter[str], plant: str = "", mix: str = "") -> str:
    """Run one history; return the guarantee that it breaks, empty if none."""
    mixes = ("any", "any", *MIXES)
    try:
        Run(seed, plant, seen).run(mix or PLANTS.get(plant) or mixes[seed % len(mixes)])
    except Violation as broken:
        return str(broken)
    return ""
