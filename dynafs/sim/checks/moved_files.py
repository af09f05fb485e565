"""The checker of moves."""

from typing import ClassVar

from dynafs.core.files import FileName
from dynafs.core.ring import file_hash
from dynafs.core.wire.records import decode_record
from dynafs.sim.checks.history import History
from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken


class MovedFilesKept:
    """A file that clients have only moved between some names is the current version of at least one of them."""

    name: ClassVar[str] = "moves"

    def check(self, world: World, history: History) -> None:
        """Read the owners' records, which are equal by now."""
        for value, names in history.moved.items():
            if not any(value in _values(world, name) for name in names):
                raise PromiseBroken(self.name, f"{value} was only moved, but is at none of {list(map(str, names))}")


def _values(world: World, name: FileName) -> set[str]:
    owner = world.nodes[world.owners(file_hash(name.key))[0]]
    record = decode_record(owner.platter.index.tables["records"].get(name.key, b""))
    return {version.metadata["value"] for version in record.files}
