"""The state of the model: nodes, their pieces and rings, and the messages that change them."""

import random
from collections import Counter
from collections.abc import Generator
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import count
from typing import Any, NamedTuple

K, SLOTS, N, W, WHOLE = 4, 6, 3, 2, -1
KEYS = "abc"
#: (machines, disks of each)
LAYOUTS = ((3, 1), (3, 2), (4, 1), (5, 1), (7, 1))
#: (chunk, slot or WHOLE)
Piece = tuple[str, int]
#: Yields the name of the next step, if it is one of those at which a seed may pause often.
Steps = Generator[str | None, None, Any]


class Violation(Exception):
    """A guarantee of the design does not hold."""


def require(holds: object, what: str) -> None:
    if not holds:
        raise Violation(what)


@dataclass(eq=False)
class Node:
    """pieces: {piece: {upload: time of its reference}}. version: of the ring that it knows."""

    zone: int
    pieces: dict[Piece, dict[int, int]] = field(default_factory=dict)
    version: int = 0
    pulled: int = -1
    is_up: bool = True
    is_dead: bool = False
    is_refilling: bool = False


Place = tuple[Node, Piece]


class Table(NamedTuple):
    owners: tuple[Node, ...]
    holders: tuple[Node, ...]


class Ring(NamedTuple):
    """tables: one, or the old and the new one."""

    version: int
    tables: tuple[Table, ...]
    is_coded: bool
    is_switched: bool = False

    @lru_cache(maxsize=256)  # noqa: B019  bounded
    def places(self, chunk: str, *, whole: bool) -> list[Place]:
        if whole:
            return list(dict.fromkeys((node, (chunk, WHOLE)) for one in self.tables for node in one.owners))
        pairs = ((node, (chunk, slot)) for one in self.tables for slot, node in enumerate(one.holders))
        return list(dict.fromkeys(pairs)) if self.is_coded else []


@dataclass(eq=False)
class Task:
    """troubled: zones that were down or unrepaired while it ran. has_missed: a node that may return did not answer."""

    node: Node
    steps: Steps
    kind: str
    stalled_until: int = 0
    troubled: set[int] = field(default_factory=set)
    has_missed: bool = False


def decodable(slots: set[int]) -> bool:
    return WHOLE in slots or len(slots) >= K


class Cluster:
    """seen: counts what has happened."""

    def __init__(self, seed: int, plant: str, seen: Counter[str]) -> None:
        self.random, self.plant, self.seen = random.Random(seed), plant, seen
        machines, disks = self.random.choice(LAYOUTS)
        self.nodes = [Node(zone) for zone in range(machines) for _ in range(disks)]
        self.rings = [Ring(0, (self.table(None),), is_coded=self.random.random() < 0.7)]
        #: {key: (upload, chunk)}, and {upload under way: its task}
        self.records: dict[str, tuple[int, str]] = {}
        self.uploads: dict[int, Task] = {}
        self.tasks: list[Task] = []
        self.before_loss: list[Task] = []
        self.times, self.now = count(1), 0

    def table(self, before: Table | None) -> Table:
        """Return a random table with one owner and at most two slots per zone."""

        def choose(size: int, limit: int, old: tuple[Node, ...]) -> tuple[Node, ...]:
            chosen: list[Node] = []
            for place in range(size):
                zones = Counter(node.zone for node in chosen)
                fitting = [node for node in self.nodes if not node.is_dead and zones[node.zone] < limit]
                stays = old and old[place] in fitting and self.random.random() < 0.7
                chosen.append(old[place] if stays else self.random.choice(fitting))
            return tuple(chosen)

        owners, holders = before or ((), ())
        return Table(choose(N, 1, owners), choose(SLOTS, 3 if self.plant == "three-slots-in-a-zone" else 2, holders))

    def reach(self, me: Node, node: Node, ring: Ring | None = None) -> bool:
        """Return whether a node accepts a request. It rejects one with an older ring."""
        if not node.is_up:
            self.task.has_missed |= not node.is_dead
            return False
        if ring is None or ring.version >= node.version or self.plant == "no-fence":
            return True
        me.version = max(me.version, node.version)
        return False

    def send(self, me: Node, ring: Ring | None, places: list[Place], upload: int, *, has_body: bool) -> Steps:
        """Store pieces, or only confirm references to them. Return the places that have confirmed."""
        acked = set()
        for node, piece in self.random.sample(places, len(places)):
            yield "send" if len(acked) == 2 else None
            if self.reach(me, node, ring) and (has_body or piece in node.pieces):
                node.pieces.setdefault(piece, {})[upload] = next(self.times)
                acked.add((node, piece))
        return acked

    def drop(self, me: Node, piece: Piece, upload: int, time: int, *, keeps_last: bool = False) -> None:
        """Remove a reference if it is unchanged, and the piece with its last one."""
        references = me.pieces.get(piece, {})
        if references.get(upload) == time and not (keeps_last and len(references) == 1):
            del references[upload]
            if not references:
                del me.pieces[piece]
