"""The checker of what chunks survive, during a run."""

from collections.abc import Collection, Iterator
from itertools import combinations
from typing import ClassVar

from dynafs.core.ring import Ring, file_hash, partition_of
from dynafs.core.ring.fragments import DATA_SLOTS, SLOTS, Place, fragment_id, is_fragment
from dynafs.core.ring.transition import RingState
from dynafs.core.wire.records import decode_record
from dynafs.sim.checks.history import History
from dynafs.sim.coding.pieces import intact_body, slot_places, unindexed_pieces
from dynafs.sim.environment.world import SimNode, World
from dynafs.sim.errors import PromiseBroken

#: The least W of any write in a world with zones.
W_MIN = 2
#: Damage this recent may have come between a verification and the removal that relies on it.
UNNOTICED_S = 60.0


def promised_losses(ring: Ring) -> list[frozenset[str]]:
    """Return the sets of nodes that a coded chunk must survive, by the table in the manual."""
    placed = {node: zone for node, zone in ring.zones.items() if node not in ring.vacated}
    names = sorted(set(placed.values()))
    zones = [frozenset(node for node, zone in placed.items() if zone == name) for name in names]
    if len(zones) < 3:
        return [frozenset(some) for some in combinations(placed, 2 if len(placed) >= SLOTS else 1)]
    if len(zones) >= SLOTS:
        return [one | other for one, other in combinations(zones, 2)]
    has_six_disks = sum(min(len(zone), 2) for zone in zones) >= SLOTS
    return zones + [frozenset(pair) for pair in combinations(placed, 2) if has_six_disks]


def _is_readable(pieces: Collection[Place], without: Collection[str] = ()) -> bool:
    left = {piece_id for node, piece_id in pieces if node not in without}
    return len(left) >= DATA_SLOTS or not all(map(is_fragment, left))


class _Disk:
    """What one node holds, and what faults have taken from it."""

    def __init__(self, node: SimNode, history: History) -> None:
        self._node = node
        self._history = history
        self._platter = node.platter
        self._rows: dict[bytes, bytes] = {}
        self._is_refilling = False
        self.records: dict[bytes, bytes] = {}
        self.intact: set[bytes] = set()
        #: pieces of earlier platters; fragments only until the node reports that it has refilled them
        self._lost: set[bytes] = set()
        #: {piece that has rotted and was not repaired yet: when that was first seen}, and all that have ever rotted
        self.damaged_s: dict[bytes, float] = {}
        self._rotted: set[bytes] = set()

    def is_excused(self, piece_id: bytes) -> bool:
        """Return whether a fault explains that a piece is missing."""
        return piece_id in self._lost or piece_id in self.damaged_s

    def look(self, now_s: float, *, after_fault: bool) -> bool:
        """Read the platter; return whether anything has changed."""
        platter = self._node.platter
        tables = self._node.platter.index.tables
        if platter is not self._platter:
            self._lost |= {
                *self._platter.index.tables["chunks"],
                *self._platter.rotted,
                *unindexed_pieces(self._platter),
            }
            self._platter = platter
            self._is_refilling = False
            self.damaged_s = {}
            self._rotted = set()
        is_changed = self._ends_refill() or tables["records"] != self.records
        self.records = dict(tables["records"])
        if not after_fault and tables["chunks"] == self._rows and platter.rotted == self._rotted:
            return is_changed
        self._rows = dict(tables["chunks"])
        before = self.intact
        self.intact = {one for one in self._rows if intact_body(platter, one) is not None} | unindexed_pieces(platter)
        for one in self.intact - before:
            if is_fragment(one) and self.is_excused(one):
                self._history.count("fragments rebuilt")
        self._note_damage(before, now_s)
        return True

    def _note_damage(self, intact_before: set[bytes], now_s: float) -> None:
        rotted = self._platter.rotted
        quarantine = self._platter.index.tables["quarantine"]
        again = {one for one in rotted & intact_before if one in self._rows or one in quarantine}
        damaged_s = dict.fromkeys((rotted - self._rotted) | again, now_s) | self.damaged_s
        self.damaged_s = {one: at_s for one, at_s in damaged_s.items() if one not in self.intact}
        self._rotted = set(rotted)

    def _ends_refill(self) -> bool:
        services = self._node.services
        if not self._node.is_running or not services.cluster.view.has_holders:
            return False
        was_refilling = self._is_refilling
        self._is_refilling = services.fragment_refill.is_refilling
        if has_ended := was_refilling and not self._is_refilling:
            self._lost = {one for one in self._lost if not is_fragment(one)}
        return has_ended


