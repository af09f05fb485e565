"""What a loss leaves in a data directory for the operator, who deletes it when the matter is settled."""

from contextlib import suppress
from pathlib import Path

from dynafs.config.path_checks import exists
from dynafs.storage.directory import ASIDE_PREFIX, sync_directory
from dynafs.storage.posix_root import HELD_INDEX

#: An empty file, so that it fits on a full disk. Not in the index, which is what has lost writes.
LOSS_FILE = "lost-writes"


class Remains:
    """Those of one node. A directory that cannot be used is a problem of its own, so nothing here raises."""

    def __init__(self, data: Path, index_home: Path) -> None:
        self._homes = dict.fromkeys((data.absolute(), index_home.absolute()))
        self._loss = data.absolute() / LOSS_FILE

    def note_loss(self) -> None:
        """Record that confirmed writes are gone, of which no other node had a replica."""
        with suppress(OSError):
            self._loss.touch(0o600)
            sync_directory(self._loss.parent)

    def loss_file(self) -> str:
        """Return the path of that record, empty without one."""
        with suppress(OSError):
            if exists(self._loss):
                return str(self._loss)
        return ""

    def folders(self) -> list[str]:
        """Return the paths of what has been set aside."""
        with suppress(OSError):
            found = (one for home in self._homes for one in home.glob(f"{ASIDE_PREFIX}*"))
            return sorted(str(one) for one in found if one.name != HELD_INDEX)
        return []
