"""The invariant of a fork: what an export of the disks could restore, it can still restore."""

from collections.abc import Collection
from dataclasses import dataclass, field
from typing import ClassVar

from dynafs.core.causality import Stamp
from dynafs.core.files import FileName, Version
from dynafs.core.wire.records import decode_record
from dynafs.sim.environment.medium import Platter
from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken
from dynafs.sim.majorities.exports import unrestorable, with_folders


@dataclass(frozen=True)
class Stored:
    """An acknowledged write.

    version_id: empty unless its bucket kept versions.
    is_over_history: whether some disk had a head of the file's version history.
    """

    name: FileName
    body: bytes = field(repr=False)
    version_id: str
    stamp: Stamp
    is_over_history: bool


class StaysRestorable:
    """Follows every acknowledged object until a client ends it, or the last disk with it is lost."""

    name: ClassVar[str] = "restorable"

    def __init__(self, world: World) -> None:
        self._world = world
        #: {value: its write}
        self.objects: dict[str, Stored] = {}
        #: disks that exist, but that no node uses
        self.unmounted: list[Platter] = []
        #: all that the operator has had, the newest first
        self.master_keys: list[bytes] = []
        self._checked_at: object = None

    def add(self, value: str, name: FileName, body: bytes, written: Version) -> None:
        """Follow an acknowledged write."""
        records = [decode_record(data) for one in self._directories() if (data := one.index.record(name.key))]
        has_history = any(version.history for record in records for version in record.versions)
        self.objects[value] = Stored(name, body, written.version_id, written.stamp, is_over_history=has_history)

    def note_write(self, name: FileName) -> None:
        """Note that a client begins to write or delete a file. Whatever the outcome, only versions must outlast it."""
        self.objects = {value: one for value, one in self.objects.items() if one.name != name or one.version_id}

    def note_loss(self) -> None:
        """Forget the objects that have gone with the disks that were just destroyed."""
        self.objects = self.held_by(self._directories())

    def held_by(self, directories: Collection[Platter]) -> dict[str, Stored]:
        """Return the objects that an export of some directories restores."""
        lost = self._unrestorable(directories)
        return {value: one for value, one in self.objects.items() if value not in lost}

    def check(self) -> None:
        """Read the disks, unless none has changed. Raises PromiseBroken."""
        directories = self._directories()
        # A power cut replaces the tables.
        now = [(one.index.applied_count, id(one.index.tables), len(one.files)) for one in directories]
        if now == self._checked_at:
            return
        self._checked_at = now
        for value, reason in self._unrestorable(directories).items():
            raise PromiseBroken(
                self.name, f"no export restores {self.objects[value].name} ({value}) any more: {reason}"
            )

    def _directories(self) -> list[Platter]:
        return with_folders([*(node.platter for node in self._world.nodes.values()), *self.unmounted])

    def _unrestorable(self, directories: Collection[Platter]) -> dict[str, str]:
        return unrestorable({value: one.body for value, one in self.objects.items()}, directories, self.master_keys)
