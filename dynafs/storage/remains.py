"""What a loss leaves in a data directory for the operator, who deletes it when the matter is settled."""

from contextlib import suppress
from pathlib import Path

from dynafs.config.path_checks import exists
from dynafs.storage.directory import ASIDE_PREFIX, LOSS_FILE, sync_directory
from dynafs.storage.held_index import HELD_INDEX
from dynafs.storage.index_asides import displaced_indexes, is_unchecked


class Remains:
    """Those of one node. A directory that cannot be used is a problem of its own, so nothing here raises."""

    def __init__(self, data: Path, index_home: Path) -> None:
        self._homes = dict.fromkeys((data.absolute(), index_home.absolute()))
        self._loss = data.absolute() / LOSS_FILE
        # Only a start displaces an index.
        self._unchecked: list[Path] = []
        with suppress(OSError):
            self._unchecked = displaced_indexes(index_home.absolute())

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

    def unchecked_indexes(self) -> list[str]:
        """Return the folders of the displaced indexes that may have records which the node lacks, the oldest first."""
        with suppress(OSError):
            self._unchecked = list(filter(is_unchecked, self._unchecked))
        return list(map(str, self._unchecked))

    def folders(self) -> list[str]:
        """Return the paths of what has been set aside."""
        with suppress(OSError):
            found = (one for home in self._homes for one in home.glob(f"{ASIDE_PREFIX}*"))
            return sorted(str(one) for one in found if one.name != HELD_INDEX)
        return []
