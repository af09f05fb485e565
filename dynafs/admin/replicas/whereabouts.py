"""What the states of a chunk's pieces add up to: its form, what it lacks, and the losses that it survives."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property

from dynafs.api.operating.placement import Survival
from dynafs.core.ring.fragments import DATA_SLOTS, Place, is_fragment, slot_of
from dynafs.core.ring.ring import Ring
from dynafs.core.ring.survival import pieces_survive
from dynafs.core.ring.view import RingView

UNREADABLE = Survival(-1, -1)


def counted_ring(view: RingView) -> Ring:
    """Return the ring that data must be complete in. A node that is still pulling a partition lacks nothing, unless it
    is to add a copy."""
    return view.reading_ring if view.reading_ring.n == view.ring.n else view.ring


def survival(view: RingView, copies: Iterable[str], fragments: Iterable[Place] = ()) -> Survival:
    """Return what something survives that has good copies on these nodes, and good fragments at these places."""
    owners = list(copies)
    slots: dict[bytes, list[str]] = {}
    for node, piece_id in fragments:
        slots.setdefault(piece_id, []).append(node)
    return Survival(*(pieces_survive(domains, owners, slots.values()) for domains in (view.disks, view.zones)))


def weaker(one: Survival | None, other: Survival) -> Survival:
    """Return what both survive."""
    return other if one is None else Survival(min(one.disks, other.disks), min(one.zones, other.zones))


@dataclass(frozen=True)
class ChunkWhereabouts:
    """Where the copies and fragments of one chunk are.

    states: the state at each place, which is "present", "missing", "quarantined" or an error code.
    """

    chunk_id: bytes
    view: RingView
    states: Mapping[Place, str]

    def _form(self, *, is_coded: bool) -> dict[Place, str]:
        return {place: state for place, state in self.states.items() if is_fragment(place.piece_id) == is_coded}

    def _good(self, *, is_coded: bool) -> list[Place]:
        return [place for place, state in self._form(is_coded=is_coded).items() if state == "present"]

    def _lacking(self, *, is_coded: bool) -> dict[Place, str]:
        bad = {place: state for place, state in self._form(is_coded=is_coded).items() if state != "present"}
        if self.view.is_stable:
            return bad
        ring = counted_ring(self.view)
        partition = self.view.partition_of(self.chunk_id)
        if not is_coded:
            return {place: state for place, state in bad.items() if place.node in ring.owners[partition]}
        holders = (ring.holders or self.view.ring.holders or self.view.state.ring.holders)[partition]
        return {place: state for place, state in bad.items() if place.node == holders[slot_of(place.piece_id)]}

    @property
    def has_both_forms(self) -> bool:
        """Whether it has copies and fragments, as in the middle of its conversion."""
        return self.view.has_holders and bool(self._good(is_coded=True) and self._good(is_coded=False))

    @cached_property
    def is_coded(self) -> bool:
        """Whether it counts as fragments: the form that is complete, else readable, else wanted by the ring."""
        if not self.view.has_holders or all(state == "missing" for state in self._form(is_coded=True).values()):
            return False
        slots = {place.piece_id for place in self._good(is_coded=True)}
        coded = not self._lacking(is_coded=True), len(slots) >= DATA_SLOTS
        whole = not self._lacking(is_coded=False), bool(self._good(is_coded=False))
        return coded > whole or (coded == whole and (self.view.is_coding or (bool(slots) and not any(whole))))

    @property
    def pieces(self) -> dict[Place, str]:
        """The states of the form that counts."""
        return self._form(is_coded=self.is_coded)

    @cached_property
    def lacking(self) -> dict[Place, str]:
        """Those of `pieces` that keep it from being complete."""
        return self._lacking(is_coded=self.is_coded)

    @property
    def copies(self) -> dict[str, str]:
        """{node: state of its copy, or of the worse of its fragments}."""
        pieces = self.pieces.items()
        return {one.node: "present" for one, _ in pieces} | {one.node: bad for one, bad in pieces if bad != "present"}

    @property
    def survives(self) -> Survival:
        """The further losses that it survives, with both forms together."""
        return survival(self.view, (place.node for place in self._good(is_coded=False)), self._good(is_coded=True))

    @property
    def copy_count(self) -> int:
        """Its good copies. A complete stripe counts as all, any other as the copies that survive as many disks."""
        n = self.view.ring.n
        return min(n - 1, self.survives.disks + 1) if self.is_coded and self.lacking else n - len(self.lacking)
