"""What all slips have in common."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from tools.stress.accidents.layouts import Host
from tools.stress.accidents.preparation import Store


@dataclass(frozen=True)
class Slip:
    """A mistake that can be made in several places, which are hosts or disks, and are numbered from 0.

    This class itself changes nothing: its cases show that the rules hold, and that the jobs do remove data.
    """

    store: Store
    target: str = "nothing"
    kind: str = "wrong"

    @property
    def place_count(self) -> int:
        return 1

    def has_effect(self, places: Sequence[int]) -> bool:
        """Return whether the slip changes anything in these places."""
        return bool(places)

    def hidden_disks(self, _places: Sequence[int], /) -> set[str]:
        """Return the disks that no node sees during the slip."""
        return set()

    @contextmanager
    def made(self, _hosts: list[Host], _places: Sequence[int], /) -> Iterator[None]:
        """Make the slip in the disks or in these hosts, and undo it in the disks afterwards."""
        yield

    def neighbour_of(self, place: int) -> int:
        return (place + 1) % self.place_count