class ChunksSurvive:
    """Every chunk in use is readable. Counting the pieces that faults have destroyed and that are not yet repaired, it
    also survives each promised loss. W whole copies suffice instead, unless the chunk has been only a stripe before.

    A conversion gets no such credit: once it has removed the last of one form, only intact bytes of the other count.

    A fragment counts only at its holder in the ring that serves reads. A copy counts anywhere, as at a fallback.
    """

    name: ClassVar[str] = "survival"

    def __init__(self, world: World, history: History) -> None:
        self._world = world
        self._history = history
        self._disks = {name: _Disk(node, history) for name, node in world.nodes.items()}
        self._state = RingState.first(world.founded)
        #: {chunk in use: the last form that it had alone}, and those that were ever only a stripe
        self._forms: dict[bytes, str] = {}
        self._coded: set[bytes] = set()
        #: {chunk in use: its intact pieces at the last check}
        self._held: dict[bytes, list[Place]] = {}
        self._unrebuilt: set[bytes] = set()

    def check(self, *, after_fault: bool = False) -> None:
        """Read the disks. Raises PromiseBroken."""
        before = self._state
        states = [node.services.cluster.view.state for node in self._world.nodes.values()]
        self._state = max([before, *states], key=lambda state: state.version)
        changes = [disk.look(self._world.loop.time(), after_fault=after_fault) for disk in self._disks.values()]
        if self._state is before and not any(changes):
            return
        ring = self._state.reading_ring
        if ring.code != before.reading_ring.code:
            self._history.count(f"code {ring.code or 'off'}")
        in_use = dict(self._in_use(ring))
        losses = promised_losses(ring)
        self._coded &= in_use.keys()
        self._forms = {one: form for one, form in self._forms.items() if one in in_use}
        self._held = {one: held for one, held in self._held.items() if one in in_use}
        for chunk_id, key in in_use.items():
            if problem := self._problem(ring, chunk_id, losses):
                at_s = self._world.loop.time()
                raise PromiseBroken(self.name, f"at {at_s:.3f}, chunk {chunk_id.hex()[:8]} of {key!r} {problem}")

    def _in_use(self, ring: Ring) -> Iterator[tuple[bytes, bytes]]:
        """Yield (chunk id, key) by the newest record at the owners of each file. No read sees those that are away."""
        for key in sorted({key for disk in self._disks.values() for key in disk.records}):
            owners = ring.owners[partition_of(file_hash(key), ring.partition_count)]
            owners = tuple(node for node in owners if node not in self._state.away)
            records = map(decode_record, sorted({self._disks[node].records.get(key, b"") for node in owners}))
            by_stamp = {record.newest.stamp: record for record in records if record.newest is not None}
            for version in by_stamp[max(by_stamp)].files if by_stamp else ():
                yield from ((one, key) for one in (version.manifest.listed() if version.manifest else ()))

    def _problem(self, ring: Ring, chunk_id: bytes, losses: Collection[frozenset[str]]) -> str:
        places = [*(Place(node, chunk_id) for node in self._disks), *slot_places(ring, chunk_id)]
        held = [one for one in places if one.piece_id in self._disks[one.node].intact]
        if self._waits_for_vacated(ring, chunk_id, held):
            return ""
        if not _is_readable(held):
            return f"is lost; left are {_shown(held)}"
        self._end_excuses(chunk_id, places, held)
        counted = [one for one in places if one in held or self._disks[one.node].is_excused(one.piece_id)]
        self._note_form(chunk_id, held)
        if chunk_id not in self._coded and sum(one.piece_id == chunk_id for one in counted) >= W_MIN:
            return ""
        if all(one.piece_id != chunk_id for one in counted):
            self._coded.add(chunk_id)
        fatal = next((nodes for nodes in losses if not _is_readable(counted, nodes)), None)
        return "" if fatal is None else f"would not survive the loss of {sorted(fatal)}; it has {_shown(counted)}"

    def _waits_for_vacated(self, ring: Ring, chunk_id: bytes, held: list[Place]) -> bool:
        """Return whether damage has kept a rebuild from replacing fragments that the vacated members still have."""
        if not ring.vacated:
            self._unrebuilt.discard(chunk_id)
            return False
        pieces = [fragment_id(chunk_id, slot) for slot in range(SLOTS)]
        if not _is_readable(held) and any(disk.is_excused(one) for disk in self._disks.values() for one in pieces):
            self._unrebuilt.add(chunk_id)
        kept = [Place(node, one) for node in ring.vacated for one in pieces if one in self._disks[node].intact]
        return chunk_id in self._unrebuilt and _is_readable([*held, *kept])

    def _end_excuses(self, chunk_id: bytes, places: Collection[Place], held: list[Place]) -> None:
        """Stop counting rotten pieces if the nodes have just removed the last of the other form."""
        before = self._held.get(chunk_id, [])
        self._held[chunk_id] = held
        forms = {is_fragment(one.piece_id) for one in held}
        gone = [(self._disks[node], one) for node, one in before if is_fragment(one) not in forms]
        if gone and not any(one in disk.intact or disk.is_excused(one) for disk, one in gone):
            noticeable_s = self._world.loop.time() - UNNOTICED_S
            for node, piece_id in places:
                damaged_s = self._disks[node].damaged_s
                if piece_id in damaged_s and damaged_s[piece_id] < noticeable_s:
                    del damaged_s[piece_id]

    def _note_form(self, chunk_id: bytes, held: Collection[Place]) -> None:
        forms = {"stripes" if is_fragment(one.piece_id) else "copies" for one in held}
        if len(forms) == 1 and (form := forms.pop()) != self._forms.get(chunk_id):
            self._history.count(f"chunks {'converted to' if chunk_id in self._forms else 'first seen as'} {form}")
            self._forms[chunk_id] = form


def _shown(pieces: Collection[Place]) -> list[str]:
    return [f"slot {one[-1]} on {node}" if is_fragment(one) else f"a copy on {node}" for node, one in pieces]
