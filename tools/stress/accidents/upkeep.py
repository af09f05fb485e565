"""The table of upkeep: what happens to a store although nobody makes a mistake, and where it can happen."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from tools.stress.accidents import procedures
from tools.stress.accidents.layouts import Host, Layout
from tools.stress.accidents.operation import Operation
from tools.stress.accidents.preparation import Store
from tools.stress.accidents.slip import Slip


class Reach(NamedTuple):
    layout: Layout
    host_count: int

    @property
    def is_all(self) -> bool:
        return self.host_count == self.layout.host_count

    @property
    def is_spare(self) -> bool:
        """Whether the other hosts have all data, and can serve it."""
        return self.host_count == 1 and self.layout.survives_a_host


class Row(NamedTuple):
    procedure: Callable[[Operation, Sequence[Host]], None]
    applies: Callable[[Reach], bool] = lambda _: True
    #: whether the chunks of the prepared objects and of the interrupted upload stay as they are stored
    keeps_chunks: bool = True
    #: A new index cannot tell dead space from lost objects once their tombstones have expired, so it waits a week.
    keeps_index: bool = True


ROWS = {
    "restart": Row(procedures.restart, lambda at: at.is_all),
    "rolling-restart": Row(procedures.rolling_restart, lambda at: at.is_all and at.layout.survives_a_host),
    "crash": Row(procedures.crash),
    "absence": Row(procedures.absence, lambda at: not at.is_all),
    "absence-with-restarts": Row(procedures.absence_with_restarts, lambda at: at.is_spare),
    "long-absence": Row(procedures.long_absence, lambda at: at.is_spare),
    "full-disk": Row(procedures.full_disk),
    "new-disk": Row(procedures.new_disk, lambda at: at.is_spare),
    "new-disk-in-machine": Row(procedures.new_disk_in_machine, lambda at: at.layout.disks_per_host > 1),
    "new-index-disk": Row(
        procedures.new_index_disk, lambda at: at.is_spare and at.layout.has_separate_index, keeps_index=False
    ),
    "new-machine": Row(procedures.new_machine, lambda at: at.is_spare),
    "join": Row(procedures.join, lambda at: at.is_all and at.layout.host_count > 1),
    "leave": Row(procedures.leave, lambda at: at.is_spare and at.layout.name == "four"),
    "coding-off": Row(procedures.coding_off, lambda at: at.is_all and at.layout.is_coded, keeps_chunks=False),
    "copy": Row(procedures.copy),
    "copy-after-crash": Row(procedures.copy_after_crash),
    "incomplete-copy": Row(procedures.incomplete_copy),
    "restore": Row(procedures.restore, lambda at: at.is_all),
    "move-index": Row(procedures.move_index, lambda at: at.is_all and at.layout.has_file),
    "rebuild-index": Row(procedures.rebuild_index),
    "index-from-scratch": Row(procedures.index_from_scratch, lambda at: at.is_spare, keeps_index=False),
}


@dataclass(frozen=True)
class Upkeep(Slip):
    """Takes the place of the slip in a case. Its places are hosts."""

    @property
    def row(self) -> Row:
        return ROWS[self.kind]

    @property
    def place_count(self) -> int:
        return self.store.layout.host_count

    def has_effect(self, places: Sequence[int]) -> bool:
        return bool(places) and self.row.applies(Reach(self.store.layout, len(places)))


def upkeep_of(store: Store) -> Iterator[Upkeep]:
    return (Upkeep(store, "upkeep", kind) for kind in ROWS)
